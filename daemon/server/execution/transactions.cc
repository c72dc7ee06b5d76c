#include "daemon/server/execution/transactions.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "transactions/branch_log.hh"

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

Transactions::Transactions(transactions::Head& head, const RecordLog& log, Committer& committer,
                           Delivery& delivery, Accounts& accounts, TransactionGuards& guards,
                           Rings& rings, Clock& clock, Observer& observer,
                           transactions::SnapshotLimits limits)
    : head_(head),
      log_(log),
      committer_(committer),
      delivery_(delivery),
      accounts_(accounts),
      guards_(guards),
      rings_(rings),
      clock_(clock),
      observer_(observer),
      branches_(limits) {}

Reply Transactions::start(Connection& connection) {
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
  add(connection, std::move(branch));
  if (connection.consecutive_conflicts >= TransactionGuards::kConflictThreshold &&
      connection.read_set) {
    guards_.begin(connection.id(), id, connection.read_set, now);
  }
  scratch_ = std::to_string(id);
  scratch_.push_back('\0');
  Reply reply = reply_data(scratch_);
  reply.from_head = true;
  return reply;
}

transactions::OperationReply Transactions::execute(const Request& request,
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

void Transactions::add(Connection& connection, std::unique_ptr<transactions::Branch> branch) {
  branches_.add(*branch, clock_.monotonic_us());
  observer_.object_event(true, "transaction", branch.get());
  const TxId id = branch->id();
  connection.branches.emplace(id, std::move(branch));
}

void Transactions::drop(Connection& connection, TxId id) { (void)take(connection, id); }

std::unique_ptr<transactions::Branch> Transactions::take(Connection& connection, TxId id) {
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
  observer_.object_event(false, "transaction", found->second.get());
  return std::move(connection.branches.extract(found).mapped());
}

void Transactions::drop_all(Connection& connection) {
  while (!connection.branches.empty()) drop(connection, connection.branches.begin()->first);
}

bool Transactions::prepare(Connection& connection, const protocol::Header& header,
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
      guards_.begin(connection.id(), branch.id(), std::make_shared<const ReadSet>(branch.log()),
                    clock_.monotonic_us());
    }
  }
  (void)branches_.rebase(branch, head_, kRebaseStepsPerCall, clock_.monotonic_us());
  return false;
}

Reply Transactions::end(const Request& request, bool commit) {
  Connection& connection = request.connection;
  transactions::Branch& branch = *request.branch;
  const TxId id = branch.id();
  Reply reply = reply_data();
  if (!commit) {
    drop(connection, id);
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
      ++conflict_count_;
      charge_for_conflict(connection, branch, *decision.conflict);
      // The client gets EAGAIN even if the conflict cannot be recorded for the history.
      (void)committer_.append(
          store::ConflictRecord{.seq = log_.next_seq(),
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
      store::CommitRecord record = committer_.new_commit(connection.origin(), decision.changes);
      record.kind = decision.commit;
      record.tx_id = id;
      record.base_seq = decision.base_seq;
      if (const auto appended = committer_.append(record, delivery_.requesting_guest());
          !appended) {
        reply = reply_error(appended.error());
        break;
      }
      connection.on_record_appended(record.seq);
      branches_.remove(branch);
      committer_.apply(record, &branch);
      connection.consecutive_conflicts = 0;
      connection.read_set.reset();
      if (decision.commit == store::CommitKind::kMerge) ++merge_count_;
      break;
    }
  }
  // The reply for kAlreadyApplied is held too, even though it appends no record: the earlier
  // records that wrote the same values may not be durable yet.
  reply.from_head = decision.kind != Decision::Kind::kNoChanges;
  auto ended_branch = take(connection, id);
  if (delivery_.needs_deferral()) {
    delivery_.defer_events(connection, request.header, std::move(ended_branch));
    reply.sent = true;
  }
  return reply;
}

void Transactions::charge_for_conflict(Connection& connection, const transactions::Branch& branch,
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

void Transactions::resume(Connection& connection, std::string_view log) {
  const auto parsed = transactions::read_branch_log(log, head_.perm_table());
  if (!parsed) {
    observer_.error(
        fmt::format("cannot restore the open transactions of {}: invalid log at offset {}: {}",
                    connection.describe(), parsed.error().offset, parsed.error().reason));
    return;
  }
  for (const auto& transaction : *parsed) {
    auto branch = transactions::Branch::resume(head_, connection.caller(), transaction.id,
                                               transaction.entries, connection.log->key(),
                                               connection.account.get());
    if (connection.account) {
      connection.account->add_transactions(1, static_cast<std::int64_t>(branch->log_bytes()));
    }
    add(connection, std::move(branch));
  }
}

bool Transactions::rebase_old() {
  const std::int64_t now = clock_.monotonic_us();
  if (branches_.size() == 0 || log_.journal().durable_seq() == log_.journal().last_seq())
    return branches_.enforce(head_, now);
  // Rebase only onto a durable version, because replies to reads within a transaction are not held.
  RecordLog::Version version = log_.durable_version();
  return branches_.enforce(head_.at_version(std::move(version.tree), version.head_seq), now);
}

}  // namespace vxs::daemon
