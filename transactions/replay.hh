// Detects transaction conflicts by checking whether logged requests produce the same replies on
// another version of the tree.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "protocol/ids.hh"
#include "store/tree/tree.hh"
#include "transactions/head.hh"
#include "transactions/node_usage.hh"
#include "transactions/operation.hh"
#include "transactions/write_deduplicator.hh"

namespace vxs::transactions {

/// Describes why a transaction cannot commit: the request whose reply would change, its path, and
/// the commit that caused the change.
struct Conflict {
  std::string path;
  OperationKind request = OperationKind::kRead;
  Seq blocking_seq = 0;                  ///< 0 if unknown (detected while resuming after a restart)
  DomId blocking_domid = kDomIdInvalid;  ///< author of that commit; kDomIdInvalid if unknown
};

/// A fast check, in O(path components), that avoids a replay. Returns true if all state that can
/// affect the reply to `operation` is equal in both versions. A false result is inconclusive and
/// requires a replay. `base` and `head` must be versions of the same store.
///
/// If both versions share an ancestor of the node, sets `*shared_subtree` to its path with a
/// trailing slash. The result is then also true for every other path with that prefix.
[[nodiscard]] bool inputs_unchanged(const store::Tree& base, const store::Tree& head,
                                    const Operation& operation,
                                    std::string_view* shared_subtree = nullptr);

/// Identifies the commit since `base` that changed the reply to `operation` on the head.
[[nodiscard]] Conflict blame(const store::Tree& base, Seq base_seq, const Head& head,
                             const Operation& operation);

/// Estimates the cost of replaying an operation, in steps of roughly a microsecond. Replaying the
/// largest transaction that a guest can build takes 20 ms, so the work is split into batches.
[[nodiscard]] constexpr std::size_t step_cost(const Operation& operation,
                                              std::size_t reply_size = 0) noexcept {
  return 1 + operation.path.size() / 32 + reply_size / 256;
}

/// Replays a log on another version of the tree. The replay can run in batches, and the log may
/// grow between them.
class Replay {
 public:
  /// Replays on both versions in lockstep and compares the replies. The comparison covers the whole
  /// reply, except for the generation in a DIRECTORY_PART reply.
  Replay(store::Tree base, Seq base_seq, store::Tree head, Seq head_seq)
      : base_side_(Side(std::move(base), base_seq)), head_side_(std::move(head), head_seq) {}
  /// Applies the log to `head` without comparing replies. This builds the view of a doomed branch.
  Replay(store::Tree head, Seq head_seq) : head_side_(std::move(head), head_seq) {}

  /// Enables the computation of Outcome::usage_delta. Call before advance().
  void enable_usage_tracking() noexcept { head_side_.tracks_usage_ = true; }

  /// Continues to replay `log`, deducting the work from `steps`. Entries that were already replayed
  /// must be unchanged. Returns true if the replay is complete or a reply differs, and false if
  /// `steps` ran out.
  [[nodiscard]] bool advance(store::PermTable& table, const Caller& caller,
                             std::span<const LoggedOperation> log, std::size_t& steps);
  /// The number of operations replayed so far.
  [[nodiscard]] std::size_t position() const noexcept { return position_; }
  /// True if the reply to the operation at position() differs. The replay stops at that operation.
  [[nodiscard]] bool differs() const noexcept { return differs_; }

  /// The result of applying the log to the new version.
  struct Outcome {
    store::Tree work;
    std::vector<store::Change> changes{};
    WriteDeduplicator deduplicator{};
    NodeUsage usage_delta{};  ///< usage change per owner; see enable_usage_tracking()
    Seq generations_used = 0;
  };
  /// Moves the outcome out; the object must not be used afterwards. REQUIRES: advance() returned
  /// true and !differs().
  [[nodiscard]] Outcome finish() noexcept;

 private:
  /// One version of the tree to which the log is applied.
  class Side {
   public:
    Side(store::Tree tree, Seq seq) : outcome_{.work = std::move(tree)}, seq_(seq) {}
    /// The reply's data is valid until apply().
    [[nodiscard]] OperationReply evaluate_on(store::PermTable& table, const Caller& caller,
                                             const Operation& operation);
    /// Applies the changes of the current request, or discards them if a quota `refused` it.
    void apply(bool refused);
    Outcome outcome_;
    bool tracks_usage_ = false;

   private:
    Seq seq_;
    std::size_t first_new_ = 0;
    std::string scratch_;
  };

  std::optional<Side> base_side_;  ///< the version that produced the client's replies
  Side head_side_;
  std::size_t position_ = 0;
  bool differs_ = false;
};

}  // namespace vxs::transactions
