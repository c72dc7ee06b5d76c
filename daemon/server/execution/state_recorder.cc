#include "daemon/server/execution/state_recorder.hh"

#include <variant>

#include "store/state/refusal_limiter.hh"

namespace vxs::daemon {

using protocol::ErrorCode;

namespace {

/// Adds the details that the history needs to a record about watches, before it is applied.
void describe_watcher(store::StateRecord& record, const Domains& domains,
                      const Connections& connections) {
  ConnectionId id = 0;
  const auto* added = std::get_if<store::WatchAdded>(&record.change);
  if (added != nullptr) {
    id = added->connection;
    record.watch_number = domains.session(id).next_watch;
  } else if (const auto* removed = std::get_if<store::WatchRemoved>(&record.change)) {
    id = removed->connection;
    record.watch_number = domains.session(id).watches.find(removed->path, removed->token)->number;
  } else if (const auto* reset = std::get_if<store::ConnectionReset>(&record.change)) {
    id = reset->connection;
  }
  Connection* connection = find_connection(connections, id);
  if (connection == nullptr) return;
  const Peer& peer = connection->peer();
  record.watcher = {.domid = peer.caller.domid,
                    .incarnation = peer.caller.incarnation,
                    .connection = id,
                    .pid = peer.pid,
                    .command = peer.command,
                    .host = peer.host};
  // Finding the parent process is slow, and only a standard tool is named after it.
  if (added != nullptr && peer.command.starts_with("xenstore")) {
    record.watcher.started_by = connection->origin().started_by;
  }
}

}  // namespace

StateRecorder::StateRecorder(Domains& domains, Watches& watches, const Connections& connections,
                             const RecordLog& log, Committer& committer, const Delivery& delivery,
                             Rings& rings, Clock& clock)
    : domains_(domains),
      watches_(watches),
      connections_(connections),
      log_(log),
      committer_(committer),
      delivery_(delivery),
      rings_(rings),
      clock_(clock) {}

Result<void, ErrorCode> StateRecorder::record(const store::StateChange& change,
                                              Completes completes) {
  VXS_TRY(write_deferred_records());
  if (const auto* removed = std::get_if<store::DomainRemoved>(&change))
    before_removal_(removed->domid);
  VXS_TRY(append(change, completes));
  apply(change);
  return {};
}

Result<void, ErrorCode> StateRecorder::record_refusal(const store::RequestRefused& refusal,
                                                      const store::Origin& client) {
  VXS_TRY(write_deferred_records());
  const store::StateRecord record{
      .seq = log_.next_seq(), .time_us = clock_.wall_us(), .change = refusal, .watcher = client};
  // Charging an omission could throttle a guest that only reads while the journal is full.
  const bool is_free = refusal.request == store::kOmittedRequest;
  return committer_.append(record, is_free ? nullptr : delivery_.requesting_guest());
}

void StateRecorder::force_record(const store::StateChange& change, Completes completes) {
  if (record(change, completes)) return;
  apply(change);
  // A guest can reset its ring any number of times, so keep only the latest reset.
  if (const auto* reset = std::get_if<store::ConnectionReset>(&change)) {
    std::erase_if(deferred_records_, [reset](const store::StateChange& deferred) {
      const auto* earlier = std::get_if<store::ConnectionReset>(&deferred);
      return earlier != nullptr && earlier->connection == reset->connection;
    });
  }
  deferred_records_.push_back(change);
}

Result<void, ErrorCode> StateRecorder::write_deferred_records() {
  for (; !deferred_records_.empty(); deferred_records_.pop_front()) {
    const auto* reset = std::get_if<store::ConnectionReset>(&deferred_records_.front());
    const Connection* ring =
        reset != nullptr ? find_connection(connections_, reset->connection) : nullptr;
    // Report this before appending, or a crash right after the append would reset the ring again.
    if (ring != nullptr && ring->peer().ring && !reset->ring_disabled) {
      rings_.reset_recorded(ring->caller().domid, log_.next_seq());
    }
    VXS_TRY(append(deferred_records_.front(), Completes::kStep));
  }
  return {};
}

Result<void, ErrorCode> StateRecorder::append(const store::StateChange& change,
                                              Completes completes) {
  // A ring reset is not a request, so charge the guest that the record names instead of the
  // requester.
  const auto* reset = std::get_if<store::ConnectionReset>(&change);
  store::StateRecord record{
      .seq = log_.next_seq(),
      .time_us = clock_.wall_us(),
      .change = change,
      .request = completes == Completes::kRequest ? current_request_ : store::RequestId{}};
  describe_watcher(record, domains_, connections_);
  return committer_.append(record, reset != nullptr
                                       ? find_connection(connections_, reset->connection)
                                       : delivery_.requesting_guest());
}

void StateRecorder::apply(const store::StateChange& change) {
  // The index holds pointers to watches, so remove a watch from it before the watch is destroyed.
  if (const auto* removed = std::get_if<store::WatchRemoved>(&change)) {
    const auto& watches = domains_.session(removed->connection).watches;
    watches_.remove(*watches.find(removed->path, removed->token));
  } else if (const auto ended = domains_.session_ended_by(change)) {
    for (const auto& watch : domains_.session(*ended).watches) watches_.remove(*watch);
  }
  domains_.apply(change);
  if (const auto* added = std::get_if<store::WatchAdded>(&change)) {
    const auto& watches = domains_.session(added->connection).watches;
    watches_.add(*watches.find(added->path, added->token));
  }
}

}  // namespace vxs::daemon
