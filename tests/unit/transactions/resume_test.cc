// Tests BranchLoader. A branch that is resumed from its log on a later head must behave as if
// it had stayed open and been rebased onto that head. resume_property_test.cc checks the same
// property on random histories.
//
// IDs such as B6 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/transactions/fake_limits.hh"
#include "tests/support/transactions/resume_helpers.hh"
#include "transactions/branch.hh"
#include "transactions/branch_log.hh"
#include "transactions/head.hh"
#include "transactions/overwrites.hh"

namespace vxs::transactions::test {
namespace {

using protocol::ErrorCode;
using protocol::PermEntry;

/// Provides a head, a branch and its log. After a simulated restart, the branch is rebuilt from the
/// log alone.
class ResumeTest : public testing::Test {
 protected:
  ResumeTest() { start_transaction(Caller{}); }

  void start_transaction(const Caller& caller, FakeLimits* limits = nullptr) {
    caller_ = caller;
    limits_ = limits;
    branch_ = std::make_unique<Branch>(kTxId, *head_, caller, BranchOptions{limits, kHashKey});
    log_ = start_entry();
  }
  OperationReply run_in(OperationKind kind, std::string_view path, std::string_view value = {},
                        std::uint64_t offset = 0) {
    const Operation operation{
        .kind = kind, .path = path, .value = value, .perms = {}, .offset = offset};
    const OperationReply reply = branch_->execute(operation, scratch_);
    if (const auto* entry = branch_->last_entry()) log_ += encoded(*entry);
    return reply;
  }
  void run_outside(OperationKind kind, std::string_view path, std::string_view value = {},
                   const Caller& caller = {}) {
    std::vector<store::Change> changes;
    std::string scratch;
    const Operation operation{.kind = kind, .path = path, .value = value, .perms = {}};
    ASSERT_TRUE(evaluate(head_->tree(), state_->table, caller, operation, changes, scratch).ok);
    if (!changes.empty()) {
      ASSERT_TRUE(head_->commit(changes, head_->seq() + 1, 0));
    }
  }
  /// Simulates a restart. The tree is rebuilt in new memory, as if it had been loaded from disk.
  void restart() {
    branch_.reset();
    auto next = std::make_unique<StoreState>();
    const auto copy = [&](std::string_view path, const store::Node& node) {
      EXPECT_TRUE(next->tree.load(path, node.value(), next->table.intern(node.perms()->entries()),
                                  node.generation()));
      return true;
    };
    head_->tree().walk(copy);
    const Seq seq = head_->seq();
    head_.reset();
    state_ = std::move(next);
    head_.emplace(state_->stats, state_->table, state_->tree, seq);
    branch_ = restore(log_, *head_, caller_, {limits_, kHashKey});
  }
  Decision end_transaction() {
    const Decision decision = branch_->decide(*head_);
    if (decision.kind == Decision::Kind::kCommit) {
      branch_->release_trees();
      EXPECT_TRUE(head_->commit(decision.changes, head_->seq() + 1, 0));
    }
    return decision;
  }
  std::string_view value(std::string_view path) {
    const store::Node* node = head_->tree().find(path);
    return node != nullptr ? node->value() : "missing";
  }

  struct StoreState {
    store::TreeStats stats;
    store::PermTable table;
    store::Tree tree{stats, dom0_perms(), dom0_perms(), dom0_perms()};
    store::PermRef dom0_perms() { return table.intern(std::vector<PermEntry>{{}}); }
  };
  std::unique_ptr<StoreState> state_ = std::make_unique<StoreState>();
  std::optional<Head> head_{std::in_place, state_->stats, state_->table, state_->tree, 0};
  Caller caller_;
  FakeLimits* limits_ = nullptr;
  std::unique_ptr<Branch> branch_;
  std::string log_;
  std::string scratch_;
};

constexpr auto kRead = OperationKind::kRead;
constexpr auto kWrite = OperationKind::kWrite;
constexpr auto kMkdir = OperationKind::kMkdir;
constexpr auto kRm = OperationKind::kRm;
constexpr auto kDirectory = OperationKind::kDirectory;
constexpr auto kDirectoryPart = OperationKind::kDirectoryPart;

TEST_F(ResumeTest, RestoresStartAndStepsButNotTheAuthorsOfEarlierChanges) {
  for (const char* path : {"/input", "/before", "/after"}) run_outside(kWrite, path, "old");
  start_transaction({});
  log_ = start_entry({.wall_us = 77, .seq = 3});
  run_in(kRead, "/input");
  run_in(kRm, "/no/such");
  run_in(kWrite, "/before", "mine");
  run_outside(kWrite, "/before", "theirs");
  restart();
  run_in(kWrite, "/after", "mine");
  run_outside(kWrite, "/after", "theirs");

  EXPECT_EQ(branch_->start().wall_us, 77);
  EXPECT_EQ(branch_->start().seq, 3U);
  EXPECT_EQ(branch_->write_count(), 2U);
  std::vector<store::TransactionStep> steps;
  branch_->list_steps(steps);
  ASSERT_EQ(steps.size(), 4U);
  EXPECT_EQ(steps[0].data, "old");
  EXPECT_EQ(steps[1].error, ErrorCode::kNoent);
  Overwrites overwrites;
  overwrites.find(*head_, *branch_, 1, branch_->decide(*head_).changes);
  ASSERT_EQ(overwrites.list().size(), 1U);
  EXPECT_EQ(overwrites.list()[0].path, "/after");
  EXPECT_TRUE(overwrites.is_incomplete());
}

TEST_F(ResumeTest, RestoresReadsAndWritesAndCommits) {
  run_outside(kWrite, "/a", "old");
  start_transaction({});
  EXPECT_EQ(format_reply(run_in(kRead, "/a")), "=old");
  EXPECT_TRUE(run_in(kWrite, "/a", "new").ok);
  EXPECT_TRUE(run_in(kWrite, "/b/c", "val1").ok);
  run_outside(kWrite, "/elsewhere", "x");
  restart();
  EXPECT_FALSE(branch_->doomed());
  EXPECT_EQ(branch_->base_seq(), head_->seq());
  EXPECT_EQ(branch_->id(), kTxId);
  EXPECT_EQ(format_reply(run_in(kRead, "/a")), "=new");
  EXPECT_TRUE(run_in(kWrite, "/b/d", "val2").ok);
  restart();
  EXPECT_EQ(end_transaction().kind, Decision::Kind::kCommit);
  EXPECT_EQ(value("/a"), "new");
  EXPECT_EQ(value("/b/c"), "val1");
  EXPECT_EQ(value("/b/d"), "val2");
}

TEST_F(ResumeTest, RestoresEmptyTransaction) {
  restart();
  EXPECT_FALSE(branch_->has_changes());
  EXPECT_TRUE(run_in(kWrite, "/a", "x").ok);
  EXPECT_EQ(end_transaction().kind, Decision::Kind::kCommit);
  EXPECT_EQ(value("/a"), "x");
}

TEST_F(ResumeTest, ChangedReplyDoomsBranchAndReportsFirstMismatch) {
  run_outside(kWrite, "/a", "1");
  run_outside(kWrite, "/b", "1");
  start_transaction({});
  (void)run_in(kRead, "/b");
  (void)run_in(kWrite, "/mine", "m");
  (void)run_in(kRead, "/a");
  (void)run_in(kDirectory, "/");
  run_outside(kWrite, "/a", "2");
  run_outside(kMkdir, "/new");
  restart();
  EXPECT_TRUE(branch_->doomed());
  // The branch now sees the head with its own writes applied.
  EXPECT_EQ(format_reply(run_in(kRead, "/a")), "=2");
  EXPECT_EQ(format_reply(run_in(kRead, "/mine")), "=m");
  EXPECT_TRUE(run_in(kWrite, "/mine/sub", "t").ok);
  const Decision decision = end_transaction();
  ASSERT_EQ(decision.kind, Decision::Kind::kConflict);
  EXPECT_EQ(decision.conflict->path, "/a");
  EXPECT_EQ(decision.conflict->request, kRead);
  EXPECT_EQ(decision.conflict->blocking_seq, 0U)
      << "the conflicting commit was made before the restart";
  EXPECT_EQ(decision.conflict->blocking_domid, kDomIdInvalid);
  // The changes that the history records for the failed transaction are relative to its base.
  EXPECT_EQ(decision.base_seq, head_->seq());
  ASSERT_EQ(decision.changes.size(), 2U);
  EXPECT_EQ(decision.changes.front().path, "/mine");
  EXPECT_EQ(value("/mine"), "missing");
}

TEST_F(ResumeTest, DoomedStateAndLaterWritesSurviveSecondRestart) {
  run_outside(kWrite, "/a", "1");
  start_transaction({});
  (void)run_in(kRead, "/a");
  run_outside(kWrite, "/a", "2");
  restart();
  EXPECT_TRUE(run_in(kWrite, "/late", "l").ok);
  EXPECT_EQ(format_reply(run_in(kRead, "/a")), "=2");
  restart();
  EXPECT_TRUE(branch_->doomed());
  EXPECT_EQ(format_reply(run_in(kRead, "/late")), "=l");
  run_outside(kWrite, "/a", "3");
  branch_->rebase(*head_);
  EXPECT_EQ(format_reply(run_in(kRead, "/a")), "=3");
  EXPECT_EQ(format_reply(run_in(kRead, "/late")), "=l");
  EXPECT_EQ(end_transaction().kind, Decision::Kind::kConflict);
}

TEST_F(ResumeTest, B6_LongerGenerationDoesNotChangeDirectoryPartReply) {
  // Create names that fill a DIRECTORY_PART reply exactly when the generation has one digit.
  const std::size_t capacity = kMaxReply - 2 - 1;
  std::string name(200, 'n');
  for (std::size_t remaining = capacity; remaining > 0;) {
    const std::size_t size = std::min<std::size_t>(remaining, 201);
    name[0] = static_cast<char>('a' + remaining % 26);
    name[1] = static_cast<char>('a' + remaining / 26 % 26);
    std::vector<store::Change> changes;
    const std::string path = "/" + name.substr(0, size - 1);
    const Operation mkdir{.kind = kMkdir, .path = path, .value = {}, .perms = {}};
    ASSERT_TRUE(evaluate(head_->tree(), state_->table, Caller{}, mkdir, changes, scratch_).ok);
    ASSERT_TRUE(head_->commit(changes, 8, 0));
    remaining -= size;
  }
  start_transaction({});
  const OperationReply part = run_in(kDirectoryPart, "/");
  ASSERT_TRUE(part.ok);
  EXPECT_EQ(part.generation_length, 2U);
  EXPECT_EQ(part.data.size(), kMaxReply);
  // Create and remove another child. The names are unchanged, but the generation now has four
  // digits.
  for (Seq seq : {Seq{1000}, Seq{1001}}) {
    std::vector<store::Change> changes;
    const Operation change{
        .kind = seq == 1000 ? kMkdir : kRm, .path = "/x", .value = {}, .perms = {}};
    ASSERT_TRUE(evaluate(head_->tree(), state_->table, Caller{}, change, changes, scratch_).ok);
    ASSERT_TRUE(head_->commit(changes, seq, 0));
  }
  restart();
  EXPECT_FALSE(branch_->doomed());
}

TEST_F(ResumeTest, DifferentHashKeyDoomsBranch) {
  (void)run_in(kRead, "/");
  EXPECT_TRUE(restore(log_, *head_, caller_, {})->doomed());
}

TEST_F(ResumeTest, DoomedBranchNeverCommitsEvenIfEveryReplyMatchesAgain) {
  (void)run_in(kRead, "/a");
  run_outside(kWrite, "/a", "1");
  branch_->rebase(*head_);
  EXPECT_TRUE(run_in(kWrite, "/b", "1").ok);
  run_outside(kRm, "/a");
  restart();
  EXPECT_EQ(end_transaction().kind, Decision::Kind::kConflict);
}

TEST_F(ResumeTest, ChangesAfterTheRestartCauseNoConflictHoweverLateTheReplay) {
  run_outside(kWrite, "/a", "1");
  start_transaction({});
  (void)run_in(kRead, "/a");
  BranchLoader loader(*head_, caller_, {.key = kHashKey});
  run_outside(kWrite, "/a", "2");
  ASSERT_TRUE(loader.advance(log_, kUnlimitedSteps).value());
  branch_ = std::move(loader.take().at(kTxId));
  EXPECT_EQ(format_reply(run_in(kRead, "/a")), "=1");
  EXPECT_EQ(end_transaction().kind, Decision::Kind::kNoChanges);
}

// --- Guests with quotas ---

class ResumeLimitsTest : public ResumeTest {
 protected:
  ResumeLimitsTest() {
    run_outside(kMkdir, "/g");
    std::vector<store::Change> changes;
    const Operation set_owner{
        .kind = OperationKind::kSetPerms,
        .path = "/g",
        .value = {},
        .perms = state_->table.intern(std::vector<PermEntry>{{.domid = 5, .incarnation = 7}})};
    EXPECT_TRUE(evaluate(head_->tree(), state_->table, Caller{}, set_owner, changes, scratch_).ok);
    EXPECT_TRUE(head_->commit(changes, head_->seq() + 1, 0));
    guest_limits_.owned_nodes = 1;
    start_transaction({.domid = 5, .incarnation = 7, .privileged = false}, &guest_limits_);
  }
  FakeLimits guest_limits_;
};

TEST_F(ResumeLimitsTest, E10_DeniedOperationIsNotAppliedAndCausesNoConflict) {
  guest_limits_.max_nodes = 2;
  EXPECT_TRUE(run_in(kWrite, "/g/a", "x").ok);
  EXPECT_EQ(format_reply(run_in(kWrite, "/g/b", "x")), "ENOSPC");
  EXPECT_EQ(format_reply(run_in(kRead, "/g/b")), "ENOENT");
  restart();
  EXPECT_FALSE(branch_->doomed());
  EXPECT_EQ(format_reply(run_in(kRead, "/g/b")), "ENOENT");
  EXPECT_EQ(format_reply(run_in(kWrite, "/g/c", "x")), "ENOSPC")
      << "nodes created before the restart must count";
  EXPECT_EQ(end_transaction().kind, Decision::Kind::kCommit);
  EXPECT_EQ(value("/g/a"), "x");
  EXPECT_EQ(value("/g/b"), "missing");
}

TEST_F(ResumeLimitsTest, DeniedOperationConflictsIfReplyWithoutQuotasChanges) {
  guest_limits_.max_node_size = 100;
  EXPECT_EQ(format_reply(run_in(kWrite, "/g", std::string(200, 'v'))), "ENOSPC");
  EXPECT_TRUE(run_in(kWrite, "/g/a", "x").ok);
  run_outside(kRm, "/g");
  restart();
  EXPECT_TRUE(branch_->doomed());
}

TEST_F(ResumeLimitsTest, E10_AccessedNodeCountAndPoisonSurviveRestart) {
  guest_limits_.max_transaction_nodes = 4;
  EXPECT_TRUE(run_in(kWrite, "/g/a", "x").ok);
  EXPECT_TRUE(run_in(kRm, "/g/a").ok);
  const std::size_t touched = branch_->touched_nodes();
  restart();
  EXPECT_EQ(branch_->touched_nodes(), touched);
  EXPECT_FALSE(branch_->poisoned());
  (void)run_in(kRead, "/g/b");
  (void)run_in(kRead, "/g/c");
  EXPECT_EQ(format_reply(run_in(kRead, "/g/d")), "ENOSPC");
  EXPECT_TRUE(branch_->poisoned());
  restart();
  EXPECT_TRUE(branch_->poisoned());
  EXPECT_EQ(branch_->touched_nodes(), 4U);
  EXPECT_EQ(format_reply(run_in(kRead, "/g/e")), "ENOSPC");
  EXPECT_EQ(branch_->last_entry(), nullptr) << "the transaction is already poisoned";
  EXPECT_TRUE(run_in(kRead, "/g").ok) << "/g was already accessed";
  const Decision decision = end_transaction();
  EXPECT_EQ(decision.kind, Decision::Kind::kRefused);
  EXPECT_EQ(decision.error, ErrorCode::kNomem);
}

TEST_F(ResumeLimitsTest, E10_PoisonFromOversizedRemovalSurvivesRestart) {
  for (const char* path : {"/g/a", "/g/a/1", "/g/a/2", "/g/a/3"}) run_outside(kWrite, path, "x");
  guest_limits_.max_transaction_nodes = 3;
  start_transaction(caller_, &guest_limits_);
  EXPECT_EQ(format_reply(run_in(kRm, "/g/a")), "ENOSPC");
  EXPECT_TRUE(branch_->poisoned());
  restart();
  EXPECT_TRUE(branch_->poisoned());
  EXPECT_FALSE(branch_->doomed());
  EXPECT_EQ(branch_->touched_nodes(), 1U) << "the replay must not walk the refused subtree";
  EXPECT_EQ(format_reply(run_in(kRead, "/g/a")), "=x");
}

TEST_F(ResumeLimitsTest, G6_MemoryChargeSurvivesRestart) {
  EXPECT_TRUE(run_in(kWrite, "/g/a/b", std::string(100, 'v')).ok);
  (void)run_in(kRead, "/g");
  const std::size_t bytes = branch_->charged_bytes();
  guest_limits_.max_memory = 1;  // what was granted remains available
  restart();
  EXPECT_EQ(branch_->charged_bytes(), bytes);
  EXPECT_EQ(end_transaction().kind, Decision::Kind::kCommit);
}

TEST_F(ResumeLimitsTest, G6_ReplayThatCopiesMoreIsChargedAtOnce) {
  ASSERT_TRUE(run_in(kWrite, "/g/a", "v").ok);
  const std::size_t bytes = branch_->charged_bytes();
  run_outside(kWrite, "/g", std::string(2000, 'v'));
  restart();
  ASSERT_FALSE(branch_->doomed());
  EXPECT_GT(branch_->charged_bytes(), bytes);
}

}  // namespace
}  // namespace vxs::transactions::test
