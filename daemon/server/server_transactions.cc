// Server methods that start transactions, execute requests within them, and commit or abort them.
#include <algorithm>
#include <utility>

#include "daemon/server/server.hh"

namespace vxs::daemon {

using protocol::ErrorCode;
using transactions::Decision;

namespace {

/// The log size, in bytes, from which a transaction counts as large. Smaller transactions commit in
/// less than 0.5 ms.
constexpr std::size_t kLargeLogBytes = 32 * 1024;
/// Rebase steps (transactions::step_cost()) per call of prepare(). This takes about 0.25 ms.
constexpr std::size_t kRebaseStepsPerCall = 250;
constexpr unsigned kMaxRebases = 4;
/// For this long after a guest's transaction starts, other guests are charged for conflicting with
/// it (E13).
constexpr std::int64_t kConflictChargeWindowUs = 50'000;

}  // namespace

Reply Server::start_transaction(Connection& connection) {
  if (connection.account) {
    if (!connection.account->fits(config::Quota::kTransactions, 1)) {
      connection.account->record_exceeded(config::Quota::kTransactions);
      return reply_error(ErrorCode::kNospc);
    }
    connection.account->add_transactions(1, 0);
  }
  TxId id = connection.next_tx;
  while (id == 0 || connection.branches.contains(id)) ++id;
  connection.next_tx = id + 1;
  const std::int64_t now = clock_.monotonic_us();
  auto branch = std::make_unique<transactions::Branch>(id, head_, connection.caller(), now);
  if (connection.log != nullptr) {
    branch->enable_log(connection.log->key());
    connection.log->add({.tx_id = id, .kind = transactions::BranchLogEntry::Kind::kStarted});
  }
  add_branch(connection, std::move(branch));
  if (connection.consecutive_conflicts >= TransactionGuards::kConflictThreshold &&
      connection.read_set) {
    admission_.guards().begin(connection.id(), id, connection.read_set, now);
  }
  scratch_ = std::to_string(id);
  scratch_.push_back('\0');
  Reply reply = reply_data(scratch_);
  reply.from_head = true;
  return reply;
}

transactions::OperationReply Server::run_in_transaction(const Request& request,
                                                        const transactions::Operation& operation) {
  transactions::Branch& branch = *request.branch;
  const auto& account = request.connection.account;
  const std::size_t before = branch.log_bytes();
  const auto result = branch.execute(head_.perm_table(), operation, scratch_, account.get());
  if (account) account->add_transactions(0, static_cast<std::int64_t>(branch.log_bytes() - before));
  if (request.connection.log != nullptr && branch.last_entry() != nullptr) {
    request.connection.log->add(*branch.last_entry());
  }
  return result;
}

void Server::add_branch(Connection& connection, std::unique_ptr<transactions::Branch> branch) {
  branches_.add(*branch, clock_.monotonic_us());
  observer_.object_event(true, "transaction", branch.get());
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
  if (TransactionGuards& guards = admission_.guards(); !guards.empty())
    guards.end(connection.id(), id);
  if (connection.account) {
    connection.account->add_transactions(-1,
                                         -static_cast<std::int64_t>(found->second->log_bytes()));
  }
  observer_.object_event(false, "transaction", found->second.get());
  return std::move(connection.branches.extract(found).mapped());
}

void Server::drop_branches(Connection& connection) {
  while (!connection.branches.empty()) drop_branch(connection, connection.branches.begin()->first);
}

bool Server::prepare(Connection& connection, const protocol::Header& header,
                     std::string_view payload) {
  const bool was_deferred = std::exchange(connection.large_commit_pending, false);
  const auto type = static_cast<protocol::MessageType>(header.type);
  if (connection.account == nullptr || type != protocol::MessageType::kTransactionEnd ||
      !payload.starts_with('T')) {
    return true;
  }
  const auto found = connection.branches.find(header.tx_id);
  if (found == connection.branches.end()) return true;
  transactions::Branch& branch = *found->second;
  if (!branch.has_changes() || branch.doomed() || branch.poisoned()) {
    connection.rebase_count = 0;
    return true;
  }
  if (!branch.is_rebasing()) {
    const bool is_large = branch.log_bytes() >= kLargeLogBytes;
    // Limit the number of rebases, or a client that writes in every loop iteration could delay the
    // commit indefinitely.
    if (!is_large || connection.rebase_count == kMaxRebases || branch.reads_unchanged_in(head_)) {
      // Defer a large commit to the next loop iteration, so that it does not delay other replies.
      connection.large_commit_pending = is_large && !was_deferred;
      if (connection.large_commit_pending) return false;
      connection.rebase_count = 0;
      return true;
    }
    // Hold other guests' conflicting writes during the last rebase.
    if (++connection.rebase_count == kMaxRebases) {
      admission_.guards().begin(connection.id(), branch.id(),
                                std::make_shared<const ReadSet>(branch.log()),
                                clock_.monotonic_us());
    }
  }
  (void)branches_.rebase(branch, head_, kRebaseStepsPerCall, clock_.monotonic_us());
  return false;
}

Reply Server::end_transaction(const Request& request, bool commit) {
  Connection& connection = request.connection;
  transactions::Branch& branch = *request.branch;
  const TxId id = branch.id();
  Reply reply = reply_data();
  if (!commit) {
    drop_branch(connection, id);
    return reply;
  }

  const Decision decision = branch.decide(head_, connection.account.get());
  switch (decision.kind) {
    case Decision::Kind::kNoChanges:
    case Decision::Kind::kAlreadyApplied:
      break;
    case Decision::Kind::kRefused:
      reply = reply_error(decision.error);
      break;
    case Decision::Kind::kConflict:
      ++counters_.conflicts;
      charge_for_conflict(connection, branch, *decision.conflict);
      // The client gets EAGAIN even if the conflict cannot be recorded for the history.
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
                   delivery_.requesting_guest());
      reply = reply_error(ErrorCode::kAgain);
      break;
    case Decision::Kind::kCommit: {
      store::CommitRecord record = new_commit(connection.origin(), decision.changes);
      record.kind = decision.commit;
      record.tx_id = id;
      record.base_seq = decision.base_seq;
      if (const auto appended = append(record, delivery_.requesting_guest()); !appended) {
        reply = reply_error(appended.error());
        break;
      }
      connection.on_record_appended(record.seq);
      apply(record, &branch);
      connection.consecutive_conflicts = 0;
      connection.read_set.reset();
      if (decision.commit == store::CommitKind::kMerge) ++counters_.merges;
      break;
    }
  }
  // The reply for kAlreadyApplied is held too, even though it appends no record: the earlier
  // records that wrote the same values may not be durable yet.
  reply.from_head = decision.kind != Decision::Kind::kNoChanges;
  auto ended_branch = take_branch(connection, id);
  if (delivery_.needs_deferral()) {
    delivery_.defer_events(connection, request.header, std::move(ended_branch));
    reply.sent = true;
  }
  return reply;
}

void Server::charge_for_conflict(Connection& connection, const transactions::Branch& branch,
                                 const transactions::Conflict& conflict) {
  if (connection.caller().privileged) {
    ++connection.consecutive_conflicts;
    if (connection.consecutive_conflicts >= TransactionGuards::kConflictThreshold) {
      connection.read_set = std::make_shared<const ReadSet>(branch.log());
    }
  }
  Account* blocker = accounts_.find_open(conflict.blocking_domid);
  if (blocker == nullptr || conflict.blocking_domid == connection.caller().domid) return;
  // Do not charge a guest for writing its own nodes. Otherwise another guest could drain its
  // credits by reading those nodes and deliberately losing transactions.
  const std::int64_t now = clock_.monotonic_us();
  if (!connection.caller().privileged) {
    // No credit is charged for conflicting with a long-running guest transaction (E13).
    if (now - branch.started_us() > kConflictChargeWindowUs) return;
    const auto found = head_.tree().lookup(conflict.path);
    if (transactions::owner_of(*found.ancestor->perms()) == blocker->owner()) return;
  }
  blocker->charge_credit(now, conflict.blocking_seq);
  rings_.save_credit_deficit(blocker->owner().domid, blocker->credits_full_ms());
}

std::vector<std::pair<const Connection*, std::int64_t>> Server::open_transactions() const {
  std::vector<std::pair<const Connection*, std::int64_t>> open;
  for (const auto& [id, connection] : connections_) {
    if (connection->branches.empty()) continue;
    std::int64_t oldest_us = clock_.monotonic_us();
    for (const auto& [tx, branch] : connection->branches) {
      oldest_us = std::min(oldest_us, branch->started_us());
    }
    open.emplace_back(connection.get(), oldest_us);
  }
  return open;
}

}  // namespace vxs::daemon
