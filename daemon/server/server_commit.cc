// Records and commits: how requests, transactions and the daemon itself change the state.
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "daemon/server/server.hh"

namespace vxs::daemon {

using protocol::Error;
using transactions::Decision;

namespace {

/// The end of a transaction with a smaller log takes no half a millisecond.
constexpr std::size_t kLongLog = 32 * 1024;
/// Steps (transactions::steps_of()) of a quarter of a millisecond.
constexpr std::size_t kStepsAtOnce = 250;
constexpr unsigned kMostMoves = 4;

}  // namespace

// --- commits -----------------------------------------------------------------

tl::expected<void, Error> Server::append(const store::Record& record, const Connection* payer) {
  if (no_room_ && !std::holds_alternative<store::StateRecord>(record)) {
    return tl::unexpected(Error::kNospc);
  }
  const auto bytes = log_.append(record);
  if (!bytes) return tl::unexpected(bytes.error());
  if (payer != nullptr && payer->account) charge(*payer->account, record, *bytes);
  return {};
}

Reply Server::run(const Request& request, const transactions::Operation& operation) {
  Connection& connection = request.connection;
  if (request.branch != nullptr) {
    const auto answer = execute(request, operation);
    return Reply{.ok = answer.ok, .error = answer.error, .data = answer.data};
  }
  changes_.clear();
  const auto answer = transactions::evaluate(head_.tree(), head_.perm_table(), connection.caller(),
                                             operation, changes_, scratch_);
  Reply reply{.ok = answer.ok, .error = answer.error, .data = answer.data, .from_head = true};
  if (answer.ok && !changes_.empty()) {
    auto done = within_limits(connection, changes_);
    if (done) {
      const store::CommitRecord record = new_commit(connection.origin(), changes_);
      done = commit(record);
      if (done) connection.recorded(record.seq);
    }
    if (!done) reply = {.error = done.error(), .data = {}, .from_head = true};
  }
  return reply;
}

tl::expected<void, Error> Server::within_limits(const Connection& connection,
                                                std::span<const store::Change> changes) const {
  if (connection.account == nullptr) return {};
  const auto refused = transactions::refused_by_limits(*connection.account, connection.caller(),
                                                       head_.tree(), changes, nullptr);
  if (refused) return tl::unexpected(*refused);
  return {};
}

store::CommitRecord Server::new_commit(const store::Origin& origin,
                                       std::span<const store::Change> changes) {
  return {.seq = log_.next_seq(),
          .time_us = clock_.wall_us(),
          .origin = origin,
          .kind = store::CommitKind::kSingle,
          .tx_id = 0,
          .base_seq = 0,
          .changes = changes,
          .note = {}};
}

tl::expected<void, Error> Server::commit(const store::CommitRecord& record,
                                         transactions::Branch* branch) {
  // The daemon's own doing is charged to nobody, whoever it was that asked.
  const Connection* payer = record.kind == store::CommitKind::kDaemon ? nullptr : causer_;
  if (const auto appended = append(record, payer); !appended) return appended;

  fired_.clear();
  std::optional<store::Tree> before;
  if (watches_.size() != 0) {
    if (branch == nullptr) {
      transactions::fired_by_request(head_.tree(), record.changes, fired_);
    } else {
      transactions::fired_by_transaction(head_.tree(), record.changes, branch->log(), fired_);
    }
    // Only a removal asks what was there. Without this copy all else is changed in place.
    const bool removes =
        std::any_of(fired_.begin(), fired_.end(), [](const auto& one) { return one.removed; });
    if (removes) before = head_.tree();
  }
  if (branch != nullptr) {
    branches_.remove(*branch);
    branch->release_trees();
  }

  if (observer_.wants(logging::TraceSwitch::kTdb)) {
    for (const auto& change : record.changes) observer_.changed(record.seq, change);
  }
  (void)head_.commit(record.changes, record.seq, record.origin.domid);
  if (with_xen_) lifecycle_.committed(record.changes);
  ++counters_.commits;

  if (!fired_.empty()) {
    fire(record.seq, before ? *before : head_.tree(), branch != nullptr && causer_ != nullptr);
  }
  return {};
}

tl::expected<void, Error> Server::commit_daemon(std::span<const store::Change> changes,
                                                std::string_view note) {
  store::Origin origin{};
  origin.domid = domains_.store_domid();
  store::CommitRecord record = new_commit(origin, changes);
  record.kind = store::CommitKind::kDaemon;
  record.note = note;
  return commit(record);
}

tl::expected<void, Error> Server::record_state(const store::StateChange& change,
                                               Completes completes) {
  auto appended = write_owed_records();
  if (appended) appended = append(change, completes);
  if (appended) apply(change);
  return appended;
}

void Server::record_fact(const store::StateChange& change, Completes completes) {
  if (record_state(change, completes)) return;
  apply(change);
  // A guest can begin its ring anew again and again: only the last time counts.
  if (const auto* reset = std::get_if<store::ConnectionReset>(&change)) {
    std::erase_if(owed_, [reset](const store::StateChange& one) {
      const auto* earlier = std::get_if<store::ConnectionReset>(&one);
      return earlier != nullptr && earlier->connection == reset->connection;
    });
  }
  owed_.push_back(change);
}

tl::expected<void, Error> Server::write_owed_records() {
  for (; !owed_.empty(); owed_.pop_front()) {
    const auto* reset = std::get_if<store::ConnectionReset>(&owed_.front());
    const Connection* ring = reset != nullptr ? find_connection(reset->connection) : nullptr;
    // Before the record: a kill right after it must not make the ring begin once more.
    if (ring != nullptr && ring->peer().ring && !reset->frozen) {
      rings_.beginning_recorded(ring->caller().domid, log_.next_seq());
    }
    if (auto appended = append(owed_.front(), Completes::kStep); !appended) return appended;
  }
  return {};
}

tl::expected<void, Error> Server::append(const store::StateChange& change, Completes completes) {
  // What a ring does is no request: the record says whose it is.
  const auto* reset = std::get_if<store::ConnectionReset>(&change);
  return append(
      store::StateRecord{
          .seq = log_.next_seq(),
          .time_us = clock_.wall_us(),
          .change = change,
          .request = completes == Completes::kRequest ? current_ : store::RequestId{}},
      reset != nullptr ? find_connection(reset->connection) : causer_);
}

void Server::apply(const store::StateChange& change) {
  // What the watch index points to leaves it before it goes.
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

tl::expected<void, Error> Server::record_start(std::string_view boot_id, std::uint64_t incarnation,
                                               std::string_view version,
                                               store::HistoryMark history) {
  return append(store::StartRecord{.seq = log_.next_seq(),
                                   .time_us = clock_.wall_us(),
                                   .boot_id = boot_id,
                                   .incarnation = incarnation,
                                   .version = version,
                                   .history = history},
                nullptr);
}

// --- transactions ------------------------------------------------------------

Reply Server::start_transaction(Connection& connection) {
  if (connection.account) {
    if (!connection.account->fits(config::Quota::kTransactions, 1)) {
      connection.account->hit(config::Quota::kTransactions);
      return reply_error(Error::kNospc);
    }
    connection.account->add_transactions(1, 0);
  }
  TxId id = connection.next_tx;
  while (id == 0 || connection.branches.contains(id)) ++id;
  connection.next_tx = id + 1;
  const std::int64_t now = clock_.monotonic_us();
  auto branch = std::make_unique<transactions::Branch>(id, head_, connection.caller(), now);
  if (connection.log != nullptr) {
    branch->keep_log(connection.log->key());
    connection.log->add({.tx_id = id, .kind = transactions::BranchLogEntry::Kind::kStarted});
  }
  add_branch(connection, std::move(branch));
  if (connection.losses >= Guards::kLosses && connection.read_set) {
    guards_.begin(connection.id(), id, connection.read_set, now);
  }
  scratch_ = std::to_string(id);
  scratch_.push_back('\0');
  Reply reply = reply_data(scratch_);
  reply.from_head = true;
  return reply;
}

void Server::add_branch(Connection& connection, std::unique_ptr<transactions::Branch> branch) {
  branches_.add(*branch, clock_.monotonic_us());
  observer_.object(true, "transaction", branch.get());
  const TxId id = branch->id();
  connection.branches.emplace(id, std::move(branch));
}

void Server::drop_branch(Connection& connection, TxId id) { (void)take_branch(connection, id); }

std::unique_ptr<transactions::Branch> Server::take_branch(Connection& connection, TxId id) {
  const auto found = connection.branches.find(id);
  if (found == connection.branches.end()) return nullptr;
  if (connection.log != nullptr) {
    connection.log->add({.tx_id = id, .kind = transactions::BranchLogEntry::Kind::kEnded});
  }
  branches_.remove(*found->second);
  if (!guards_.empty()) guards_.end(connection.id(), id);
  if (connection.account) {
    connection.account->add_transactions(-1,
                                         -static_cast<std::int64_t>(found->second->log_bytes()));
  }
  observer_.object(false, "transaction", found->second.get());
  return std::move(connection.branches.extract(found).mapped());
}

void Server::drop_branches(Connection& connection) {
  while (!connection.branches.empty()) drop_branch(connection, connection.branches.begin()->first);
}

bool Server::prepare(Connection& connection, const protocol::Header& header,
                     std::string_view payload) {
  const bool has_waited = std::exchange(connection.ends_long, false);
  const auto type = static_cast<protocol::MessageType>(header.type);
  if (connection.account == nullptr || type != protocol::MessageType::kTransactionEnd ||
      !payload.starts_with('T')) {
    return true;
  }
  const auto found = connection.branches.find(header.tx_id);
  if (found == connection.branches.end()) return true;
  transactions::Branch& branch = *found->second;
  if (!branch.wrote() || branch.doomed() || branch.poisoned()) {
    connection.moves = 0;
    return true;
  }
  if (!branch.is_moving()) {
    const bool is_long = branch.log_bytes() >= kLongLog;
    // Who writes what it read in each pass cannot make it go on for ever.
    if (!is_long || connection.moves == kMostMoves || branch.holds_on(head_)) {
      // In the next pass, when nobody's answer waits for it.
      connection.ends_long = is_long && !has_waited;
      if (connection.ends_long) return false;
      connection.moves = 0;
      return true;
    }
    // For the last move they wait.
    if (++connection.moves == kMostMoves) {
      guards_.begin(connection.id(), branch.id(), std::make_shared<const ReadSet>(branch.log()),
                    clock_.monotonic_us());
    }
  }
  (void)branches_.rebase(branch, head_, kStepsAtOnce, clock_.monotonic_us());
  return false;
}

Reply Server::end_transaction(const Request& request, bool keep) {
  Connection& connection = request.connection;
  transactions::Branch& branch = *request.branch;
  const TxId id = branch.id();
  Reply reply = reply_data();
  if (!keep) {
    drop_branch(connection, id);
    return reply;
  }

  const Decision decision = branch.decide(head_, connection.account.get());
  switch (decision.kind) {
    case Decision::Kind::kNothing:
    case Decision::Kind::kAlreadyThere:
      break;
    case Decision::Kind::kRefused:
      reply = reply_error(decision.error);
      break;
    case Decision::Kind::kConflict:
      ++counters_.conflicts;
      lost(connection, branch, *decision.conflict);
      // The client learns of the conflict even if history cannot.
      (void)append(store::ConflictRecord{.seq = log_.next_seq(),
                                         .time_us = clock_.wall_us(),
                                         .origin = connection.origin(),
                                         .tx_id = id,
                                         .base_seq = decision.base_seq,
                                         .changes = decision.changes,
                                         .path = decision.conflict->path,
                                         .blocking_seq = decision.conflict->blocking_seq,
                                         .blocking_domid = decision.conflict->blocking_domid,
                                         .request = operation_name(decision.conflict->request)},
                   causer_);
      reply = reply_error(Error::kAgain);
      break;
    case Decision::Kind::kCommit: {
      store::CommitRecord record = new_commit(connection.origin(), decision.changes);
      record.kind = decision.commit;
      record.tx_id = id;
      record.base_seq = decision.base_seq;
      if (const auto done = commit(record, &branch); !done) {
        reply = reply_error(done.error());
        break;
      }
      connection.recorded(record.seq);
      connection.losses = 0;
      connection.read_set.reset();
      if (decision.commit == store::CommitKind::kMerge) ++counters_.merges;
      break;
    }
  }
  // Also what was there already is only as lasting as the records of those who wrote it.
  reply.from_head = decision.kind != Decision::Kind::kNothing;
  auto ended = take_branch(connection, id);
  if (!unreported_.empty() && !unreported_.back().branch) {
    report_later(connection, request.header, std::move(ended));
    reply.sent = true;
  }
  return reply;
}

}  // namespace vxs::daemon
