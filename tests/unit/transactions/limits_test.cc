// Tests quota enforcement for a guest's requests and transactions, both at and just above each
// limit.
//
// IDs such as G2 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "tests/support/transactions/fake_limits.hh"
#include "transactions/branch.hh"
#include "transactions/limits.hh"

namespace vxs::transactions {
namespace {

using protocol::Access;
using protocol::ErrorCode;
using protocol::PermEntry;

constexpr Owner kGuest{5, 7};

class LimitsTest : public testing::Test {
 protected:
  LimitsTest()
      : head_(stats_, table_,
              store::Tree(stats_, intern_perms({{0}}), intern_perms({{0}}), intern_perms({{0}})),
              0) {
    head_.set_ledger(&usage_);
    usage_.add_tree(head_.tree());
    as_dom0(OperationKind::kMkdir, "/g");
    set_owner("/g", kGuest);
  }

  store::PermRef intern_perms(const std::vector<PermEntry>& entries) {
    return table_.intern(entries);
  }

  OperationReply as_dom0(OperationKind kind, std::string_view path, std::string_view value = {},
                         store::PermRef perms = {}) {
    std::vector<store::Change> changes;
    const OperationReply reply =
        evaluate(head_.tree(), table_, Caller{},
                 Operation{.kind = kind, .path = path, .value = value, .perms = std::move(perms)},
                 changes, scratch_);
    if (!changes.empty()) {
      EXPECT_TRUE(head_.commit(changes, head_.seq() + 1, 0));
    }
    return reply;
  }
  void set_owner(std::string_view path, Owner owner) {
    ASSERT_TRUE(as_dom0(OperationKind::kSetPerms, path, {},
                        intern_perms({{.domid = owner.domid, .incarnation = owner.incarnation}}))
                    .ok);
  }

  /// Runs a guest request outside a transaction. Returns the quota error if there is one; otherwise
  /// commits the request and returns nullopt.
  std::optional<ErrorCode> as_guest(OperationKind kind, std::string_view path,
                                    std::string_view value = {}, store::PermRef perms = {}) {
    limits_.owned_nodes = static_cast<std::uint64_t>(usage_.totals_for(kGuest).nodes);
    std::vector<store::Change> changes;
    const OperationReply reply =
        evaluate(head_.tree(), table_, guest_,
                 Operation{.kind = kind, .path = path, .value = value, .perms = std::move(perms)},
                 changes, scratch_);
    EXPECT_TRUE(reply.ok);
    const auto denied = check_request_limits(limits_, guest_, head_.tree(), changes, nullptr);
    if (!denied) {
      EXPECT_TRUE(head_.commit(changes, head_.seq() + 1, 5));
    }
    return denied;
  }
  OperationReply run_in(Branch& branch, OperationKind kind, std::string_view path,
                        std::string_view value = {}) {
    limits_.owned_nodes = static_cast<std::uint64_t>(usage_.totals_for(kGuest).nodes);
    return branch.execute(Operation{.kind = kind, .path = path, .value = value, .perms = {}},
                          scratch_);
  }
  Decision decide(Branch& branch) {
    limits_.owned_nodes = static_cast<std::uint64_t>(usage_.totals_for(kGuest).nodes);
    return branch.decide(head_);
  }
  void expect_usage_matches_recount() {
    NodeUsage recount;
    recount.add_tree(head_.tree());
    EXPECT_EQ(recount.by_owner(), usage_.by_owner());
  }

  store::TreeStats stats_;
  store::PermTable table_;
  NodeUsage usage_;
  test::FakeLimits limits_;
  Head head_;
  Caller guest_{.domid = 5, .incarnation = 7, .privileged = false};
  std::string scratch_;
};

constexpr auto kWrite = OperationKind::kWrite;
constexpr auto kRm = OperationKind::kRm;
constexpr auto kRead = OperationKind::kRead;

TEST_F(LimitsTest, Nodes_G2_LimitIsInclusiveAndExcessIsEnospc) {
  limits_.max_nodes = 3;  // including /g
  EXPECT_EQ(as_guest(kWrite, "/g/a"), std::nullopt);
  EXPECT_EQ(as_guest(kWrite, "/g/b"), std::nullopt);
  EXPECT_EQ(as_guest(kWrite, "/g/c"), ErrorCode::kNospc);
  EXPECT_EQ(as_guest(kWrite, "/g/b", "rewritten"), std::nullopt);  // G4
  EXPECT_EQ(as_guest(kRm, "/g/a"), std::nullopt);
  EXPECT_EQ(as_guest(kWrite, "/g/c/d"), ErrorCode::kNospc);  // would create two nodes
  EXPECT_EQ(as_guest(kWrite, "/g/c"), std::nullopt);
  expect_usage_matches_recount();
}

TEST_F(LimitsTest, Nodes_G4_TransferredNodesCountButBlockOnlyCreation) {
  limits_.max_nodes = 2;
  as_dom0(kWrite, "/node1");
  as_dom0(kWrite, "/node2");
  set_owner("/node1", kGuest);
  set_owner("/node2", kGuest);
  EXPECT_EQ(usage_.totals_for(kGuest).nodes, 3);
  EXPECT_EQ(as_guest(kWrite, "/g/a"), ErrorCode::kNospc);
  EXPECT_EQ(as_guest(kWrite, "/node1", "v"), std::nullopt);
  EXPECT_EQ(as_guest(kRm, "/node1"), std::nullopt);
  EXPECT_EQ(as_guest(kRm, "/node2"), std::nullopt);
  EXPECT_EQ(as_guest(kWrite, "/g/a"), std::nullopt);
  expect_usage_matches_recount();
}

TEST_F(LimitsTest, NodeSize_G2_G3_LimitIsInclusive) {
  limits_.max_node_size = 2048;
  EXPECT_EQ(as_guest(kWrite, "/g/a", std::string(2048 - 16 - 8, 'x')), std::nullopt);
  EXPECT_EQ(as_guest(kWrite, "/g/a", std::string(2048 - 16 - 8 + 1, 'x')), ErrorCode::kNospc);
  EXPECT_EQ(as_guest(kWrite, "/g/b", std::string(2048 - 16 - 8 + 1, 'x')), ErrorCode::kNospc);
}

TEST_F(LimitsTest, NodeSize_G3_ChildNamesDoNotCountTowardsParent) {
  limits_.max_node_size = 64;  // the header (16) and one permission (8) leave 40 bytes
  for (int i = 0; i < 1000; ++i) {
    ASSERT_EQ(as_guest(kWrite, "/g/" + std::string(100, 'n') + std::to_string(i)), std::nullopt);
  }
  EXPECT_EQ(as_guest(kWrite, "/g", std::string(40, 'v')), std::nullopt);
  EXPECT_EQ(as_guest(OperationKind::kSetPerms, "/g", {},
                     intern_perms({{.domid = 5, .incarnation = 7}, {.domid = 1}})),
            ErrorCode::kNospc);
  expect_usage_matches_recount();
}

TEST_F(LimitsTest, NodeSize_B4_AllowsRemovingChildOfOversizedNode) {
  EXPECT_EQ(as_guest(kWrite, "/g/a"), std::nullopt);
  EXPECT_EQ(as_guest(kWrite, "/g", std::string(100, 'x')), std::nullopt);
  limits_.max_node_size = 50;
  EXPECT_EQ(as_guest(kRm, "/g/a"), std::nullopt);
}

TEST_F(LimitsTest, Memory_G6_G7_LimitIsInclusiveAndExcessIsEnomem) {
  // A new node costs 16 + 8 bytes plus its value and its path.
  const std::uint64_t node_bytes = 16 + 8 + 10 + 4;
  limits_.used_memory = 1000;
  limits_.max_memory = 1000 + node_bytes - 1;
  EXPECT_EQ(as_guest(kWrite, "/g/a", std::string(10, 'x')), ErrorCode::kNomem);
  limits_.max_memory = 1000 + node_bytes;
  EXPECT_EQ(as_guest(kWrite, "/g/a", std::string(10, 'x')), std::nullopt);
  EXPECT_EQ(usage_.totals_for(kGuest).bytes, 16 + 8 + 2 + 16 + 8 + 10 + 4);
  limits_.max_memory = 1;  // the guest is now over quota
  EXPECT_EQ(as_guest(kWrite, "/g/a", std::string(10, 'y')), std::nullopt);
  EXPECT_EQ(as_guest(kWrite, "/g/a", std::string(11, 'y')), ErrorCode::kNomem);
  EXPECT_EQ(as_guest(kRm, "/g/a"), std::nullopt);
  expect_usage_matches_recount();
}

TEST_F(LimitsTest, Transaction_E10_AccessingTooManyNodesIsEnospcAndPoisons) {
  limits_.max_transaction_nodes = 4;
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kWrite, "/g/a").ok);  // also accesses /g for the permission check
  EXPECT_TRUE(run_in(branch, kWrite, "/g/b").ok);
  EXPECT_TRUE(run_in(branch, kRead, "/g/a").ok);  // already counted
  EXPECT_FALSE(run_in(branch, kRead, "/g/c").ok);
  EXPECT_EQ(branch.touched_nodes(), 4U);
  EXPECT_FALSE(branch.poisoned());
  const OperationReply over_limit = run_in(branch, kWrite, "/g/d");
  EXPECT_EQ(over_limit.error, ErrorCode::kNospc);
  EXPECT_TRUE(branch.poisoned());
  EXPECT_TRUE(run_in(branch, kRead, "/g/a").ok);
  const Decision decision = decide(branch);
  EXPECT_EQ(decision.kind, Decision::Kind::kRefused);
  EXPECT_EQ(decision.error, ErrorCode::kNomem);  // B13
}

TEST_F(LimitsTest, Transaction_E10_CountsRemovedNodesUnlessRemovalIsDenied) {
  for (const char* path : {"/g/t/1", "/g/t/2", "/g/t/3", "/dom0/1", "/dom0/2", "/dom0/3"}) {
    as_dom0(kWrite, path);
  }
  set_owner("/g/t", kGuest);
  limits_.max_transaction_nodes = 4;
  {
    Branch branch(1, head_, guest_, {.limits = &limits_});
    EXPECT_TRUE(run_in(branch, kRm, "/g/t").ok);
    EXPECT_EQ(branch.touched_nodes(), 4U);
    EXPECT_EQ(decide(branch).kind, Decision::Kind::kCommit);
  }
  limits_.max_transaction_nodes = 3;
  {
    Branch branch(2, head_, guest_, {.limits = &limits_});
    EXPECT_EQ(run_in(branch, kRm, "/dom0").error, ErrorCode::kAcces);
    EXPECT_FALSE(branch.poisoned());
  }
  Branch branch(3, head_, guest_, {.limits = &limits_});
  EXPECT_EQ(run_in(branch, kRm, "/g/t").error, ErrorCode::kNospc);
  EXPECT_TRUE(branch.poisoned());
}

TEST_F(LimitsTest, Transaction_E9_NodeQuotaIncludesCommittedAndPendingNodes) {
  limits_.max_nodes = 4;
  EXPECT_EQ(as_guest(kWrite, "/g/a"), std::nullopt);
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kWrite, "/g/b").ok);
  EXPECT_TRUE(run_in(branch, kWrite, "/g/c").ok);
  EXPECT_EQ(run_in(branch, kWrite, "/g/d").error, ErrorCode::kNospc);
  EXPECT_FALSE(branch.poisoned());
  EXPECT_TRUE(run_in(branch, kRm, "/g/b").ok);
  EXPECT_TRUE(run_in(branch, kWrite, "/g/d").ok);
  EXPECT_EQ(decide(branch).kind, Decision::Kind::kCommit);
}

TEST_F(LimitsTest, Transaction_B13_ExceedingNodeQuotaAtCommitIsEnospcNotEagain) {
  limits_.max_nodes = 3;
  Branch first(1, head_, guest_, {.limits = &limits_});
  Branch second(2, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(first, kWrite, "/g/a").ok);
  EXPECT_TRUE(run_in(first, kWrite, "/g/b").ok);
  EXPECT_TRUE(run_in(second, kWrite, "/g/c").ok);
  EXPECT_TRUE(run_in(second, kWrite, "/g/d").ok);
  const Decision decision = decide(first);
  ASSERT_EQ(decision.kind, Decision::Kind::kCommit);
  first.release_trees();
  ASSERT_TRUE(head_.commit(decision.changes, head_.seq() + 1, 5));
  const Decision denied = decide(second);
  EXPECT_EQ(denied.kind, Decision::Kind::kRefused);
  EXPECT_EQ(denied.error, ErrorCode::kNospc);
  expect_usage_matches_recount();
}

TEST_F(LimitsTest, Transaction_B13_OverQuotaGuestCanCommitWithoutCreatingNodes) {
  EXPECT_EQ(as_guest(kWrite, "/g/a"), std::nullopt);
  EXPECT_EQ(as_guest(kWrite, "/g/b"), std::nullopt);
  limits_.max_nodes = 1;
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kWrite, "/g/a", "v").ok);
  EXPECT_TRUE(run_in(branch, kRm, "/g/b").ok);
  EXPECT_EQ(decide(branch).kind, Decision::Kind::kCommit);
}

TEST_F(LimitsTest, Transaction_B13_MergeExceedingNodeSizeIsEnospc) {
  limits_.max_node_size = 64;
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kWrite, "/g", std::string(40, 'v')).ok);
  as_dom0(kWrite, "/elsewhere");
  EXPECT_EQ(decide(branch).kind, Decision::Kind::kCommit);  // 16 + 8 + 40 is 64
  as_dom0(OperationKind::kSetPerms, "/g", {},
          intern_perms({{.domid = 5, .incarnation = 7}, {.domid = 1}}));
  const Decision denied = decide(branch);
  EXPECT_EQ(denied.kind, Decision::Kind::kRefused);
  EXPECT_EQ(denied.error, ErrorCode::kNospc);
}

TEST_F(LimitsTest, Transaction_MergeCreditsOnlyTheNodesThatItStillRemoves) {
  limits_.max_nodes = 4;  // including /g
  ASSERT_EQ(as_guest(kWrite, "/g/d/a/b"), std::nullopt);
  Branch branch(1, head_, guest_, {.limits = &limits_});
  ASSERT_TRUE(run_in(branch, OperationKind::kRm, "/g/d").ok);
  ASSERT_TRUE(run_in(branch, kWrite, "/g/x/y/z").ok);
  ASSERT_EQ(as_guest(OperationKind::kRm, "/g/d/a"), std::nullopt);
  ASSERT_EQ(as_guest(kWrite, "/g/p/q"), std::nullopt);
  const Decision denied = decide(branch);
  EXPECT_EQ(denied.kind, Decision::Kind::kRefused);
  EXPECT_EQ(denied.error, ErrorCode::kNospc);
}

TEST_F(LimitsTest, Transaction_RepeatedWriteIsNotMovedBeforeTheRemovalOfItsParent) {
  as_dom0(kWrite, "/g/a/b");
  Branch branch(1, head_, guest_, {.limits = &limits_});
  ASSERT_TRUE(run_in(branch, kWrite, "/g/a/b", "1").ok);
  ASSERT_TRUE(run_in(branch, OperationKind::kRm, "/g/a").ok);
  for (const char* value : {"2", "3"}) ASSERT_TRUE(run_in(branch, kWrite, "/g/a/b", value).ok);
  const Decision decision = decide(branch);
  ASSERT_EQ(decision.kind, Decision::Kind::kCommit);
  branch.release_trees();
  ASSERT_TRUE(head_.commit(decision.changes, head_.seq() + 1, 5));
  EXPECT_EQ(head_.tree().find("/g/a/b")->value(), "3");
}

TEST_F(LimitsTest, Transaction_B13_MergeChecksAndCountsEachImplicitNodeOnce) {
  limits_.max_node_size = 16 + 8 + 40;
  limits_.max_nodes = 6;  // including /g
  Branch fits(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(fits, kWrite, "/g/a/b/c", std::string(40, 'v')).ok);
  Branch too_many(3, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(too_many, kWrite, "/g/e/f/h").ok);
  as_dom0(kWrite, "/elsewhere");
  EXPECT_EQ(decide(too_many).kind, Decision::Kind::kCommit);  // the others are not committed yet
  const Decision decision = decide(fits);
  ASSERT_EQ(decision.kind, Decision::Kind::kCommit);
  fits.release_trees();
  ASSERT_TRUE(head_.commit(decision.changes, head_.seq() + 1, 5));
  EXPECT_EQ(usage_.totals_for(kGuest).nodes, 4);
  expect_usage_matches_recount();
  const Decision denied = decide(too_many);
  EXPECT_EQ(denied.kind, Decision::Kind::kRefused);
  EXPECT_EQ(denied.error, ErrorCode::kNospc);
}

TEST_F(LimitsTest, Transaction_DeniedRequestHasNoEffectAndCausesNoConflict) {
  limits_.max_nodes = 2;
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kWrite, "/g/a").ok);
  EXPECT_EQ(run_in(branch, kWrite, "/g/b").error, ErrorCode::kNospc);
  limits_.max_nodes = 100;  // the denied write would now succeed on replay
  as_dom0(kWrite, "/g/other");
  set_owner("/g", kGuest);  // changing the permissions of /g forces a replay
  as_dom0(OperationKind::kSetPerms, "/g", {},
          intern_perms({{.domid = 5, .incarnation = 7}, {.domid = 9, .access = Access::kRead}}));
  const Decision decision = decide(branch);
  ASSERT_EQ(decision.kind, Decision::Kind::kCommit);
  ASSERT_EQ(decision.changes.size(), 1U);
  EXPECT_EQ(decision.changes[0].path, "/g/a");
}

TEST_F(LimitsTest, Transaction_ConflictTakesPrecedenceOverQuota) {
  as_dom0(kWrite, "/g/read", "1");
  set_owner("/g/read", kGuest);
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kRead, "/g/read").ok);
  EXPECT_TRUE(run_in(branch, kWrite, "/g/a").ok);
  as_dom0(kWrite, "/g/read", "2");
  limits_.max_nodes = 1;
  EXPECT_EQ(decide(branch).kind, Decision::Kind::kConflict);
}

TEST_F(LimitsTest, Transaction_G6_LogCountsTowardsMemoryQuota) {
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kWrite, "/g/a", std::string(1000, 'x')).ok);
  const std::size_t charged = branch.charged_bytes();
  EXPECT_GE(charged, Branch::kInitialBytes + 3 * 1000) << "two logs and the node hold the value";
  EXPECT_EQ(limits_.used_memory, charged - Branch::kInitialBytes);
  limits_.max_memory = limits_.used_memory + 2560;
  EXPECT_EQ(run_in(branch, kWrite, "/g/b", std::string(1000, 'x')).error, ErrorCode::kNomem)
      << "no memory is left for the node";
  int reads = 0;
  while (run_in(branch, kRead, "/g/a").ok) ASSERT_LT(++reads, 10) << "reads are logged too";
  EXPECT_EQ(limits_.used_memory, limits_.max_memory);
  EXPECT_EQ(decide(branch).changes.size(), 1U);
}

TEST_F(LimitsTest, Transaction_G6_CopiesOfAncestorsAreCharged) {
  std::string path = "/g";
  for (int i = 0; i < 100; ++i) as_dom0(kWrite, path += "/a", std::string(2000, 'v'));
  limits_.max_memory = 300'000;
  Branch first(1, head_, guest_, {.limits = &limits_});
  Branch second(2, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(first, kWrite, path).ok);
  EXPECT_EQ(run_in(second, kWrite, path).error, ErrorCode::kNomem);
  EXPECT_LE(head_.snapshot_bytes(), limits_.used_memory);
  EXPECT_EQ(head_.old_version_bytes(), 0U);
}

TEST_F(LimitsTest, Transaction_RequestLimitCountsFailedRequestsAndIsEnospc) {
  limits_.max_requests = 2;
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_EQ(run_in(branch, kWrite, "/denied").error, ErrorCode::kAcces);
  EXPECT_TRUE(run_in(branch, kWrite, "/g/a").ok);
  EXPECT_EQ(run_in(branch, kWrite, "/g/b").error, ErrorCode::kNospc);
  EXPECT_EQ(branch.last_entry(), nullptr);
  EXPECT_EQ(decide(branch).changes.size(), 1U);
}

TEST_F(LimitsTest, Replay_StopsAtAChangedErrorAndNeverAppliesTheRequest) {
  as_dom0(kWrite, "/other");
  Branch branch(1, head_, guest_, {.limits = &limits_});
  for (int i = 0; i < 1000; ++i) ASSERT_FALSE(run_in(branch, kWrite, "/other/a").ok);
  EXPECT_TRUE(run_in(branch, kWrite, "/g/mine", "v").ok);
  set_owner("/other", kGuest);
  EXPECT_GT(branch.rebase(head_, 100), 0U);
  EXPECT_TRUE(branch.doomed());
  EXPECT_EQ(head_.snapshot_bytes(), 0U);
  EXPECT_EQ(run_in(branch, kRead, "/other/a").error, ErrorCode::kNoent);
  EXPECT_EQ(run_in(branch, kRead, "/g/mine").data, "v");
  EXPECT_EQ(decide(branch).kind, Decision::Kind::kConflict);
}

TEST_F(LimitsTest, Replay_GrowthWithTheSameRepliesIsChargedOrConflicts) {
  std::string path = "/g";
  for (int i = 0; i < 500; ++i) path += "/a";
  as_dom0(OperationKind::kMkdir, path);
  limits_.max_memory = 600'000;
  Branch fits(1, head_, guest_, {.limits = &limits_});
  Branch rebased(2, head_, guest_, {.limits = &limits_});
  Branch merged(3, head_, guest_, {.limits = &limits_});
  for (Branch* branch : {&fits, &rebased, &merged}) {
    EXPECT_TRUE(run_in(*branch, OperationKind::kMkdir, path).ok);
    EXPECT_TRUE(run_in(*branch, kWrite, "/g/b").ok);
  }
  as_dom0(kRm, "/g/a");
  fits.rebase(head_);
  EXPECT_GT(fits.charged_bytes(), 300'000U);
  rebased.rebase(head_);
  EXPECT_TRUE(run_in(rebased, kWrite, "/g/c").ok) << "the client must reach its retry";
  EXPECT_LE(limits_.used_memory, limits_.max_memory);
  EXPECT_EQ(decide(fits).kind, Decision::Kind::kCommit);
  EXPECT_EQ(decide(rebased).kind, Decision::Kind::kConflict);
  EXPECT_EQ(decide(merged).kind, Decision::Kind::kConflict);
}

TEST_F(LimitsTest, Replay_RemovalOfASubtreeThatHasGrownIsBounded) {
  limits_.max_transaction_nodes = 10;
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kRm, "/g/a").ok);
  for (int i = 0; i < 1000; ++i) as_dom0(kWrite, "/g/a/" + std::to_string(i));
  EXPECT_GT(branch.rebase(head_, 100), 0U);
  EXPECT_TRUE(run_in(branch, kWrite, "/g/b").ok);
  EXPECT_EQ(decide(branch).kind, Decision::Kind::kConflict);
}

TEST_F(LimitsTest, Transaction_RebasePreservesPendingNodeCount) {
  limits_.max_nodes = 4;
  Branch branch(1, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(branch, kWrite, "/g/a").ok);
  EXPECT_TRUE(run_in(branch, kWrite, "/g/b").ok);
  as_dom0(kWrite, "/elsewhere");
  branch.rebase(head_);
  EXPECT_TRUE(run_in(branch, kWrite, "/g/c").ok);
  EXPECT_EQ(run_in(branch, kWrite, "/g/d").error, ErrorCode::kNospc);
}

// Regression test: transactions did not check the memory quota of a node's owner if the owner was
// not the caller.
TEST_F(LimitsTest, Bug_G6_CommitChecksMemoryQuotaOfOtherOwners) {
  const std::string value(100, 'x');
  as_dom0(kWrite, "/shared", "short");
  ASSERT_TRUE(
      as_dom0(OperationKind::kSetPerms, "/shared", {},
              intern_perms({PermEntry{6, Access::kNone, 1}, PermEntry{5, Access::kBoth, 7}}))
          .ok);
  limits_.exhausted_owner = Owner{6, 1};
  EXPECT_EQ(as_guest(kWrite, "/shared", value), ErrorCode::kNomem);
  const int before = limits_.exceeded_count;
  Branch direct(1, head_, guest_, {.limits = &limits_});
  Branch merged(2, head_, guest_, {.limits = &limits_});
  Branch shrinking(3, head_, guest_, {.limits = &limits_});
  EXPECT_TRUE(run_in(direct, kWrite, "/shared", value).ok);
  EXPECT_TRUE(run_in(merged, kWrite, "/shared", value).ok);
  EXPECT_TRUE(run_in(shrinking, kWrite, "/shared", value).ok);
  EXPECT_TRUE(run_in(shrinking, kWrite, "/shared", "s").ok);
  EXPECT_EQ(decide(shrinking).kind, Decision::Kind::kCommit)
      << "shrinking a value is always allowed (G4)";
  EXPECT_EQ(decide(direct).kind, Decision::Kind::kRefused);
  EXPECT_EQ(decide(direct).error, ErrorCode::kNomem);
  as_dom0(kWrite, "/elsewhere");
  EXPECT_EQ(decide(shrinking).kind, Decision::Kind::kCommit);
  EXPECT_EQ(decide(merged).kind, Decision::Kind::kRefused);
  EXPECT_EQ(decide(merged).error, ErrorCode::kNomem);
  EXPECT_GT(limits_.exceeded_count, before);
  limits_.exhausted_owner.reset();
  EXPECT_EQ(decide(merged).kind, Decision::Kind::kCommit);
}

TEST_F(LimitsTest, Zero_G1_MeansUnlimited) {
  Branch branch(1, head_, guest_, {.limits = &limits_});
  for (int i = 0; i < 2000; ++i) {
    ASSERT_TRUE(run_in(branch, kWrite, "/g/n" + std::to_string(i), std::string(3000, 'x')).ok);
  }
  EXPECT_EQ(decide(branch).kind, Decision::Kind::kCommit);
}

}  // namespace
}  // namespace vxs::transactions
