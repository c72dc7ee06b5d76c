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
/// The largest log that is replayed without a pause, which takes up to 5 ms.
constexpr std::size_t kMaxAtomicReplayBytes = 256 * 1024;
/// Replay steps per call of prepare(). This takes about 0.25 ms.
constexpr std::size_t kStepsPerCall = 250;
/// The steps for loading a guest's log at start-up. They suffice for a driver's transaction.
constexpr std::size_t kStartupSteps = 16;
constexpr unsigned kMaxRebases = 4;
/// For this long after a guest's transaction starts, other guests are charged for conflicting with
/// it (E13).
constexpr std::int64_t kConflictChargeWindowUs = 50'000;

transactions::BranchOptions branch_options(const Connection& connection,
                                           std::int64_t started_us = 0,
                                           const transactions::BranchStart& start = {}) {
  // Every ring has a log, so the key is secret whenever the client is a guest.
  return {.limits = connection.account.get(),
          .key = connection.log != nullptr ? connection.log->key() : transactions::HashKey(),
          .started_us = started_us,
          .start = start};
}

}  // namespace

Transactions::Transactions(transactions::Head& head, const RecordLog& log, Committer& committer,
                           Delivery& delivery, Accounts& accounts, TransactionGuards& guards,
                           Rings& rings, Clock& clock, Observer& observer, CrashLedger& crashes,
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
      crashes_(crashes),
      recorder_(head, log, committer, accounts, clock),
      branches_(limits) {}

Reply Transactions::start(Connection& connection) {
  if (connection.account) {
    if (!connection.account->fits(config::Quota::kTransactions, 1)) {
      connection.account->record_exceeded(config::Quota::kTransactions);
      return reply_error(ErrorCode::kNospc);
    }
    if (!connection.account->fits(config::Quota::kMemory, transactions::Branch::kInitialBytes)) {
      connection.account->record_exceeded(config::Quota::kMemory);
      return reply_error(ErrorCode::kNomem);
    }
  }
  TxId id = connection.next_tx;
  while (id == 0 || connection.branches.contains(id)) ++id;
  connection.next_tx = id + 1;
  const std::int64_t now = clock_.monotonic_us();
  const transactions::BranchStart start{.wall_us = clock_.wall_us(), .seq = head_.seq()};
  auto branch = std::make_unique<transactions::Branch>(id, head_, connection.caller(),
                                                       branch_options(connection, now, start));
  if (connection.log != nullptr) {
    connection.log->add(
        {.tx_id = id, .kind = transactions::BranchLogEntry::Kind::kStarted, .start = start});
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
  if (branch.log().empty() && !branch.is_retry())
    branch.set_retry(request.connection.retries.take(branch, operation));
  const auto result = branch.execute(operation, scratch_);
  if (request.connection.log != nullptr && branch.last_entry() != nullptr) {
    request.connection.log->add(*branch.last_entry());
  }
  return result;
}

void Transactions::add(Connection& connection, std::unique_ptr<transactions::Branch> branch) {
  if (connection.account)
    connection.account->add_transactions(1, static_cast<std::int64_t>(branch->charged_bytes()));
  // A branch from the previous process has no monotonic start time.
  branches_.add(*branch, branch->started_us() != 0 ? branch->started_us() : clock_.monotonic_us());
  observer_.object_event(true, "transaction", branch.get());
  const TxId id = branch->id();
  connection.branches.emplace(id, std::move(branch));
}

void Transactions::drop(Connection& connection, TxId id) {
  if (connection.branch_loader && connection.log != nullptr) {
    // The loader discards the transaction when it reaches this entry.
    connection.log->add({.tx_id = id, .kind = transactions::BranchLogEntry::Kind::kEnded});
  }
  const auto found = connection.branches.find(id);
  if (found == connection.branches.end()) return;
  if (connection.log != nullptr) {
    connection.log->add({.tx_id = id, .kind = transactions::BranchLogEntry::Kind::kEnded});
  }
  branches_.remove(*found->second);
  if (!guards_.empty()) guards_.end(connection.id(), id);
  if (connection.account) {
    connection.account->add_transactions(
        -1, -static_cast<std::int64_t>(found->second->charged_bytes()));
  }
  observer_.object_event(false, "transaction", found->second.get());
  connection.branches.erase(found);
}

void Transactions::drop_all(Connection& connection) {
  if (std::exchange(connection.branch_loader, nullptr)) loading_.erase(connection.id());
  while (!connection.branches.empty()) drop(connection, connection.branches.begin()->first);
}

void Transactions::abandon_all(Connection& connection) {
  for (const auto& entry : connection.branches) {
    crashes_.run(connection.responsible_domain(), Work::kTransactions, [&] {
      recorder_.record_abandoned(connection, *entry.second, store::AttemptOutcome::kDisconnected);
    });
  }
  connection.retries.clear();
  drop_all(connection);
}

bool Transactions::prepare(Connection& connection, const protocol::Header& header,
                           std::string_view payload) {
  if (!needs_preparation(connection, header)) return true;
  if (connection.branch_loader) {
    load(connection, kStepsPerCall);
    return false;
  }
  if (!free_superseded(*connection.account)) return false;
  const auto found = connection.branches.find(header.tx_id);
  if (found == connection.branches.end()) return true;
  transactions::Branch& branch = *found->second;
  if (static_cast<protocol::MessageType>(header.type) != protocol::MessageType::kTransactionEnd)
    return branch.catch_up(kStepsPerCall);
  if (!payload.starts_with('T')) return true;
  return branch.catch_up(kStepsPerCall) && prepare_commit(connection, branch);
}

// One write can supersede megabytes, because every ancestor of the node is copied. A guest that
// alternates such writes with TRANSACTION_START would outrun the rebases in the background.
bool Transactions::free_superseded(Account& account) {
  if (account.superseded().bytes <= kMaxSupersededBytes) return true;
  if (!branches_.has_base_before(account.superseded().last_seq)) {
    account.clear_superseded();
    return true;
  }
  return free_old_versions();
}

bool Transactions::prepare_commit(Connection& connection, transactions::Branch& branch) {
  const bool was_deferred = std::exchange(connection.large_commit_pending, false);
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
      if (branch.log_bytes() > kMaxAtomicReplayBytes) branch.doom_unless_unchanged_in(head_);
      connection.rebase_count = 0;
      return true;
    }
    // Hold other guests' conflicting writes during the last rebase.
    if (++connection.rebase_count == kMaxRebases) {
      guards_.begin(connection.id(), branch.id(), std::make_shared<const ReadSet>(branch.log()),
                    clock_.monotonic_us());
    }
  }
  (void)branches_.rebase(branch, head_, kStepsPerCall, clock_.monotonic_us());
  return false;
}

Reply Transactions::end(const Request& request, bool commit) {
  Connection& connection = request.connection;
  transactions::Branch& branch = *request.branch;
  const TxId id = branch.id();
  Reply reply = reply_data();
  if (!commit) {
    // The reply need not wait for the record, because it is the same if the record is lost.
    recorder_.record_abandoned(connection, branch, store::AttemptOutcome::kAborted);
    drop(connection, id);
    return reply;
  }

  const Decision decision = branch.decide(head_);
  if (decision.kind != Decision::Kind::kCommit)
    recorder_.record_uncommitted(connection, branch, decision);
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
      reply = reply_error(ErrorCode::kAgain);
      break;
    case Decision::Kind::kCommit: {
      const store::CommitRecord record = recorder_.new_commit(connection, branch, decision);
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
  // The reply for kAlreadyApplied is held too, even though it commits nothing: the earlier
  // records that wrote the same values may not be durable yet.
  reply.from_head = decision.kind != Decision::Kind::kNoChanges;
  drop(connection, id);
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

void Transactions::resume(Connection& connection) {
  if (connection.log == nullptr || connection.log->entries().empty()) return;
  if (crashes_.is_abandoned(connection.responsible_domain(), Work::kTransactions)) {
    observer_.error(
        fmt::format("cannot restore the open transactions of {}: replaying transactions crashed "
                    "the daemon",
                    connection.describe()));
    connection.log->discard();
    return;
  }
  connection.branch_loader = std::make_unique<transactions::BranchLoader>(
      head_, connection.caller(), branch_options(connection));
  loading_.emplace(connection.id(), &connection);
  load(connection, connection.account ? kStartupSteps : transactions::kUnlimitedSteps);
}

void Transactions::load(Connection& connection, std::size_t steps) {
  if (connection.log == nullptr) return drop_all(connection);  // the ring has been detached
  const auto finished = crashes_.run(connection.responsible_domain(), Work::kTransactions, [&] {
    return connection.branch_loader->advance(connection.log->entries(), steps);
  });
  if (finished && !*finished) return;
  const auto loader = std::move(connection.branch_loader);
  loading_.erase(connection.id());
  if (finished) {
    for (auto& [id, branch] : loader->take()) add(connection, std::move(branch));
  } else {
    observer_.error(
        fmt::format("cannot restore the open transactions of {}: invalid log at offset {}: {}",
                    connection.describe(), finished.error().offset, finished.error().reason));
    connection.log->discard();
  }
}

bool Transactions::rebase_old() {
  // A loader keeps the recovered tree alive, so it must finish even if its guest stays silent.
  if (!loading_.empty()) load(*loading_.begin()->second, kStepsPerCall);
  const auto enforce = [this](const transactions::Head& target) {
    const auto on_rebase = [this](const transactions::Branch& branch) {
      const Account* const account =
          branch.caller().privileged ? nullptr : accounts_.find_open(branch.caller().domid);
      crashes_.switch_to(account != nullptr ? branch.caller().domid : CrashLedger::kHost,
                         Work::kTransactions);
    };
    const bool has_more = crashes_.run(CrashLedger::kHost, Work::kServing, [&] {
      return branches_.enforce(target, clock_.monotonic_us(), on_rebase);
    });
    return has_more || !loading_.empty();
  };
  if (branches_.size() == 0 || log_.journal().durable_seq() == log_.journal().last_seq())
    return enforce(head_);
  // Rebase only onto a durable version, because replies to reads within a transaction are not held.
  RecordLog::Version version = log_.durable_version();
  return enforce(head_.at_version(std::move(version.tree), version.head_seq));
}

}  // namespace vxs::daemon
