// Does a request's answer still hold on another version of the tree?
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "store/tree.hh"
#include "transactions/branch.hh"
#include "transactions/head.hh"
#include "transactions/node_usage.hh"
#include "transactions/operation.hh"

namespace vxs::transactions {

/// True if everything that can decide `operation`'s answer is equal in both versions: the quick way
/// to know, O(components). False says nothing: a replay decides. `base` and `head` are of one
/// family.
[[nodiscard]] bool facts_equal(const store::Tree& base, const store::Tree& head,
                               const Operation& operation);

/// Which commit since `base` made `operation`'s answer another one on the head.
[[nodiscard]] Conflict blame(const store::Tree& base, Seq base_seq, const Head& head,
                             const Operation& operation);

/// How much there is to do for an operation, in steps of some microsecond: what guests can ask for
/// in one transaction takes 20 ms, and is done in portions.
[[nodiscard]] constexpr std::size_t steps_of(const Operation& operation,
                                             std::size_t answer = 0) noexcept {
  return 1 + operation.path.size() / 32 + answer / 256;
}

/// Replays a log on another version of the tree. The replay can be done in portions, and the log
/// may grow meanwhile.
class Replay {
 public:
  /// Replays on both versions side by side and compares the answers: whole replies, DIRECTORY_PART
  /// without its generation.
  Replay(store::Tree base, Seq base_seq, store::Tree head, Seq head_seq)
      : told_(Side(std::move(base), base_seq)), now_(std::move(head), head_seq) {}
  /// Applies the log to `head` whatever it answers: the view of a doomed branch.
  Replay(store::Tree head, Seq head_seq) : now_(std::move(head), head_seq) {}

  /// Before go_on(): Outcome::made is wanted.
  void count_nodes() noexcept { now_.counts_ = true; }

  /// Goes on through `log`, which begins with what was replayed before, until
  /// no `steps` are left. True: all of it was replayed, or one operation has another answer.
  [[nodiscard]] bool go_on(store::PermTable& table, const Caller& caller,
                           std::span<const LoggedOperation> log, std::size_t& steps);
  /// Operations replayed so far.
  [[nodiscard]] std::size_t position() const noexcept { return position_; }
  /// Whether the operation at position() has another answer. Nothing goes on then.
  [[nodiscard]] bool differs() const noexcept { return differs_; }

  /// The other version with what the log changes there.
  struct Outcome {
    store::Tree work;
    std::vector<store::Change> changes{};
    LastValues last_values{};
    NodeUsage made{};  ///< after count_nodes(): who owns what the log makes
    Seq generation_steps = 0;
  };
  /// Ends this object, after go_on() has returned true. REQUIRES: !differs().
  [[nodiscard]] Outcome finish() noexcept;

 private:
  /// One version, to which the log is applied.
  class Side {
   public:
    Side(store::Tree tree, Seq seq) : outcome_{.work = std::move(tree)}, seq_(seq) {}
    /// The answer's data is valid until apply().
    [[nodiscard]] Answer evaluate_on(store::PermTable& table, const Caller& caller,
                                     const Operation& operation);
    /// Applies the changes of the current request, unless a limit `refused` them.
    void apply(bool refused);
    Outcome outcome_;
    bool counts_ = false;

   private:
    Seq seq_;
    std::size_t first_new_ = 0;
    std::string scratch_;
  };

  std::optional<Side> told_;  ///< the version on which the answers were given
  Side now_;
  std::size_t position_ = 0;
  bool differs_ = false;
};

}  // namespace vxs::transactions
