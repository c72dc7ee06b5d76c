// A Xenstore transaction, implemented as a branch of the tree (docs/explanation/architecture.md,
// "Transactions").
//
// A branch starts from a snapshot of the head, called its base, and modifies a private version of
// the tree. It commits on top of the current head, and conflicts if and only if replaying its
// requests there would change a reply. A transaction that changed nothing always succeeds.
// find_name_conflict() is the only exception to this rule.
//
// A replay stops at the first reply that differs, and never applies a request that failed. A
// request can do more work in a replay and still get the same reply: a MKDIR of an existing path
// may now create a thousand nodes. Replays are therefore subject to the caller's quotas too.
//
// The classes in this file are not thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <memory_resource>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "protocol/error.hh"
#include "protocol/ids.hh"
#include "store/state/record.hh"
#include "store/tree/tree.hh"
#include "transactions/branch_log.hh"
#include "transactions/conflict.hh"
#include "transactions/head.hh"
#include "transactions/limits.hh"
#include "transactions/node_usage.hh"
#include "transactions/operation.hh"
#include "transactions/path_hash.hh"
#include "transactions/reply_hash.hh"
#include "transactions/step_results.hh"
#include "transactions/working_tree.hh"

namespace vxs::transactions {

/// The outcome of TRANSACTION_END, as computed by Branch::decide().
struct Decision {
  enum class Kind : std::uint8_t {
    kNoChanges,       ///< success without a commit: the transaction changed nothing
    kAlreadyApplied,  ///< success without a commit: other commits made the same changes
    kCommit,          ///< apply `changes` to the head
    kConflict,        ///< fail with EAGAIN
    kRefused,         ///< fail with `error`: a quota is exceeded
  } kind = Kind::kNoChanges;
  /// For kCommit, kMerge if the head has moved since the start, otherwise kTransaction.
  store::CommitKind commit = store::CommitKind::kTransaction;
  Seq base_seq = 0;
  /// For kCommit, the changes to apply to the head. For kConflict, the changes that the transaction
  /// made relative to its base. Valid until the branch is modified or destroyed.
  std::span<const store::Change> changes{};
  const Conflict* conflict = nullptr;  ///< set for kConflict
  /// For kRefused: kNospc if the caller would own too many nodes (B13). kNomem if the transaction
  /// accessed too many nodes, or if it would push another guest, whose nodes it modifies, over that
  /// guest's memory quota.
  protocol::ErrorCode error = protocol::ErrorCode::kNospc;
};

/// Replays are split into batches, whose size is given in steps of roughly a microsecond.
inline constexpr std::size_t kUnlimitedSteps = ~std::size_t{0};

struct BranchOptions {
  Limits* limits = nullptr;     ///< the caller's quotas, if any; must outlive every call
  HashKey key{};                ///< the key for hashing replies
  std::int64_t started_us = 0;  ///< monotonic
  BranchStart start{};          ///< if its time is unknown, the branch starts at its first base
};

class Branch {
 public:
  /// The value of charged_bytes() for a new branch.
  static constexpr std::size_t kInitialBytes = 2048;

  /// Starts a branch for `caller` from the current version of `head`.
  Branch(TxId id, const Head& head, const Caller& caller, const BranchOptions& options = {});
  Branch(const Branch&) = delete;
  Branch& operator=(const Branch&) = delete;

  [[nodiscard]] TxId id() const noexcept { return id_; }
  [[nodiscard]] const Caller& caller() const noexcept { return caller_; }
  /// Changes the caller's rights. The earlier requests are replayed with them, by catch_up().
  void set_caller(const Caller& caller);
  /// The start time of the transaction, as passed to the constructor.
  [[nodiscard]] std::int64_t started_us() const noexcept { return started_us_; }
  [[nodiscard]] const BranchStart& start() const noexcept { return start_; }
  /// The earlier attempts of this transaction; see RetryTracker.
  [[nodiscard]] const store::RetryLink& retry() const noexcept { return retry_; }
  [[nodiscard]] bool is_retry() const noexcept { return retry_.previous != 0; }
  void set_retry(const store::RetryLink& link) noexcept { retry_ = link; }
  /// The version of the tree that the branch is based on. rebase() advances it.
  [[nodiscard]] Seq base_seq() const noexcept { return base_seq_; }
  [[nodiscard]] const store::Tree& base_tree() const noexcept { return work_->base().tree(); }
  /// True if a conflict was detected, so that TRANSACTION_END will fail with EAGAIN.
  [[nodiscard]] bool doomed() const noexcept { return conflict_.has_value(); }
  /// Conclusive only after catch_up().
  [[nodiscard]] bool has_changes() const noexcept { return !work_->changes().empty(); }
  /// True if the transaction-nodes quota was exceeded, so that TRANSACTION_END will fail (E10).
  [[nodiscard]] bool poisoned() const noexcept { return poisoned_; }
  /// The number of distinct nodes accessed. Only counted for callers with quotas (E10).
  [[nodiscard]] std::size_t touched_nodes() const noexcept { return touched_.size(); }
  [[nodiscard]] std::span<const LoggedOperation> log() const noexcept { return log_; }
  /// The number of successful WRITE, MKDIR, RM and SET_PERMS requests, with or without an effect.
  [[nodiscard]] std::size_t write_count() const noexcept { return write_count_; }
  /// See StepResults::list(). After a restart, the steps end where the replay has stopped.
  void list_steps(std::vector<store::TransactionStep>& steps) const { results_.list(log_, steps); }

  struct Attempt {
    Seq base_seq = 0;
    std::span<const store::Change> changes{};
  };
  /// Returns the uncommitted changes and the version that they apply to. A doomed branch keeps its
  /// earlier version unless it has written since. Valid until the branch is modified.
  [[nodiscard]] Attempt attempt() const noexcept;

  /// The size of the requests and their changes. It is an upper bound on the size of the journal
  /// record without steps and overwrites, and a measure of the cost of a replay.
  [[nodiscard]] std::size_t log_bytes() const noexcept;
  /// The most memory that the branch has held at once, excluding its base (G6). Whoever opens the
  /// transaction charges this amount to the caller, and refunds it at the end. In between, the
  /// branch reports each increase through Limits::charge_transaction().
  [[nodiscard]] std::size_t charged_bytes() const noexcept { return charged_bytes_; }

  /// Evaluates a request on the branch and logs it. The reply's data is valid until the next call.
  /// With quotas, the request can also fail with kNospc (node-size, nodes, transaction-nodes or
  /// transaction-requests) or kNomem (memory). Exceeding transaction-nodes also makes
  /// TRANSACTION_END fail; see poisoned().
  [[nodiscard]] OperationReply execute(const Operation& operation, std::string& scratch);

  /// Returns the persistent log entry for the last execute() call, or nullptr if the call needs no
  /// entry. Valid until the next execute().
  [[nodiscard]] const BranchLogEntry* last_entry() const noexcept {
    return entry_ ? &*entry_ : nullptr;
  }
  /// Appends a request of a previous daemon process to the log of a new branch, without evaluating
  /// it. Returns the number of steps taken. See BranchLoader.
  std::size_t load(const BranchLogEntry& entry);

  /// Builds the working tree of a branch that was loaded or doomed, and returns false if `steps`
  /// ran out first. A loaded branch is doomed if a reply differs on its base. execute() and
  /// decide() finish this work themselves, so call it only to divide the work into batches.
  bool catch_up(std::size_t steps = kUnlimitedSteps);

  /// Computes the outcome of a TRANSACTION_END that requests a commit ("T"). If every request
  /// succeeds but the commit as a whole exceeds a quota, returns kRefused, because a client would
  /// retry indefinitely after EAGAIN. After kCommit, call release_trees() before committing, so
  /// that the head can be modified in place.
  [[nodiscard]] Decision decide(const Head& head);

  /// Returns true if everything that the branch has read is unchanged in `head`, in which case
  /// decide() needs no replay. A positive result is cached for this version of the head.
  [[nodiscard]] bool reads_unchanged_in(const Head& head) { return !find_changed_input(head); }
  /// Dooms the branch unless reads_unchanged_in(head), although a replay might still succeed.
  void doom_unless_unchanged_in(const Head& head);

  /// Releases the base and the working tree. Afterwards, only id(), base_seq(), log() and
  /// charged_bytes() may be called. Decision::changes remains valid.
  void release_trees() noexcept;

  /// Advances the base to `head`, so that the old version of the tree can be freed. If a request's
  /// reply would differ there, or it would now exceed a quota, the branch is doomed:
  /// TRANSACTION_END will return EAGAIN. Until then, the client sees the new base with its own
  /// successful writes, or without them if they no longer fit in its quotas.
  ///
  /// If `steps` run out, is_rebasing() becomes true and the next call continues towards the head
  /// that was passed to the first call. The branch remains usable in the meantime. Returns the
  /// number of unused steps.
  std::size_t rebase(const Head& head, std::size_t steps = kUnlimitedSteps);
  [[nodiscard]] bool is_rebasing() const noexcept { return rebased_ != nullptr; }

 private:
  /// The domain instance that started the transaction.
  [[nodiscard]] Owner self() const noexcept { return {caller_.domid, caller_.incarnation}; }
  [[nodiscard]] bool is_complete(const WorkingTree& work) const noexcept {
    return work.position() == log_.size();
  }
  [[nodiscard]] std::unique_ptr<WorkingTree> new_working_tree(const Head& base) const;
  /// Returns a copy of `operation` whose strings the branch owns, and counts its memory.
  Operation retain(const Operation& operation);
  void make_entry(BranchLogEntry::Kind kind, const LoggedOperation& logged);

  // Quotas. A returned Resource is the one that is exhausted.
  /// The charge for the branch with `work` as its working tree and `extra` more bytes.
  [[nodiscard]] std::size_t held_bytes(const WorkingTree& work,
                                       std::size_t extra = 0) const noexcept;
  [[nodiscard]] bool has_memory(const WorkingTree& work, std::size_t extra) const noexcept;
  void update_charge();
  /// Counts a node as accessed, provided that `reserved` bytes of memory remain.
  std::optional<Resource> touch(const WorkingTree& work, PathHash path, std::size_t reserved);
  /// Checks that a new request may be evaluated and logged.
  std::optional<Resource> admit(const Operation& operation, std::size_t ancestor_length);
  /// Counts the nodes that the staged changes create or remove as accessed.
  std::optional<Resource> touch_staged(const WorkingTree& work, std::size_t& steps_taken);
  /// Reports an exhausted resource and returns the error for the request.
  protocol::ErrorCode refuse(Resource resource);
  std::optional<protocol::ErrorCode> check_staged_request();
  [[nodiscard]] std::optional<protocol::ErrorCode> check_commit_quotas(
      const Head& head, std::span<const store::Change> changes) const;

  // Replay.
  /// Returns the first request whose reply may differ on `head`, or nullptr.
  const Operation* find_changed_input(const Head& head);
  /// Finds a reply that has changed without a change to the tree, because a domain was destroyed.
  [[nodiscard]] std::optional<Conflict> find_dead_domain_conflict() const;
  /// Applies the rest of the log to `work`, until `steps` run out. If a request has a different
  /// reply or exceeds a quota, returns that request, and `work` must be discarded.
  const Operation* replay(WorkingTree& work, std::size_t& steps);
  bool replay_request(WorkingTree& work, const LoggedOperation& logged, std::string& scratch,
                      std::size_t& steps_taken);
  /// Dooms the branch because `operation` cannot be replayed on `base`, and moves it to that base.
  void doom(const Head& base, const Operation& operation);
  void set_working_tree(std::unique_ptr<WorkingTree> work);

  TxId id_;
  Caller caller_;
  Limits* limits_;
  HashKey key_;
  std::int64_t started_us_;
  BranchStart start_;
  store::RetryLink retry_;
  Seq base_seq_;
  std::shared_ptr<const void> change_tracking_;  ///< see Head::track_changes()

  std::array<std::byte, 512> first_arena_block_;  ///< enough for a small transaction
  std::pmr::monotonic_buffer_resource arena_{first_arena_block_.data(), first_arena_block_.size()};
  std::vector<LoggedOperation> log_;
  StepResults results_;
  std::size_t write_count_ = 0;
  std::optional<BranchLogEntry> entry_;

  std::unique_ptr<WorkingTree> work_;     ///< set until release_trees()
  std::unique_ptr<WorkingTree> rebased_;  ///< its replacement, while a rebase is in progress
  Seq validated_seq_ = 0;  ///< the latest head for which reads_unchanged_in() returned true

  std::size_t request_bytes_ = 0;  ///< the size of `log_` and its strings
  std::size_t charged_bytes_ = kInitialBytes;
  /// The hashes of the accessed paths. Paths whose hashes collide count as one. The set is ordered
  /// because guests choose the paths and could flood a hash table with collisions.
  std::set<std::uint64_t> touched_;
  bool poisoned_ = false;

  std::optional<Conflict> conflict_;
  /// Changes that outlive their working tree, for the record of a conflict or a commit.
  struct Outcome {
    Seq base_seq = 0;
    std::vector<store::Change> changes;
  };
  std::optional<Outcome> outcome_;
};

}  // namespace vxs::transactions
