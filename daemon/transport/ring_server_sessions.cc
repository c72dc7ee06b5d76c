// The sessions of rings: those of an earlier process go on.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "daemon/transport/ring_server.hh"

namespace vxs::daemon {

std::optional<bool> RingServer::open_session(Ring& ring, Begin begin) {
  bool anew = begin == Begin::kFresh;
  Connection& connection = *ring.connection;
  Sessions& sessions = recovered_->sessions;
  const auto page = ring.page();
  const std::uint32_t req_cons = page.load(protocol::kRingReqCons);
  const std::uint32_t rsp_prod = page.load(protocol::kRingRspProd);
  SessionSlot* slot = sessions.take_ring(connection.id(), ring.domid());
  const std::uint32_t credits_back = slot != nullptr ? slot->credits_back() : 0;
  // Nothing was under way when it was saved: who has moved an index since went on without us.
  if (slot != nullptr && sessions.were_saved() &&
      (slot->req_cons() != req_cons || slot->rsp_prod() != rsp_prod)) {
    sessions.end_ring(*std::exchange(slot, nullptr));
  }
  const Seq begun = recovered_->beginnings.take(connection.id());
  if (slot != nullptr) {
    anew = anew || begun > slot->ring_begun();
    const auto done = recovered_->report.carried_out.find(connection.id());
    // No number is given to two requests: whoever dies next is asked which one was carried out.
    const bool more = anew && done != recovered_->report.carried_out.end();
    const std::uint64_t handled = slot->progress().handled;
    connection.ordinal = more ? std::max(handled, done->second.ordinal) : handled;
    connection.next_tx = slot->next_tx();
    ring.taken_up = !anew;
  } else {
    anew = anew || begun != 0;
    slot = sessions.add_ring(connection.peer(), anew ? Seq{0} : server_->log().released(),
                             server_->domains().served_always(ring.domid()));
    if (slot == nullptr) return std::nullopt;
    slot->set_ring_indices(req_cons, rsp_prod);
    slot->set_next_tx(connection.next_tx);
    slot->set_credits_back(credits_back);
  }
  if (connection.account) {
    connection.account->owe_until(credits_back, server_->clock().monotonic_us());
  }
  ring.session = std::make_unique<Session>(sessions, *slot);
  if (ring.taken_up) ring.lost_count = !ring.take_up();
  ring.session->attach(connection, server_->clock().monotonic_us());
  ring.note_half_sent();
  if (anew) connection.outbox.clear();  // of before
  return anew;
}

void RingServer::resume() {
  resumed_ = true;
  for (const auto& [domid, ring] : rings_) {
    if (ring->taken_up) resume(*ring);
  }
  recovered_->sessions.forget_rings([this](const SessionSlot& slot) {
    const Domain* const domain = server_->domains().find(slot.peer().domid);
    return domain != nullptr && domain->introduced && domain->connection == slot.connection() &&
           server_->find_connection(domain->connection) == nullptr;
  });
  for (SessionSlot* slot : recovered_->sessions.open_slots()) {
    if (slot->kind() == SessionKind::kRing && find(slot->peer().domid) == nullptr) remind(*slot);
  }
}

void RingServer::remind(SessionSlot& slot) {
  const auto watches = server_->domains().watches_in_order(slot.connection());
  if (watches.empty()) return;
  Outbox outbox;
  outbox.attach(slot.output(), slot.sent(), 0);
  for (const store::Watch* watch : watches) {
    (void)outbox.append_event(Watches::visible_path(*watch, watch->path), watch->token, {});
  }
  auto progress = slot.progress();
  progress.out_begin = outbox.frame_begin();
  progress.out_end = outbox.may_leave();
  slot.publish(progress);
}

void RingServer::resume(Ring& ring) {
  ring.taken_up = false;
  Connection& connection = *ring.connection;
  Session& session = *ring.session;
  if (ring.lost_count && !asks_to_reconnect(ring)) {
    freeze(ring, {RingError::kIndex, "while no daemon was there it changed the index of replies"});
    return;
  }
  if (session.slot().ring_begun() > recovered_->report.last_seq) {
    // It did begin anew, and the record of that was not safe and is lost. What the slot has came
    // afterwards.
    if (connection.is_frozen()) connection.reopen();
    server_->record_fact(store::ConnectionReset{.connection = connection.id(), .frozen = false});
    session.slot().set_ring_begun(server_->journal().last_seq());
  }
  if (connection.is_frozen()) {
    connection.outbox.clear();
    session.begin_anew(*server_);
  } else {
    server_->resume_session(connection, session.kept());
    session.answer_carried_out(*server_, recovered_->report.carried_out);
    session.publish(*server_);
  }
  queue(ring);
}

void RingServer::let_go(Ring& ring) {
  SessionSlot& slot = ring.session->slot();
  if (ring.session->attached()) ring.session->detach();
  recovered_->sessions.end_ring(slot);
}

void RingServer::note_indices() {
  for (const auto& [domid, ring] : rings_) {
    if (!ring->session) continue;
    const auto page = ring->page();
    page.set_features(page.features() | ring->session->slot().peer().features);
    ring->session->slot().set_ring_indices(page.load(protocol::kRingReqCons),
                                           page.load(protocol::kRingRspProd));
  }
}

void RingServer::owes(DomId domid, std::uint32_t credits_back) {
  const Ring* const ring = find(domid);
  if (ring != nullptr && ring->session) ring->session->slot().set_credits_back(credits_back);
}

void RingServer::beginning_recorded(DomId domid, Seq seq) {
  const Ring* const ring = find(domid);
  if (ring != nullptr && ring->session) ring->session->slot().set_ring_begun(seq);
}

}  // namespace vxs::daemon
