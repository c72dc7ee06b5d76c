// Compares transactions with the oracle on random histories. Checks that every committed history
// equals its serial execution in commit order, and that a transaction never conflicts if its replay
// produces the same replies, except for a duplicate domain name. VXS_SIZE sets the number of random
// steps; the default is a short run for CI.
#include <gtest/gtest.h>
#include <rapidcheck.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <optional>
#include <set>

#include "tests/support/long_run.hh"
#include "tests/support/transactions/oracle.hh"
#include "tests/support/transactions/steps.hh"
#include "transactions/branch.hh"
#include "transactions/branch_set.hh"
#include "transactions/head.hh"

namespace vxs::transactions::test {
namespace {

using protocol::PermEntry;

constexpr std::size_t kSlots = 5;
constexpr int kMeanSteps = 250;

constexpr std::array kNamePaths{"/local/domain/1/name", "/local/domain/2/name"};

/// Directs most requests at the domains' names, and the others at their directories.
OracleRequest make_name_request(const Step& step) {
  OracleRequest request = make_request(step);
  request.path = kNamePaths[step[3] % kNamePaths.size()];
  if (step[4] % 4 == 0) request.path.resize(request.path.rfind('/'));
  if (step[4] % 4 == 1) request.kind = OperationKind::kWrite;
  return request;
}

/// The state of one open transaction in both the real implementation and the oracle.
struct Slot {
  std::unique_ptr<Branch> branch;
  Caller caller;
  OracleTree view;  ///< the base with `log` applied
  std::vector<OracleRequest> log;
  std::vector<OracleReply> replies;
  Seq start_seq = 0;
  Seq base_seq = 0;
  bool wrote = false;
  bool doomed = false;
  std::optional<std::pair<OracleTree, Seq>> target{};  ///< the target of a rebase in progress
  std::set<std::pair<std::string, std::string>> taken_names{};  ///< the writes that would conflict
};

class Harness {
 public:
  explicit Harness(decltype(&make_request) requests)
      : make_request_(requests),
        head_(stats_, table_, initial_tree(), 0),
        oracle_(kRoot, kRoot, kRoot) {}
  ~Harness() {
    for (auto& slot : slots_) slot.reset();
  }

  void run(const Step& step) {
    auto& slot = slots_[step[0] % kSlots];
    switch (step[1] % 16) {
      case 0:
      case 1:
      case 2:
        return start_or_end(slot, step);
      case 3:
        return rebase(slot, step[2] % 8);
      case 4:
      case 5:
      case 6:
        return run_outside(step);
      default:
        if (slot) return run_inside(*slot, step);
        return run_outside(step);
    }
  }

  void check_head() const { RC_ASSERT(same_content(head_.tree(), oracle_)); }

 private:
  inline static const std::vector<PermEntry> kRoot{{.domid = 0, .access = protocol::Access::kRead}};

  store::Tree initial_tree() {
    const auto perms = table_.intern(kRoot);
    return {stats_, perms, perms, perms};
  }

  void commit(std::span<const store::Change> changes, const Caller& caller) {
    RC_ASSERT(head_.commit(changes, ++seq_, caller.domid, 0, !caller.privileged));
    for (std::size_t i = 0; i < kNamePaths.size(); ++i) {
      const auto node = oracle_.nodes().find(kNamePaths[i]);
      const std::string name = node == oracle_.nodes().end() ? "" : node->second.value;
      if (std::exchange(names_[i], name) == name || name.empty() || !caller.privileged) continue;
      for (auto& slot : slots_) {
        if (slot && slot->caller.privileged) slot->taken_names.emplace(kNamePaths[1 - i], name);
      }
    }
  }

  static bool writes_taken_name(const Slot& slot) {
    return std::ranges::any_of(slot.log, [&](const OracleRequest& request) {
      return request.kind == OperationKind::kWrite &&
             slot.taken_names.contains({request.path, request.value});
    });
  }

  void run_outside(const Step& step) {
    const Caller& caller = callers()[step[7] % callers().size()];
    const OracleRequest request = make_request_(step);
    std::vector<store::Change> changes;
    std::string scratch;
    const Operation operation = make_operation(request, table_);
    const auto actual = to_oracle_reply(
        request.kind, evaluate(head_.tree(), table_, caller, operation, changes, scratch));
    bool wrote = false;
    RC_ASSERT(actual == oracle_.run(caller, request, wrote));
    RC_ASSERT(wrote == !changes.empty());
    if (wrote) commit(changes, caller);
  }

  void start_or_end(std::optional<Slot>& slot, const Step& step) {
    if (slot) return end(slot);
    const Caller& caller = callers()[step[7] % callers().size()];
    slot.emplace(Slot{.branch = std::make_unique<Branch>(1, head_, caller),
                      .caller = caller,
                      .view = oracle_,
                      .log = {},
                      .replies = {},
                      .start_seq = seq_,
                      .base_seq = seq_});
  }

  void run_inside(Slot& slot, const Step& step) {
    const OracleRequest request = make_request_(step);
    std::string scratch;
    const Operation operation = make_operation(request, table_);
    const auto actual = to_oracle_reply(request.kind, slot.branch->execute(operation, scratch));
    bool wrote = false;
    const auto expected = slot.view.run(slot.caller, request, wrote);
    RC_ASSERT(actual == expected);
    slot.wrote = slot.wrote || wrote;
    slot.log.push_back(request);
    slot.replies.push_back(expected);
  }

  /// Replays the slot's log on a copy of a tree. Returns the resulting tree and whether all replies
  /// were unchanged. A request with a different reply has no effect.
  static std::pair<OracleTree, bool> replay_log(const Slot& slot, OracleTree view, bool& wrote) {
    bool same = true;
    for (std::size_t i = 0; i < slot.log.size(); ++i) {
      const bool had_failed = !slot.replies[i].starts_with('=');
      const OracleReply reply = had_failed ? OracleTree(view).run(slot.caller, slot.log[i], wrote)
                                           : view.run(slot.caller, slot.log[i], wrote);
      same = same && reply == slot.replies[i];
    }
    return {std::move(view), same};
  }

  /// Performs one batch of a rebase. `steps` is the work budget, or 0 for unlimited. Between
  /// batches, the branch remains in use and other clients commit.
  void rebase(std::optional<Slot>& slot, std::size_t steps) {
    if (!slot || (!slot->target && slot->base_seq == seq_)) return;
    if (!slot->target) slot->target.emplace(oracle_, seq_);
    slot->branch->rebase(head_, steps == 0 ? ~std::size_t{0} : steps);
    if (slot->branch->is_rebasing()) return;
    bool wrote = false;
    auto [view, same] = replay_log(*slot, slot->target->first, wrote);
    slot->doomed = slot->doomed || !same;
    RC_ASSERT(slot->branch->doomed() == slot->doomed);
    slot->view = std::move(view);
    slot->wrote = wrote;
    slot->base_seq = slot->target->second;
    slot->target.reset();
  }

  void end(std::optional<Slot>& slot) {
    const Decision decision = slot->branch->decide(head_);
    if (slot->doomed) {
      RC_ASSERT(decision.kind == Decision::Kind::kConflict);
    } else if (!slot->wrote) {
      RC_ASSERT(decision.kind == Decision::Kind::kNoChanges);
    } else {
      bool wrote = false;
      auto [after, same] = replay_log(*slot, oracle_, wrote);
      if (!same) {
        RC_ASSERT(decision.kind == Decision::Kind::kConflict);
        RC_ASSERT(!decision.conflict->path.empty());
        RC_ASSERT(decision.conflict->blocking_seq > decision.base_seq);
      } else if (writes_taken_name(*slot)) {
        RC_ASSERT(decision.kind == Decision::Kind::kConflict);
        RC_ASSERT(decision.conflict->is_duplicate_name);
        RC_ASSERT(decision.conflict->blocking_seq > slot->start_seq);
      } else {
        RC_ASSERT(decision.kind ==
                  (wrote ? Decision::Kind::kCommit : Decision::Kind::kAlreadyApplied));
        oracle_ = std::move(after);
        if (wrote) {
          const bool start_is_head = slot->start_seq == seq_;
          RC_ASSERT((decision.commit == store::CommitKind::kTransaction) == start_is_head);
          slot->branch->release_trees();
          commit(decision.changes, slot->caller);
        }
      }
    }
    slot.reset();
    check_head();
  }

  decltype(&make_request) make_request_;
  store::TreeStats stats_;
  store::PermTable table_;
  Head head_;
  OracleTree oracle_;
  Seq seq_ = 0;
  std::array<std::string, kNamePaths.size()> names_;  ///< as of the last commit
  std::array<std::optional<Slot>, kSlots> slots_;
};

#if defined(VXS_ASAN) || defined(VXS_TSAN)
constexpr std::size_t kSteps = 100'000;
#else
constexpr std::size_t kSteps = 1'000'000;
#endif

std::size_t step_count() { return support::run_size(support::quick_or_full(kSteps / 10, kSteps)); }

void compare_with_oracle(std::size_t steps, decltype(&make_request) requests) {
  const auto cases = static_cast<int>(steps / kMeanSteps);
  std::size_t steps_run = 0;
  const std::string report = check_histories(cases, 4 * kMeanSteps, [&](const auto& history) {
    Harness harness(requests);
    for (const Step& step : history) harness.run(step);
    harness.check_head();
    steps_run += history.size();
  });
  EXPECT_EQ(report, "");
  std::printf("%d cases, %zu steps\n", cases, steps_run);
  EXPECT_GE(steps_run, steps / 4);
}

TEST(Oracle, Transactions_CommitsIfAndOnlyIfReplayGivesSameReplies) {
  compare_with_oracle(step_count(), make_request);
}

TEST(Oracle, Transactions_DuplicateDomainNameIsTheOnlyException) {
  compare_with_oracle(step_count() / 8, make_name_request);
}

}  // namespace
}  // namespace vxs::transactions::test
