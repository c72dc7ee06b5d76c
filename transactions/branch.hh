// A Xenstore transaction, implemented as a branch of the tree (docs/explanation/architecture.md,
// "Transactions").
//
// A branch starts from a snapshot of the head, called its base, and modifies a private version of
// the tree. It commits on top of the current head, and conflicts if and only if replaying its
// requests there would change a reply. A transaction that changed nothing always succeeds.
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
#include "transactions/head.hh"
#include "transactions/limits.hh"
#include "transactions/node_usage.hh"
#include "transactions/operation.hh"
#include "transactions/path_hash.hh"
#include "transactions/replay.hh"
#include "transactions/reply_hash.hh"
#include "transactions/write_deduplicator.hh"

namespace vxs::transactions {

/// The outcome of TRANSACTION_END, as computed by Branch::decide().
struct Decision {
  enum class Kind : std::uint8_t {
    kNoChanges,       ///< success without a journal record: the transaction changed nothing
    kAlreadyApplied,  ///< success without a journal record: other commits made the same changes
    kCommit,          ///< apply `changes` to the head
    kConflict,        ///< fail with EAGAIN
    kRefused,         ///< fail with `error`: a quota is exceeded
  } kind = Kind::kNoChanges;
  /// For kCommit, either kTransaction or kMerge.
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

class Branch {
 public:
  /// Starts a branch for `caller` from the current version of `head`.
  Branch(TxId id, const Head& head, const Caller& caller, std::int64_t started_us = 0);
  /// Restores a branch from a previous daemon process by replaying its log (see enable_log()) on
  /// `head`. `entries` come from OpenTransaction, `caller` must be the original caller, and
  /// `limits` holds the caller's quotas, if any. Logging stays enabled with the same key.
  ///
  /// If every operation produces the logged reply, `head` becomes the base, even if the branch was
  /// doomed in the previous process. Otherwise the branch is doomed, as in rebase(). `head` must
  /// not be older than the newest head that the branch has seen.
  [[nodiscard]] static std::unique_ptr<Branch> resume(const Head& head, const Caller& caller,
                                                      TxId id,
                                                      std::span<const BranchLogEntry> entries,
                                                      const HashKey& key, Limits* limits = nullptr);
  ~Branch();
  Branch(const Branch&) = delete;
  Branch& operator=(const Branch&) = delete;

  [[nodiscard]] TxId id() const noexcept { return id_; }
  /// The start time of the transaction, as passed to the constructor.
  [[nodiscard]] std::int64_t started_us() const noexcept { return started_us_; }
  /// The version of the tree that the branch is based on. rebase() advances it.
  [[nodiscard]] Seq base_seq() const noexcept { return base_seq_; }
  /// True if a conflict was detected, so that TRANSACTION_END will fail with EAGAIN.
  [[nodiscard]] bool doomed() const noexcept { return doomed_.has_value(); }
  [[nodiscard]] bool has_changes() const noexcept { return !changes_.empty(); }
  /// True if the transaction-nodes quota was exceeded, so that TRANSACTION_END will fail (E10).
  [[nodiscard]] bool poisoned() const noexcept { return poisoned_; }
  /// The number of distinct nodes accessed. Only counted for callers with quotas (E10).
  [[nodiscard]] std::size_t touched_nodes() const noexcept { return touched_.size(); }
  /// The memory charged to the owner for the log, its strings and the changes (G6). It is never
  /// less than the memory that the created nodes will use after the commit.
  [[nodiscard]] std::size_t log_bytes() const noexcept { return log_bytes_; }
  [[nodiscard]] std::span<const LoggedOperation> log() const noexcept { return log_; }

  /// Evaluates a request on the branch and logs it. The reply's data is valid until the next call.
  /// If `limits` is set, the request can also fail with kNospc (node-size, nodes or
  /// transaction-nodes quota) or kNomem (the owner's memory quota). Exceeding transaction-nodes
  /// also makes TRANSACTION_END fail; see poisoned().
  [[nodiscard]] OperationReply execute(store::PermTable& table, const Operation& operation,
                                       std::string& scratch, Limits* limits = nullptr);

  /// Makes execute() produce entries for last_entry(). `key` is used to hash replies.
  void enable_log(const HashKey& key) noexcept { key_ = key; }
  /// Returns the persistent log entry for the last execute() call, or nullptr if the call needs no
  /// entry or enable_log() was not called. Valid until the next execute().
  [[nodiscard]] const BranchLogEntry* last_entry() const noexcept {
    return entry_ ? &*entry_ : nullptr;
  }

  /// Computes the outcome of a TRANSACTION_END that requests a commit ("T"). Returns kConflict only
  /// for a real conflict. A quota violation returns kRefused, because a client would retry
  /// indefinitely after EAGAIN. After kCommit, call release_trees() before committing, so that the
  /// head can be modified in place.
  [[nodiscard]] Decision decide(const Head& head, Limits* limits = nullptr);

  /// Returns true if everything that the branch has read is unchanged in `head`, in which case
  /// decide() needs no replay. A positive result is cached for this version of the head.
  [[nodiscard]] bool reads_unchanged_in(const Head& head);

  /// Releases the base and the working tree. Afterwards, the branch may only be destroyed.
  /// Decision::changes remains valid.
  void release_trees() noexcept;

  /// Advances the base to `head`, so that the old version of the tree can be freed. If a request's
  /// reply would differ there, the branch is doomed: TRANSACTION_END will return EAGAIN, and until
  /// then the client sees the head with its own changes applied.
  ///
  /// `steps` bounds the work (see step_cost()). If the budget runs out, is_rebasing() becomes true
  /// and the next call continues towards the head that was passed to the first call. The branch
  /// remains usable in the meantime. Returns the number of unused steps.
  std::size_t rebase(const Head& head, std::size_t steps = ~std::size_t{0});
  [[nodiscard]] bool is_rebasing() const noexcept { return rebase_state_ != nullptr; }

 private:
  struct RebaseState;
  std::string_view copy_to_arena(std::string_view bytes);
  /// Reserves `count` consecutive generation numbers and returns the first.
  Seq reserve_generations(std::size_t count) noexcept {
    const Seq first = base_seq_ + generations_used_ + 1;
    generations_used_ += count;
    return first;
  }
  void doom(Conflict conflict);
  void drop_reads();
  /// The domain instance that started the transaction.
  [[nodiscard]] Owner self() const noexcept { return {caller_.domid, caller_.incarnation}; }
  LoggedOperation make_logged_operation(const Operation& operation, std::size_t ancestor_length);
  void replay_entries(store::PermTable& table, std::span<const BranchLogEntry> entries,
                      const Limits* limits);
  bool touch_on_resume(PathHash path, const Limits& limits);
  /// Counts `path` as accessed. If that exceeds the transaction-nodes quota, poisons the branch and
  /// returns false.
  bool touch(PathHash path, Limits& limits);
  std::optional<protocol::ErrorCode> check_request_quotas(
      Limits& limits, std::span<const store::Change> new_changes, std::size_t& cost);
  std::optional<protocol::ErrorCode> check_commit_quotas(const Head& head, Limits& limits,
                                                         bool is_merge) const;

  TxId id_;
  std::int64_t started_us_;
  Caller caller_;
  Seq base_seq_;
  /// The number of generations that reserve_generations() has returned. They need not match the
  /// generations assigned at commit, because a node's generation only has to change on every write
  /// (B6).
  Seq generations_used_ = 0;
  /// The base snapshot and the working tree. Both are set until release_trees().
  std::optional<store::Tree> base_;
  std::optional<store::Tree> work_;
  std::shared_ptr<const RecentChanges> change_tracking_;  ///< see Head::track_changes()
  std::array<std::byte, 512> first_arena_block_;          ///< enough for a small transaction
  std::pmr::monotonic_buffer_resource arena_{first_arena_block_.data(), first_arena_block_.size()};
  std::vector<LoggedOperation> log_;
  std::vector<store::Change> changes_;
  std::size_t log_bytes_ = 0;
  /// Tracked only for callers with quotas: the hashes of the accessed paths, and the change in
  /// usage per owner. Paths whose hashes collide count as one. The set is ordered because guests
  /// choose the paths and could flood a hash table with collisions.
  std::set<std::uint64_t> touched_;
  NodeUsage usage_delta_;
  WriteDeduplicator deduplicator_;
  bool has_quotas_ = false;
  bool poisoned_ = false;
  std::optional<HashKey> key_;
  std::optional<BranchLogEntry> entry_;
  std::optional<Conflict> doomed_;
  /// The changes and the base at the time the branch was doomed, used to record the conflict.
  std::vector<store::Change> doomed_changes_;
  Seq doomed_base_seq_ = 0;
  Seq validated_seq_ = 0;  ///< the latest head for which reads_unchanged_in() returned true
  std::unique_ptr<RebaseState> rebase_state_;  ///< set while a rebase() is in progress
};

}  // namespace vxs::transactions
