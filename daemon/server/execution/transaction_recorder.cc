#include "daemon/server/execution/transaction_recorder.hh"

#include <cstddef>

#include "store/xen/toolstack_nodes.hh"

namespace vxs::daemon {
namespace {

/// Upper bounds on the encoded size of a record's fixed fields, and of those of a list element.
constexpr std::uint64_t kFixedFieldBytes = 200;
constexpr std::uint64_t kListElementBytes = 24;
/// Limits the replay of a guest's transaction that is abandoned right after a restart.
constexpr std::size_t kAbandonedReplaySteps = 100;

std::uint64_t max_list_bytes(const store::TransactionDetails& details) noexcept {
  std::uint64_t bytes = kListElementBytes * (details.steps.size() + details.overwrites.size());
  for (const store::TransactionStep& step : details.steps)
    bytes += step.path.size() + step.data.size();
  for (const store::Overwrite& overwrite : details.overwrites) bytes += overwrite.path.size();
  return bytes;
}

}  // namespace

bool TransactionRecorder::has_space(const Connection& connection, std::uint64_t bytes) {
  const store::Journal& journal = log_.journal();
  return !journal.failing() && accounts_.has_spare_space(connection.account.get(),
                                                         kFixedFieldBytes + bytes, journal.bytes());
}

template <typename Record>
void TransactionRecorder::describe(const Connection& connection, const transactions::Branch& branch,
                                   Seq base_seq, Record& record) {
  const transactions::BranchStart& start = branch.start();
  store::TransactionDetails& details = record.details;
  record.tx_id = branch.id();
  if (start.wall_us == 0) {
    record.base_seq = base_seq;
    details = {};
    return;
  }
  record.base_seq = start.seq;
  details.started_us = start.wall_us;
  details.rebased_to = base_seq != start.seq ? base_seq : 0;
  details.retry = branch.retry();
  details.step_count = static_cast<std::uint32_t>(branch.log().size());
  branch.list_steps(steps_);
  details.steps = steps_;
  if (has_space(connection, branch.log_bytes() + max_list_bytes(details))) return;
  if (!details.overwrites.empty()) details.overwrites_incomplete = true;
  details.overwrites = {};
  details.steps = {};
}

store::CommitRecord TransactionRecorder::new_commit(Connection& connection,
                                                    const transactions::Branch& branch,
                                                    const transactions::Decision& decision) {
  store::CommitRecord record = committer_.new_commit(connection.origin(), decision.changes);
  record.kind = decision.commit;
  if (record.kind == store::CommitKind::kMerge) {
    overwrites_.find(head_, branch, connection.id(), decision.changes);
    record.details.overwrites = overwrites_.list();
    record.details.overwrites_incomplete = overwrites_.is_incomplete();
  }
  describe(connection, branch, decision.base_seq, record);
  return record;
}

void TransactionRecorder::record_uncommitted(Connection& connection,
                                             const transactions::Branch& branch,
                                             const transactions::Decision& decision) {
  using Kind = transactions::Decision::Kind;
  if (decision.kind == Kind::kConflict) {
    append(connection, branch,
           {.path = decision.conflict->path,
            .blocking_seq = decision.conflict->blocking_seq,
            .blocking_domid = decision.conflict->blocking_domid,
            .request = decision.conflict->is_duplicate_name
                           ? xen::kDuplicateName
                           : operation_name(decision.conflict->request)});
  } else if (decision.kind == Kind::kRefused) {
    append(connection, branch,
           {.outcome = store::AttemptOutcome::kRefused, .error = decision.error});
  } else if (branch.is_retry()) {
    append(connection, branch, {.outcome = store::AttemptOutcome::kUnchanged});
  }
}

void TransactionRecorder::record_abandoned(Connection& connection, transactions::Branch& branch,
                                           store::AttemptOutcome outcome) {
  if (branch.write_count() == 0 && !branch.is_retry()) return;
  branch.catch_up(connection.account ? kAbandonedReplaySteps : transactions::kUnlimitedSteps);
  // A guest can observe sequence numbers as generations. If its record depended on the effect of a
  // MKDIR or RM, it could probe for nodes that it may not read.
  if (!connection.caller().privileged || branch.has_changes() || branch.doomed() ||
      branch.is_retry())
    append(connection, branch, {.outcome = outcome});
}

void TransactionRecorder::append(Connection& connection, const transactions::Branch& branch,
                                 store::AttemptRecord record) {
  // Admission has reserved the space for a conflict, as for the commit that it replaces.
  const bool is_conflict = record.outcome == store::AttemptOutcome::kConflict;
  if (!is_conflict && !has_space(connection, branch.log_bytes())) {
    ++unrecorded_count_;
    return;
  }
  const transactions::Branch::Attempt attempt = branch.attempt();
  record.seq = log_.next_seq();
  record.time_us = clock_.wall_us();
  record.origin = connection.origin();
  // This record completes no request. With an ordinal, the next process would reply OK to the
  // connection's last request, which may not have been executed.
  if (record.outcome == store::AttemptOutcome::kDisconnected) record.origin.ordinal = 0;
  if (record.outcome != store::AttemptOutcome::kUnchanged) record.changes = attempt.changes;
  describe(connection, branch, attempt.base_seq, record);
  if (!committer_.append(record, &connection)) {
    ++unrecorded_count_;
  } else if (is_conflict) {
    connection.retries.add_conflict(branch, record.seq, connection.next_tx, clock_.monotonic_us());
  }
}

}  // namespace vxs::daemon
