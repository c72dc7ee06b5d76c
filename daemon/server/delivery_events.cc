// The part of Delivery that queues watch events.
#include <algorithm>
#include <cassert>
#include <map>
#include <utility>

#include "daemon/server/delivery.hh"
#include "protocol/path.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

using protocol::Header;
namespace {

/// The number of events that a guest's transaction may queue per loop iteration (about 0.1 ms).
constexpr std::size_t kEventsAtOnce = 100;

}  // namespace

void Delivery::send_event(Connection& watcher, const store::Watch& watch, std::string_view path,
                          Seq required, EventSource source) {
  if (!watcher.is_open() || !watcher.gets_events) return;
  const std::size_t payload_size = path.size() + watch.token.size() + 2;
  if (payload_size > protocol::kMaxPayload) return backpressure_.too_long(watcher);  // XSA-324
  const Outbox::EventOptions options{
      .merge = !protocol::is_special(path),
      .required = required <= log_.released() ? 0 : required,
      .source = source,
      .watch_path_size = Watches::visible_path(watch, watch.path).size(),
      .queued_us = watcher.account ? clock_.monotonic_us() : 0,  // only guests' events expire
      .own = &watcher == requester_};
  Outbox& outbox = watcher.outbox;
  const Outbox::Merged merged = outbox.merge_event(path, watch.token, options);
  if (merged == Outbox::Merged::kAncestor) backpressure_.count_coalesced();
  if (merged != Outbox::Merged::kNo) return;
  if (!backpressure_.make_room(watcher, source, protocol::kHeaderSize + payload_size)) {
    return backpressure_.dropped(watcher, source);
  }
  if (!outbox.append_event(path, watch.token, options)) return backpressure_.out_of_memory(watcher);
  ++events_;
  backpressure_.queued(watcher, requester_, cause_);
  mark_waiting(watcher, options.required);
  mark_dirty(watcher);
}

EventSource Delivery::source_of(const store::Origin& origin) const noexcept {
  return domains_.served_always(origin.domid) ? kHostSource : origin.connection;
}

// --- events fired by commits -----------------------------------------------------

std::optional<store::Tree> Delivery::find_events(std::span<const store::Change> changes,
                                                 const transactions::Branch* branch) {
  fired_.clear();
  if (branch == nullptr) {
    transactions::fired_by_request(head_.tree(), changes, fired_);
  } else {
    transactions::fired_by_transaction(head_.tree(), changes, branch->log(), fired_);
  }
  // Only removals need the old tree. Avoid copying it otherwise, so that nodes can be modified in
  // place.
  const bool removes =
      std::any_of(fired_.begin(), fired_.end(), [](const auto& one) { return one.removed; });
  if (!removes) return std::nullopt;
  return head_.tree();
}

void Delivery::fire(const store::CommitRecord& commit, const std::optional<store::Tree>& before,
                    bool of_transaction) {
  if (fired_.empty()) return;
  const EventSource source = source_of(commit.origin);
  const store::Tree& old = before ? *before : head_.tree();
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, commit.seq, source);
  };
  // Committing this many changes has already used up the time for this loop iteration.
  const std::size_t first = fired_.size() > kEventsAtOnce ? 0 : kEventsAtOnce;
  const std::size_t most = of_transaction && cause_ ? first : ~std::size_t{0};
  const std::size_t reported = watches_.fire(fired_, old, head_.tree(), emit, most);
  if (reported == fired_.size()) return;
  unreported_.push_back(Unreported{.seq = commit.seq,
                                   .source = source,
                                   .fired = std::exchange(fired_, {}),
                                   .before = old,
                                   .after = head_.tree(),
                                   .reported = reported});
}

void Delivery::report_later(Connection& connection, const Header& end,
                            std::unique_ptr<transactions::Branch> branch) {
  Unreported& rest = unreported_.back();
  rest.branch = std::move(branch);
  rest.connection = connection.id();
  rest.ordinal = connection.ordinal;
  rest.end = end;
  rest.cause = cause_;
  rest.floods = backpressure_.is_sustained_flood(connection, rest.fired.size());
  connection.wait_for(Connection::Wait::kCompletion);
  connection.reporting = true;
}

void Delivery::report_more() {
  assert(has_unreported());
  Unreported& rest = unreported_.front();
  const auto found = connections_.find(rest.connection);
  Connection* const connection = found == connections_.end() ? nullptr : found->second.get();
  requester_ = connection;
  cause_ = rest.cause;
  std::map<ConnectionId, Connection*> flooded;
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, rest.seq, rest.source);
    if (rest.floods) flooded.try_emplace(watcher.id(), &watcher);
  };
  const auto left = std::span(rest.fired).subspan(rest.reported);
  rest.reported += watches_.fire(left, rest.before, rest.after, emit, kEventsAtOnce);
  for (const auto& [id, watcher] : flooded)
    backpressure_.coalesce_sustained_flood(*watcher, rest.source);
  if (rest.reported == rest.fired.size()) {
    if (log_.awaited() != 0) gated_.push_back({.seq = rest.seq, .behind = log_.awaited()});
    if (connection != nullptr) connection->reporting = false;
    // The ring may have been reset in the meantime.
    if (connection != nullptr && connection->waits_for() == Connection::Wait::kCompletion &&
        connection->ordinal == rest.ordinal) {
      Reply reply = reply_data();
      reply.from_head = true;
      complete(*connection, rest.end, reply);
    }
    if (connection != nullptr) mark_dirty(*connection);
  } else {
    unreported_.push_back(std::move(rest));  // round-robin among transactions
  }
  unreported_.pop_front();
  end_request();
}

}  // namespace vxs::daemon
