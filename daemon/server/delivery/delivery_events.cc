// The part of Delivery that queues watch events.
#include <algorithm>
#include <cassert>
#include <map>
#include <utility>

#include "daemon/server/delivery/delivery.hh"
#include "protocol/path.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

using protocol::Header;
namespace {

/// The number of events that a guest's transaction may queue per loop iteration (about 0.1 ms).
constexpr std::size_t kEventBatchSize = 100;

}  // namespace

void Delivery::send_event(Connection& watcher, const store::Watch& watch, std::string_view path,
                          Seq required, EventSource source) {
  if (!watcher.is_open() || !watcher.receives_events) return;
  const std::size_t payload_size = path.size() + watch.token.size() + 2;
  if (payload_size > protocol::kMaxPayload)
    return backpressure_.record_too_long(watcher);  // XSA-324
  const Outbox::EventOptions options{
      .merge = !protocol::is_special(path),
      .required = required <= log_.released_seq() ? 0 : required,
      .source = source,
      .watch_path_size = Watches::visible_path(watch, watch.path).size(),
      .queued_us = watcher.account ? clock_.monotonic_us() : 0,  // only guests' events expire
      .self_caused = &watcher == requester_};
  Outbox& outbox = watcher.outbox;
  const Outbox::MergeResult merged = outbox.merge_event(path, watch.token, options);
  if (merged == Outbox::MergeResult::kAncestor) backpressure_.count_coalesced();
  if (merged != Outbox::MergeResult::kNo) return;
  if (!backpressure_.reserve_space(watcher, source, protocol::kHeaderSize + payload_size)) {
    return backpressure_.record_dropped(watcher, source);
  }
  if (!outbox.append_event(path, watch.token, options))
    return backpressure_.record_out_of_memory(watcher);
  ++event_count_;
  backpressure_.on_event_queued(watcher, requester_, request_ref_);
  mark_waiting(watcher, options.required);
  mark_dirty(watcher);
}

EventSource Delivery::source_of(const store::Origin& origin) const noexcept {
  return domains_.served_from_startup(origin.domid) ? kHostSource : origin.connection;
}

// --- events fired by commits -----------------------------------------------------

std::optional<store::Tree> Delivery::collect_events(std::span<const store::Change> changes,
                                                    const transactions::Branch* branch) {
  fired_.clear();
  if (branch == nullptr) {
    transactions::fired_by_request(head_.tree(), changes, fired_);
  } else {
    transactions::fired_by_transaction(head_.tree(), changes, branch->log(), fired_);
  }
  // Only removals need the old tree. Avoid copying it otherwise, so that nodes can be modified in
  // place.
  const bool has_removals =
      std::any_of(fired_.begin(), fired_.end(), [](const auto& entry) { return entry.removed; });
  if (!has_removals) return std::nullopt;
  return head_.tree();
}

void Delivery::fire(const store::CommitRecord& commit, const std::optional<store::Tree>& before,
                    bool is_transaction) {
  if (fired_.empty()) return;
  const EventSource source = source_of(commit.origin);
  const store::Tree& old = before ? *before : head_.tree();
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, commit.seq, source);
  };
  // If a transaction changed more paths than one batch, committing it has already used up the time
  // for this loop iteration, so all its events are deferred.
  const std::size_t first_batch = fired_.size() > kEventBatchSize ? 0 : kEventBatchSize;
  const std::size_t max_events = is_transaction && request_ref_ ? first_batch : ~std::size_t{0};
  const std::size_t processed = watches_.fire(fired_, old, head_.tree(), emit, max_events);
  if (processed == fired_.size()) return;
  deferred_.push_back(DeferredEvents{.seq = commit.seq,
                                     .source = source,
                                     .fired = std::exchange(fired_, {}),
                                     .before = old,
                                     .after = head_.tree(),
                                     .processed = processed});
}

void Delivery::defer_events(Connection& connection, const Header& end_header,
                            std::unique_ptr<transactions::Branch> branch) {
  DeferredEvents& deferred = deferred_.back();
  deferred.branch = std::move(branch);
  deferred.connection = connection.id();
  deferred.ordinal = connection.ordinal;
  deferred.end_header = end_header;
  deferred.request_ref = request_ref_;
  deferred.is_flood = backpressure_.is_sustained_flood(connection, deferred.fired.size());
  connection.set_wait_reason(Connection::Wait::kCompletion);
  connection.has_deferred_events = true;
}

void Delivery::queue_deferred_batch() {
  assert(has_deferred_events());
  DeferredEvents& deferred = deferred_.front();
  const auto found = connections_.find(deferred.connection);
  Connection* const connection = found == connections_.end() ? nullptr : found->second.get();
  requester_ = connection;
  request_ref_ = deferred.request_ref;
  std::map<ConnectionId, Connection*> flooded_watchers;
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, deferred.seq, deferred.source);
    if (deferred.is_flood) flooded_watchers.try_emplace(watcher.id(), &watcher);
  };
  const auto remaining = std::span(deferred.fired).subspan(deferred.processed);
  deferred.processed +=
      watches_.fire(remaining, deferred.before, deferred.after, emit, kEventBatchSize);
  for (const auto& [id, watcher] : flooded_watchers)
    backpressure_.coalesce_sustained_flood(*watcher, deferred.source);
  if (deferred.processed == deferred.fired.size()) {
    if (log_.pending_seq() != 0)
      blocked_events_.push_back({.seq = deferred.seq, .blocking_seq = log_.pending_seq()});
    if (connection != nullptr) connection->has_deferred_events = false;
    // The ring may have been reset in the meantime.
    if (connection != nullptr && connection->wait_reason() == Connection::Wait::kCompletion &&
        connection->ordinal == deferred.ordinal) {
      Reply reply = reply_data();
      reply.from_head = true;
      complete(*connection, deferred.end_header, reply);
    }
    if (connection != nullptr) mark_dirty(*connection);
  } else {
    deferred_.push_back(std::move(deferred));  // round-robin among transactions
  }
  deferred_.pop_front();
  end_request();
}

}  // namespace vxs::daemon
