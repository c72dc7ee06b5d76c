// Server methods that write state records (domains, watches and quotas) and the daemon's own
// records, and that charge guests for the records they cause.
#include <algorithm>

#include "daemon/server/server.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

using protocol::ErrorCode;

namespace {

/// The estimated cost, in bytes, of writing one directory on a changed path to the history.
constexpr std::uint64_t kHistoryBytesPerDirectory = 32;

}  // namespace

void Server::charge(Account& payer, const store::Record& record, std::uint64_t bytes) {
  std::span<const store::Change> changes;
  if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
    changes = commit->changes;
  } else if (const auto* conflict = std::get_if<store::ConflictRecord>(&record)) {
    changes = conflict->changes;
  }
  for (const auto& change : changes) {
    bytes += kHistoryBytesPerDirectory;
    if (change.implicit) continue;  // its directories are counted with its descendant
    const auto depth = std::count(change.path.begin(), change.path.end(), '/');
    bytes += kHistoryBytesPerDirectory * static_cast<std::uint64_t>(depth);
  }
  accounts_.add_history_backlog(store::record_seq(record), bytes);
  payer.record_write(bytes, journal().bytes());
}

Result<void, ErrorCode> Server::commit_daemon(std::span<const store::Change> changes,
                                              std::string_view note) {
  store::Origin origin{};
  origin.domid = domains_.store_domid();
  store::CommitRecord record = new_commit(origin, changes);
  record.kind = store::CommitKind::kDaemon;
  record.note = note;
  // No guest is charged for this record, even if a guest caused it.
  VXS_TRY(append(record, nullptr));
  apply(record);
  return {};
}

Result<void, ErrorCode> Server::record_state(const store::StateChange& change,
                                             Completes completes) {
  auto appended = write_deferred_records();
  if (appended) appended = append(change, completes);
  if (appended) apply(change);
  return appended;
}

void Server::force_record_state(const store::StateChange& change, Completes completes) {
  if (record_state(change, completes)) return;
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

Result<void, ErrorCode> Server::write_deferred_records() {
  for (; !deferred_records_.empty(); deferred_records_.pop_front()) {
    const auto* reset = std::get_if<store::ConnectionReset>(&deferred_records_.front());
    const Connection* ring = reset != nullptr ? find_connection(reset->connection) : nullptr;
    // Report this before appending, or a crash right after the append would reset the ring again.
    if (ring != nullptr && ring->peer().ring && !reset->ring_disabled) {
      rings_.reset_recorded(ring->caller().domid, log_.next_seq());
    }
    VXS_TRY(append(deferred_records_.front(), Completes::kStep));
  }
  return {};
}

Result<void, ErrorCode> Server::append(const store::StateChange& change, Completes completes) {
  // A ring reset is not a request, so charge the guest that the record names instead of the
  // requester.
  const auto* reset = std::get_if<store::ConnectionReset>(&change);
  return append(
      store::StateRecord{
          .seq = log_.next_seq(),
          .time_us = clock_.wall_us(),
          .change = change,
          .request = completes == Completes::kRequest ? current_request_ : store::RequestId{}},
      reset != nullptr ? find_connection(reset->connection) : delivery_.requesting_guest());
}

void Server::apply(const store::StateChange& change) {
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

Result<void, ErrorCode> Server::record_start(std::string_view boot_id, std::uint64_t incarnation,
                                             std::string_view version, store::HistoryMark history) {
  return append(store::StartRecord{.seq = log_.next_seq(),
                                   .time_us = clock_.wall_us(),
                                   .boot_id = boot_id,
                                   .incarnation = incarnation,
                                   .version = version,
                                   .history = history},
                nullptr);
}

}  // namespace vxs::daemon
