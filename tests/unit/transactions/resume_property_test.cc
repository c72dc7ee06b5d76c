// Checks on random histories that a branch which is repeatedly resumed from its log gives the same
// replies and outcome as a branch in a process that never restarts. VXS_SIZE sets the
// number of random steps; the default is a short run for CI.
#include <gtest/gtest.h>

#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "tests/support/long_run.hh"
#include "tests/support/transactions/fake_limits.hh"
#include "tests/support/transactions/resume_helpers.hh"
#include "tests/support/transactions/steps.hh"
#include "transactions/branch.hh"
#include "transactions/branch_log.hh"
#include "transactions/head.hh"

namespace vxs::transactions::test {
namespace {

using protocol::PermEntry;

constexpr int kMeanSteps = 80;

/// Runs one transaction on two branches. The original branch is never interrupted, and the resumed
/// branch is rebuilt from the log at each simulated restart.
class BranchPair {
 public:
  explicit BranchPair(const Step& seed) : head_(stats_, table_, initial_tree(), 0) {
    caller_ = callers()[seed[0] % callers().size()];
    if (!caller_.privileged) {
      for (FakeLimits* limits : {&original_limits_, &resumed_limits_}) {
        limits->owned_nodes = seed[1] % 3;
        limits->max_nodes = seed[2] % 2 == 0 ? 0 : 2 + seed[2] % 5;
        limits->max_node_size = seed[3] % 2 == 0 ? 0 : 20 + seed[3] % 40;
      }
    }
    original_ = std::make_unique<Branch>(kTxId, head_, caller_,
                                         BranchOptions{limits(original_limits_), kHashKey});
    log_ = start_entry({.wall_us = 1, .seq = head_.seq()});
  }
  ~BranchPair() {
    original_.reset();
    resumed_.reset();
  }

  void run(const Step& step) {
    switch (step[1] % 16) {
      case 0:
      case 1:
      case 2:
      case 3:
        return run_outside(step);
      case 4:
        return restart();
      case 5:
        return rebase(step);
      default:
        return run_inside(step);
    }
  }

  void finish() {
    restart();
    const Decision a = original_->decide(head_);
    const Decision b = resumed_->decide(head_);
    if (same_doomed_state()) {
      RC_ASSERT(a.kind == b.kind);
      if (a.kind == Decision::Kind::kCommit) RC_ASSERT(a.commit == b.commit);
      if (a.kind == Decision::Kind::kRefused) RC_ASSERT(a.error == b.error);
      if (a.kind == Decision::Kind::kConflict && !doomed_before_restart_) {
        RC_ASSERT(a.conflict->path == b.conflict->path);
        RC_ASSERT(a.conflict->request == b.conflict->request);
      }
    }
    if (b.kind == Decision::Kind::kConflict) return;
    RC_ASSERT(a.base_seq == b.base_seq || !same_doomed_state());
    if (a.kind != Decision::Kind::kCommit || b.kind != Decision::Kind::kCommit) return;
    RC_ASSERT(a.changes.size() == b.changes.size());
    for (std::size_t i = 0; i < a.changes.size(); ++i) {
      RC_ASSERT(a.changes[i].path == b.changes[i].path);
      RC_ASSERT(a.changes[i].kind == b.changes[i].kind);
      RC_ASSERT(a.changes[i].value == b.changes[i].value);
      RC_ASSERT(a.changes[i].perms == b.changes[i].perms);
    }
    ++committed_count;
  }

  inline static std::size_t committed_count = 0, conflict_count = 0, denied_count = 0,
                            no_longer_doomed_count = 0;

 private:
  store::Tree initial_tree() {
    const auto perms =
        table_.intern(std::vector<PermEntry>{{.domid = 0, .access = protocol::Access::kBoth}});
    return {stats_, perms, perms, perms};
  }
  FakeLimits* limits(FakeLimits& limits) { return caller_.privileged ? nullptr : &limits; }
  /// Returns true if both or neither of the branches are doomed. They can differ if a change doomed
  /// the original branch and was reverted before the restart.
  bool same_doomed_state() const { return original_->doomed() == resumed_->doomed(); }

  void run_outside(const Step& step) {
    const OracleRequest request = make_request(step);
    std::vector<store::Change> changes;
    const Operation operation = make_operation(request, table_);
    const Caller& author = callers()[step[7] % callers().size()];
    (void)evaluate(head_.tree(), table_, author, operation, changes, scratch_);
    if (!changes.empty()) RC_ASSERT(head_.commit(changes, ++seq_, author.domid));
  }

  void run_inside(const Step& step) {
    const OracleRequest request = make_request(step);
    const Operation operation = make_operation(request, table_);
    const std::string expected_reply = format_reply(original_->execute(operation, scratch_));
    const auto* entry = original_->last_entry();
    RC_ASSERT(entry != nullptr);
    const std::string bytes = encoded(*entry);
    if (entry->kind == BranchLogEntry::Kind::kRefused) ++denied_count;
    log_ += bytes;
    if (!resumed_) return;
    RC_ASSERT(format_reply(resumed_->execute(operation, scratch_)) == expected_reply);
    RC_ASSERT(resumed_->last_entry() != nullptr);
    // The charge is a high-water mark, which depends on the bases that a branch has had.
    BranchLogEntry resumed_entry = *resumed_->last_entry();
    resumed_entry.charged_bytes = entry->charged_bytes;
    if (!same_doomed_state()) resumed_entry.doomed = entry->doomed;
    RC_ASSERT(encoded(resumed_entry) == bytes);
  }

  void rebase(const Step& step) {
    // Rebase both branches, or only the original if there has been no restart yet.
    if (resumed_ == nullptr && step[2] % 2 == 0) return;
    original_->rebase(head_);
    if (resumed_) resumed_->rebase(head_);
    doomed_before_restart_ = doomed_before_restart_ || original_->doomed();
  }

  void restart() {
    const bool was_doomed = original_->doomed();
    doomed_before_restart_ = doomed_before_restart_ || was_doomed;
    original_->rebase(head_);
    const std::string log = log_;  // the new process has its own copy of the log
    resumed_ = restore(log, head_, caller_, {limits(resumed_limits_), kHashKey});
    original_->catch_up();
    RC_ASSERT(resumed_->base_seq() == head_.seq());
    if (resumed_->doomed()) RC_ASSERT(original_->doomed());
    if (original_->doomed() && !was_doomed) {
      RC_ASSERT(resumed_->doomed());
      ++conflict_count;
    }
    if (original_->doomed() && !resumed_->doomed()) ++no_longer_doomed_count;
    RC_ASSERT(resumed_->has_changes() == original_->has_changes());
    RC_ASSERT(resumed_->poisoned() == original_->poisoned());
  }

  store::TreeStats stats_;
  store::PermTable table_;
  Head head_;
  Seq seq_ = 0;
  Caller caller_;
  FakeLimits original_limits_, resumed_limits_;
  std::unique_ptr<Branch> original_;
  std::unique_ptr<Branch> resumed_;
  /// True if the original branch was doomed before a restart. The two branches may then report
  /// different causes for the conflict.
  bool doomed_before_restart_ = false;
  std::string log_;
  std::string scratch_;
};

TEST(ResumeProperty, ResumedBranchBehavesLikeRebasedBranch) {
  const auto steps = support::run_size<std::size_t>(40'000);
  const auto cases = static_cast<int>(steps / kMeanSteps);
  const std::string report = check_histories(cases, 4 * kMeanSteps, [](const auto& history) {
    if (history.empty()) return;
    BranchPair pair(history.front());
    for (const Step& step : history) pair.run(step);
    pair.finish();
  });
  EXPECT_EQ(report, "");
  std::printf(
      "%d cases: %zu committed, %zu doomed by a restart, %zu denied by a quota, %zu no longer "
      "doomed\n",
      cases, BranchPair::committed_count, BranchPair::conflict_count, BranchPair::denied_count,
      BranchPair::no_longer_doomed_count);
  EXPECT_GT(BranchPair::committed_count, 0U);
  EXPECT_GT(BranchPair::conflict_count, 0U);
  EXPECT_GT(BranchPair::denied_count, 0U);
}

}  // namespace
}  // namespace vxs::transactions::test
