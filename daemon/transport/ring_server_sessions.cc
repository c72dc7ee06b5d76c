// The part of RingServer that creates ring sessions and resumes those of the previous process.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/transport/ring_server.hh"

namespace vxs::daemon {

namespace {

/// Returns the watch events contained in `frames`.
std::string extract_watch_events(std::string_view frames) {
  std::string events;
  while (true) {
    const auto frame = protocol::decode_frame(frames);
    if (frame.status != protocol::DecodeStatus::kFrame) return events;
    if (frame.header.type == static_cast<std::uint32_t>(protocol::MessageType::kWatchEvent)) {
      events.append(frames.substr(0, frame.consumed));
    }
    frames.remove_prefix(frame.consumed);
  }
}

}  // namespace

SessionSlot* RingServer::add_slot(const Connection& connection, Seq reset_seq) {
  // Leave the features at 0 until open_session(), because was_replaced() assumes that the features
  // in the slot have also been written to the page.
  Connection::Peer peer = connection.peer();
  peer.features = 0;
  SessionSlot* const slot = recovered_->sessions.add_ring(
      peer, reset_seq, server_->domains().served_from_startup(peer.caller.domid));
  if (slot != nullptr) slot->set_next_tx(connection.next_tx);
  return slot;
}

std::optional<RingServer::WaitingSession> RingServer::take_session(Connection& connection,
                                                                   StartMode mode) {
  Sessions& sessions = recovered_->sessions;
  SessionSlot* slot = sessions.take_ring(connection.id(), connection.caller().domid);
  const bool inherited = slot != nullptr;
  const Seq reset_seq = recovered_->resets.take(connection.id());
  const bool reset =
      mode == StartMode::kFresh || reset_seq > (inherited ? slot->ring_reset_seq() : 0);
  if (inherited) {
    const auto executed = recovered_->report.executed_requests.find(connection.id());
    // Never reuse a request ordinal, because recovery uses it to identify the request that was
    // executed before a crash.
    const bool skip_executed = reset && executed != recovered_->report.executed_requests.end();
    const std::uint64_t handled = slot->progress().handled;
    connection.ordinal = skip_executed ? std::max(handled, executed->second.ordinal) : handled;
    connection.next_tx = slot->next_tx();
  } else {
    slot = add_slot(connection, reset ? Seq{0} : server_->log().released_seq());
    if (slot == nullptr) return std::nullopt;
  }
  const std::int64_t now = server_->clock().monotonic_us();
  if (connection.account) connection.account->restore_credits(slot->credit_refill_time(), now);
  auto session = std::make_unique<Session>(sessions, *slot);
  session->attach(connection, now);
  return WaitingSession{.connection = &connection,
                        .session = std::move(session),
                        .needs_reset = reset,
                        .needs_resume = inherited && !reset,
                        .from_checkpoint = inherited && sessions.restored_from_checkpoint()};
}

void RingServer::buffer_output(DomId domid, Connection& connection) {
  if (waiting_sessions_.contains(domid)) return;
  auto waiting = take_session(connection, StartMode::kResumed);
  if (!waiting) return;
  if (waiting->needs_reset) {
    waiting->session->slot().finish_send(0);
    connection.outbox.clear();
    waiting->session->reset_state(*server_);
  }
  waiting_sessions_.emplace(domid, std::move(*waiting));
}

std::optional<bool> RingServer::open_session(Ring& ring, StartMode mode) {
  Connection& connection = *ring.connection;
  auto waiting = waiting_sessions_.extract(ring.domid());
  auto opened = waiting ? std::move(waiting.mapped()) : take_session(connection, mode);
  if (!opened) return std::nullopt;
  ring.session = std::move(opened->session);
  ring.needs_resume = opened->needs_resume;
  const bool reset = opened->needs_reset || mode == StartMode::kFresh;
  if (reset) {
    ring.session->slot().finish_send(0);
    connection.outbox.clear();
  } else {
    // If a ring index has moved since the session was saved, another process has used the ring and
    // the saved session is stale.
    const SessionSlot& saved = ring.session->slot();
    const bool stale =
        opened->from_checkpoint && (saved.req_cons() != ring.page().load(protocol::kRingReqCons) ||
                                    saved.rsp_prod() != ring.page().load(protocol::kRingRspProd));
    if (stale && !replace_session(ring)) return std::nullopt;
    ring.restore_failed = !ring.restore_indices();
    connection.outbox.discard(ring.session->slot().sent() - connection.outbox.position());
    ring.restore_partial_reply();
  }
  ring.session->slot().set_features(connection.peer().features);
  return reset;
}

bool RingServer::replace_session(Ring& ring) {
  Connection& connection = *ring.connection;
  const SessionSlot& old_slot = ring.session->slot();
  const std::uint32_t credit_refill_time = old_slot.credit_refill_time();
  const std::string events = extract_watch_events(
      old_slot.output().view(connection.outbox.frame_begin(), connection.outbox.end()));
  server_->drop_branches(connection);
  close_session(*std::exchange(ring.session, nullptr));
  ring.needs_resume = false;
  connection.ordinal = 0;
  connection.next_tx = server_->unused_tx_id();
  SessionSlot* const slot = add_slot(connection, server_->log().released_seq());
  if (slot == nullptr) return false;
  slot->set_credit_refill_time(credit_refill_time);
  if (!slot->output().append(events))
    server_->delivery().backpressure().record_out_of_memory(connection);
  ring.session = std::make_unique<Session>(recovered_->sessions, *slot);
  ring.session->attach(connection, server_->clock().monotonic_us());
  ring.session->publish(*server_);
  return true;
}

void RingServer::resume() {
  resumed_ = true;
  for (const auto& [domid, ring] : rings_) {
    if (ring->needs_resume) resume(*ring);
  }
  for (auto& [domid, waiting] : waiting_sessions_) {
    if (std::exchange(waiting.needs_resume, false)) {
      resume_session(*waiting.connection, *waiting.session);
    }
  }
  recovered_->sessions.close_unclaimed_rings();
}

void RingServer::resume(Ring& ring) {
  const bool needs_resume = std::exchange(ring.needs_resume, false);
  if (ring.restore_failed && !reconnect_requested(ring)) {
    disable_ring(
        ring, {RingError::kIndex, "the guest modified rsp_prod while the daemon was not running"});
    return;
  }
  if (needs_resume) resume_session(*ring.connection, *ring.session);
  queue(ring);
}

void RingServer::resume_session(Connection& connection, Session& session) {
  if (session.slot().ring_reset_seq() > recovered_->report.last_seq) {
    // The ring was reset, but the journal record of the reset was not durable and has been lost.
    // The contents of the slot date from after the reset.
    if (connection.is_disabled()) connection.reopen();
    server_->force_record_state(
        store::ConnectionReset{.connection = connection.id(), .ring_disabled = false});
    session.slot().set_ring_reset_seq(server_->journal().last_seq());
  }
  if (connection.is_disabled()) {
    connection.outbox.clear();
    session.reset_state(*server_);
  } else {
    server_->resume_session(connection, session.preserved_state());
    session.reply_to_executed(*server_, recovered_->report.executed_requests);
    session.publish(*server_);
  }
}

void RingServer::close_session(Session& session) {
  if (session.attached()) session.detach();
  recovered_->sessions.close_ring(session.slot());
}

void RingServer::record_indices() {
  for (const auto& [domid, ring] : rings_) {
    if (!ring->session) continue;
    const auto page = ring->page();
    page.set_features(page.features() | ring->session->slot().peer().features);
    ring->session->slot().set_ring_indices(page.load(protocol::kRingReqCons),
                                           page.load(protocol::kRingRspProd));
  }
}

void RingServer::save_credit_deficit(DomId domid, std::uint32_t credit_refill_time) {
  const Ring* const ring = find(domid);
  if (ring != nullptr && ring->session)
    ring->session->slot().set_credit_refill_time(credit_refill_time);
}

void RingServer::reset_recorded(DomId domid, Seq seq) {
  const Ring* const ring = find(domid);
  if (ring != nullptr && ring->session) ring->session->slot().set_ring_reset_seq(seq);
}

}  // namespace vxs::daemon
