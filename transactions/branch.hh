// A transaction: a branch of the tree (docs/architecture.md, "Transactions").
//
// It starts from a snapshot of the head, the base, and changes a version of its own. At its end it
// commits on the newest head, and fails if and only if replaying its requests there would give one
// of them another answer. A transaction that wrote nothing always succeeds.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <memory_resource>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "protocol/error.hh"
#include "protocol/ids.hh"
#include "store/record.hh"
#include "store/tree.hh"
#include "transactions/answer_hash.hh"
#include "transactions/branch_log.hh"
#include "transactions/head.hh"
#include "transactions/limits.hh"
#include "transactions/node_usage.hh"
#include "transactions/operation.hh"
#include "transactions/path_hash.hh"

namespace vxs::transactions {

/// Why a transaction cannot commit: the request that would get another answer, its path, and the
/// commit that caused the difference.
struct Conflict {
  std::string path;
  OperationKind request = OperationKind::kRead;
  Seq blocking_seq = 0;                  ///< 0: unknown, because it is of an earlier process
  DomId blocking_domid = kDomIdInvalid;  ///< its author. Invalid: unknown, because it is too old
};

/// What the end of a transaction does.
struct Decision {
  enum class Kind : std::uint8_t {
    kNothing,       ///< success without a record: it wrote nothing
    kAlreadyThere,  ///< success without a record: the head has all that it wrote, by others
    kCommit,        ///< apply `changes` to the head
    kConflict,      ///< EAGAIN
    kRefused,       ///< a quota of the caller forbids it: `error`
  } kind = Kind::kNothing;
  store::CommitKind commit = store::CommitKind::kTransaction;  ///< kCommit: kTransaction or kMerge
  Seq base_seq = 0;
  /// kCommit: to apply to the head's tree. kConflict: what it would have changed in the base's
  /// tree. Valid until the branch is changed or destroyed.
  std::span<const store::Change> changes{};
  const Conflict* conflict = nullptr;  ///< kConflict
  /// kRefused: kNospc for too many nodes (B13). kNomem if the transaction touched too many nodes,
  /// or if another guest that would own its nodes has no memory for them.
  protocol::Error error = protocol::Error::kNospc;
};

/// An operation in the branch's log. The branch's arena owns its strings.
struct LoggedOperation {
  Operation operation;
  /// If the node did not exist: length of the path of its nearest existing ancestor.
  std::size_t ancestor_length = 0;
  /// A quota refused it, so it changed nothing and changes nothing when it is replayed. Replay
  /// compares the answer that it would have had without quotas, so that no quota causes a conflict.
  bool refused = false;
};

/// Keeps a value that a transaction writes again and again as one change: a guest that writes a
/// path of 900 names 600 times ends with one commit of it.
class LastValues {
 public:
  /// The changes from `first_new` on are those of one request.
  void add(std::vector<store::Change>& changes, std::size_t first_new);

 private:
  std::map<std::string_view, std::size_t> written_;  ///< which change has the path's value
};

class Branch {
 public:
  /// A branch of the head as it is now, for `caller`.
  Branch(TxId id, const Head& head, const Caller& caller, std::int64_t started_us = 0);
  /// Makes the branch of an earlier process again from its log (keep_log()), by replaying it on
  /// `head`. `entries` are those of OpenTransaction; `caller` is the same as then; `limits` are the
  /// caller's quotas, if it has any. The branch is logged again, with the same key.
  ///
  /// If every operation gets the logged answer, `head` becomes the base, even if the branch was
  /// doomed in the earlier process. Otherwise it is doomed, as by rebase(). `head` must not be
  /// older than the newest head that the branch has met.
  [[nodiscard]] static std::unique_ptr<Branch> resume(const Head& head, const Caller& caller,
                                                      TxId id,
                                                      std::span<const BranchLogEntry> entries,
                                                      const HashKey& key, Limits* limits = nullptr);
  ~Branch();
  Branch(const Branch&) = delete;
  Branch& operator=(const Branch&) = delete;

  [[nodiscard]] TxId id() const noexcept { return id_; }
  /// When the client began the transaction, as given to the constructor.
  [[nodiscard]] std::int64_t started_us() const noexcept { return started_us_; }
  /// The version of the tree that the branch is based on. rebase() moves it forward.
  [[nodiscard]] Seq base_seq() const noexcept { return base_seq_; }
  [[nodiscard]] bool doomed() const noexcept { return doomed_.has_value(); }
  [[nodiscard]] bool wrote() const noexcept { return !changes_.empty(); }
  /// More nodes were touched than the limit allows: END fails (E10).
  [[nodiscard]] bool poisoned() const noexcept { return poisoned_; }
  /// Distinct nodes looked at, counted for callers with limits only (E10).
  [[nodiscard]] std::size_t touched_nodes() const noexcept { return touched_.size(); }
  /// Bytes of the log, its strings and what it changed: what its owner is charged for (G6). Never
  /// less than the nodes it made will take.
  [[nodiscard]] std::size_t log_bytes() const noexcept { return log_bytes_; }
  [[nodiscard]] std::span<const LoggedOperation> log() const noexcept { return log_; }

  /// Evaluates a request on the branch and logs it. The answer's data is valid until the next call.
  /// `limits` may refuse it: kNospc for node-size, nodes and transaction-nodes (the last one makes
  /// END fail too: poisoned()); kNomem if the owner has no memory for the request.
  [[nodiscard]] Answer execute(store::PermTable& table, const Operation& operation,
                               std::string& scratch, Limits* limits = nullptr);

  /// Turns last_entry() on. `key` is for the hashes of answers.
  void keep_log(const HashKey& key) noexcept { key_ = key; }
  /// The entry of the last execute() for a log that outlives the process. nullptr if it needs no
  /// entry, or without keep_log(). Valid until the next call.
  [[nodiscard]] const BranchLogEntry* last_entry() const noexcept {
    return entry_ ? &*entry_ : nullptr;
  }

  /// Decides what END with "T" does. The result is kConflict if there is a conflict, and kRefused
  /// if only a quota forbids the commit, because a client would repeat an EAGAIN for ever. After
  /// kCommit call release_trees() before you commit, so that the head can be changed in place.
  [[nodiscard]] Decision decide(const Head& head, Limits* limits = nullptr);

  /// Whether all that the branch has read is the same on `head`. If so, decide() is quick. The
  /// result is kept for this version of the head.
  [[nodiscard]] bool holds_on(const Head& head);

  /// Drops the branch's two trees. Afterwards it can only be destroyed. Decision::changes stay
  /// valid.
  void release_trees() noexcept;

  /// Moves the base to `head`, so that the old version of the tree can be freed. If one of the
  /// branch's requests would get another answer there, the branch is doomed: END will give EAGAIN,
  /// and until then the client sees the head with its own changes.
  ///
  /// `steps` limits the work (steps_of()). If they do not suffice, is_moving() is true, and the
  /// next call continues, to the head of the first call. Meanwhile the branch can be used as
  /// before. Returns how many steps are left.
  std::size_t rebase(const Head& head, std::size_t steps = ~std::size_t{0});
  [[nodiscard]] bool is_moving() const noexcept { return move_ != nullptr; }

 private:
  struct Move;
  std::string_view keep(std::string_view bytes);
  /// Generations for `count` changes: the result, and the numbers that follow it.
  Seq take_generations(std::size_t count) noexcept {
    const Seq first = base_seq_ + generation_steps_ + 1;
    generation_steps_ += count;
    return first;
  }
  void doom(Conflict conflict);
  void forget_reads();
  [[nodiscard]] Owner self() const noexcept { return {caller_.domid, caller_.incarnation}; }
  LoggedOperation kept(const Operation& operation, std::size_t ancestor_length);
  void execute_again(store::PermTable& table, std::span<const BranchLogEntry> entries,
                     const Limits* limits);
  bool touch_again(PathHash path, const Limits& limits);
  bool touch(PathHash path, Limits& limits);
  std::optional<protocol::Error> refused_now(Limits& limits, std::span<const store::Change> made,
                                             std::size_t& cost);
  std::optional<protocol::Error> refused_at_end(const Head& head, Limits& limits,
                                                bool merges) const;

  TxId id_;
  std::int64_t started_us_;
  Caller caller_;
  Seq base_seq_;
  /// How many generations take_generations() gave. They need not be those of the commit: a node's
  /// generation only has to change with every write (B6).
  Seq generation_steps_ = 0;
  /// The base, and the branch's own version. Both have a value until release_trees().
  std::optional<store::Tree> base_;
  std::optional<store::Tree> work_;
  std::pmr::monotonic_buffer_resource arena_;
  std::vector<LoggedOperation> log_;
  std::vector<store::Change> changes_;
  std::size_t log_bytes_ = 0;
  /// For callers with quotas only: hashes of the paths that were looked at, and what the branch
  /// changed for each owner. Two paths with the same hash count as one. The set is ordered, because
  /// guests choose the paths and could make a hash table slow.
  std::set<std::uint64_t> touched_;
  NodeUsage made_;
  LastValues last_values_;
  bool limited_ = false;
  bool poisoned_ = false;
  std::optional<HashKey> key_;
  std::optional<BranchLogEntry> entry_;
  std::optional<Conflict> doomed_;
  /// The changes and the base that the branch had when it was doomed, for the record of the
  /// conflict.
  std::vector<store::Change> doomed_changes_;
  Seq doomed_base_seq_ = 0;
  Seq holds_at_ = 0;            ///< the newest head for which holds_on() was true
  std::unique_ptr<Move> move_;  ///< a rebase() that is not finished
};

}  // namespace vxs::transactions
