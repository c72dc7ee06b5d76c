// Tests transactions: isolation, merging, conflicts, rebasing and snapshot limits.
//
// IDs such as E5 in test names refer to docs/internals/conformance.md.

#include "transactions/branch.hh"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "protocol/wire.hh"
#include "transactions/branch_set.hh"

namespace vxs::transactions {
namespace {

class BranchTest : public ::testing::Test {
 protected:
  BranchTest() : head_(stats_, table_, store::Tree(stats_, perms(), perms(), perms()), 0) {}
  store::PermRef perms() {
    const std::vector<protocol::PermEntry> dom0{{.domid = 0}};
    return table_.intern(dom0);
  }
  std::string run_in(Branch& branch, OperationKind kind, const std::string& path,
                     const std::string& value = "v") {
    const Operation operation{.kind = kind, .path = path, .value = value, .perms = {}};
    const OperationReply reply = branch.execute(operation, scratch_);
    return reply.ok ? std::string(reply.data) : std::string(protocol::error_name(reply.error));
  }
  void run_outside(OperationKind kind, const std::string& path, const std::string& value = "v",
                   DomId author = 0) {
    std::vector<store::Change> changes;
    const Operation operation{.kind = kind, .path = path, .value = value, .perms = {}};
    (void)evaluate(head_.tree(), table_, Caller{}, operation, changes, scratch_);
    if (!changes.empty()) {
      ASSERT_TRUE(head_.commit(changes, ++seq_, author));
    }
  }
  Decision::Kind end_transaction(Branch& branch) {
    last_decision_ = branch.decide(head_);
    if (last_decision_.kind == Decision::Kind::kCommit) {
      branch.release_trees();
      EXPECT_TRUE(head_.commit(last_decision_.changes, ++seq_, 0));
    }
    return last_decision_.kind;
  }
  std::string_view head_value(std::string_view path) { return head_.tree().find(path)->value(); }

  store::TreeStats stats_;
  store::PermTable table_;
  Head head_;
  Seq seq_ = 0;
  std::string scratch_;
  Decision last_decision_;
};

TEST_F(BranchTest, Transaction_E5_WritesAreVisibleOnlyInsideUntilCommit) {
  Branch branch(1, head_, Caller{});
  EXPECT_EQ(run_in(branch, OperationKind::kWrite, "/a", "1"), std::string("OK\0", 3));
  EXPECT_EQ(run_in(branch, OperationKind::kRead, "/a"), "1");
  EXPECT_EQ(head_.tree().find("/a"), nullptr);
  EXPECT_EQ(end_transaction(branch), Decision::Kind::kCommit);
  EXPECT_EQ(last_decision_.commit, store::CommitKind::kTransaction);
  EXPECT_EQ(head_value("/a"), "1");
}

TEST_F(BranchTest, Generations_B6_EachCreatedAncestorAdvancesGenerationAcrossRebase) {
  run_outside(OperationKind::kWrite, "/other");
  Branch branch(1, head_, Caller{});
  const auto generation = [&](const char* path) {
    return run_in(branch, OperationKind::kDirectoryPart, path, "").substr(0, 2);
  };
  (void)run_in(branch, OperationKind::kWrite, "/a/b/c");
  // The base has generation 1. Each created node takes the next generation, as does its parent.
  EXPECT_EQ(generation("/"), std::string("2\0", 2));
  EXPECT_EQ(generation("/a"), std::string("3\0", 2));
  EXPECT_EQ(generation("/a/b"), std::string("4\0", 2));
  EXPECT_EQ(generation("/a/b/c"), std::string("4\0", 2));
  (void)run_in(branch, OperationKind::kWrite, "/a/b/c");
  EXPECT_EQ(generation("/a/b/c"), std::string("5\0", 2));
  run_outside(OperationKind::kWrite, "/other");
  branch.rebase(head_);
  EXPECT_EQ(generation("/"), std::string("3\0", 2));
  EXPECT_EQ(generation("/a/b"), std::string("5\0", 2));
  EXPECT_EQ(generation("/a/b/c"), std::string("6\0", 2));
  (void)run_in(branch, OperationKind::kWrite, "/a/d/e");
  EXPECT_EQ(generation("/a"), std::string("7\0", 2));
  EXPECT_EQ(generation("/a/d"), std::string("8\0", 2));
  ASSERT_EQ(end_transaction(branch), Decision::Kind::kCommit);
  EXPECT_EQ(head_.tree().find("/a/d/e")->generation(), seq_);
  EXPECT_EQ(head_.tree().find("/a/d")->generation(), seq_);
}

TEST_F(BranchTest, Transaction_E5_StaleReadConflictsAndReportsCause) {
  run_outside(OperationKind::kWrite, "/a", "1");
  Branch branch(1, head_, Caller{});
  (void)run_in(branch, OperationKind::kRead, "/a");
  run_outside(OperationKind::kWrite, "/other");
  run_outside(OperationKind::kWrite, "/a", "2", 5);
  const Seq blocking = seq_;
  run_outside(OperationKind::kWrite, "/other");
  (void)run_in(branch, OperationKind::kWrite, "/b");
  ASSERT_EQ(end_transaction(branch), Decision::Kind::kConflict);
  EXPECT_EQ(last_decision_.conflict->path, "/a");
  EXPECT_EQ(last_decision_.conflict->request, OperationKind::kRead);
  EXPECT_EQ(last_decision_.conflict->blocking_seq, blocking);
  EXPECT_EQ(last_decision_.conflict->blocking_domid, 5);
  EXPECT_EQ(head_.tree().find("/b"), nullptr);
}

TEST_F(BranchTest, Transaction_ConflictIsNotAttributedToLaterUnrelatedCommit) {
  run_outside(OperationKind::kWrite, "/a", "1");
  Branch branch(1, head_, Caller{});
  (void)run_in(branch, OperationKind::kRead, "/a");
  (void)run_in(branch, OperationKind::kWrite, "/b");
  run_outside(OperationKind::kWrite, "/a", "2", 5);
  const Seq blocking = seq_;
  run_outside(OperationKind::kWrite, "/a/child", "x", 6);
  ASSERT_EQ(end_transaction(branch), Decision::Kind::kConflict);
  EXPECT_EQ(last_decision_.conflict->blocking_seq, blocking);
  EXPECT_EQ(last_decision_.conflict->blocking_domid, 5);
}

// Regression test: every node on a newly created path used a slot in RecentChanges, so 17 long
// paths evicted all other entries, and a conflict could no longer be attributed to its cause.
TEST_F(BranchTest, Bug_E13_LongPathsDoNotEvictConflictCause) {
  run_outside(OperationKind::kWrite, "/a", "1");
  Branch branch(1, head_, Caller{});
  (void)run_in(branch, OperationKind::kRead, "/a");
  (void)run_in(branch, OperationKind::kWrite, "/b");
  run_outside(OperationKind::kWrite, "/a", "2", 5);
  std::string path = "/x";
  for (int i = 0; i < 1000; ++i) path += "/x";
  for (int i = 0; i < 20; ++i) {
    run_outside(OperationKind::kWrite, path, "", 5);
    run_outside(OperationKind::kRm, "/x", "", 5);
  }
  ASSERT_EQ(end_transaction(branch), Decision::Kind::kConflict);
  EXPECT_EQ(last_decision_.conflict->blocking_domid, 5);
}

TEST_F(BranchTest, Transaction_ConflictIsAttributedToCreatorOfImplicitNodes) {
  run_outside(OperationKind::kMkdir, "/a");
  using K = OperationKind;
  for (const auto& [kind, path] :
       {std::pair(K::kRead, "/a/b"), std::pair(K::kRead, "/a/b/c"),
        std::pair(K::kGetPerms, "/a/b/c/d"), std::pair(K::kDirectory, "/a")}) {
    Branch branch(1, head_, Caller{});
    (void)run_in(branch, kind, path);
    run_outside(K::kWrite, "/a/b/c/d", "v", 5);
    const Seq blocking = seq_;
    run_outside(K::kWrite, "/a/b/c/e", "v", 6);
    run_outside(K::kRm, "/a/b/c/e", "", 6);
    run_outside(K::kWrite, "/other", "v", 7);
    (void)run_in(branch, K::kWrite, "/mine");
    ASSERT_EQ(end_transaction(branch), Decision::Kind::kConflict) << path;
    EXPECT_EQ(last_decision_.conflict->blocking_domid, 5) << path;
    EXPECT_EQ(last_decision_.conflict->blocking_seq, blocking) << path;
    run_outside(K::kRm, "/a/b");
  }
}

TEST_F(BranchTest, Transaction_MergesConcurrentlyCreatedSiblings) {
  run_outside(OperationKind::kMkdir, "/p");
  Branch first(1, head_, Caller{});
  Branch second(2, head_, Caller{});
  (void)run_in(first, OperationKind::kWrite, "/p/one");
  (void)run_in(second, OperationKind::kWrite, "/p/two");
  EXPECT_EQ(end_transaction(first), Decision::Kind::kCommit);
  EXPECT_EQ(end_transaction(second), Decision::Kind::kCommit);
  EXPECT_EQ(last_decision_.commit, store::CommitKind::kMerge);
  EXPECT_EQ(head_.tree().find("/p")->child_count(), 2U);
}

TEST_F(BranchTest, Transaction_ConcurrentWriteOfSameValueDoesNotConflict) {
  run_outside(OperationKind::kWrite, "/a", "1");
  Branch branch(1, head_, Caller{});
  (void)run_in(branch, OperationKind::kRead, "/a");
  (void)run_in(branch, OperationKind::kWrite, "/b");
  run_outside(OperationKind::kWrite, "/a", "1");
  EXPECT_EQ(end_transaction(branch), Decision::Kind::kCommit);
}

TEST_F(BranchTest, Transaction_RevertedConcurrentWriteDoesNotConflict) {
  run_outside(OperationKind::kWrite, "/a", "1");
  Branch branch(1, head_, Caller{});
  (void)run_in(branch, OperationKind::kRead, "/a");
  (void)run_in(branch, OperationKind::kWrite, "/b");
  run_outside(OperationKind::kWrite, "/a", "2");
  run_outside(OperationKind::kWrite, "/a", "1");
  EXPECT_EQ(end_transaction(branch), Decision::Kind::kCommit);
}

TEST_F(BranchTest, Transaction_ReadOnlyTransactionNeverConflicts) {
  run_outside(OperationKind::kWrite, "/a", "1");
  Branch branch(1, head_, Caller{});
  EXPECT_EQ(run_in(branch, OperationKind::kRead, "/a"), "1");
  run_outside(OperationKind::kWrite, "/a", "2");
  EXPECT_EQ(run_in(branch, OperationKind::kRead, "/a"), "1");
  EXPECT_EQ(end_transaction(branch), Decision::Kind::kNoChanges);
}

TEST_F(BranchTest, Transaction_E11_FailedRequestDoesNotPoisonTransaction) {
  Branch branch(1, head_, Caller{});
  EXPECT_EQ(run_in(branch, OperationKind::kRm, "/no/such"), "ENOENT");
  (void)run_in(branch, OperationKind::kWrite, "/b");
  EXPECT_EQ(end_transaction(branch), Decision::Kind::kCommit);
}

TEST_F(BranchTest, Transaction_FailedReadCanCauseConflict) {
  Branch branch(1, head_, Caller{});
  EXPECT_EQ(run_in(branch, OperationKind::kRead, "/a"), "ENOENT");
  (void)run_in(branch, OperationKind::kWrite, "/b");
  run_outside(OperationKind::kWrite, "/a");
  ASSERT_EQ(end_transaction(branch), Decision::Kind::kConflict);
  EXPECT_EQ(last_decision_.conflict->path, "/a");
}

// Regression test for a bug found by oracle_test.cc. The removed node is identical in the base and
// the head, but the permissions that the recreated node inherits differ.
TEST_F(BranchTest, Bug_RecreatedNodeInheritsPermissionsFromHead) {
  run_outside(OperationKind::kWrite, "/c/d");
  Branch branch(1, head_, Caller{});
  (void)run_in(branch, OperationKind::kRm, "/c/d");
  (void)run_in(branch, OperationKind::kWrite, "/c/d");
  const std::vector<protocol::PermEntry> guest{{.domid = 5}};
  const std::vector<store::Change> changes{store::Change{.kind = store::ChangeKind::kSetPerms,
                                                         .implicit = false,
                                                         .path = "/c",
                                                         .value = {},
                                                         .perms = table_.intern(guest)}};
  ASSERT_TRUE(head_.commit(changes, ++seq_, 0));
  EXPECT_EQ(end_transaction(branch), Decision::Kind::kCommit);
  EXPECT_EQ(head_.tree().find("/c/d")->perms()->owner(), 5);
}

TEST_F(BranchTest, Rebase_DoomedBranchFailsEvenIfChangeIsReverted) {
  run_outside(OperationKind::kWrite, "/a", "1");
  Branch branch(1, head_, Caller{});
  (void)run_in(branch, OperationKind::kRead, "/a");
  run_outside(OperationKind::kWrite, "/a", "2");
  branch.rebase(head_);
  EXPECT_TRUE(branch.doomed());
  EXPECT_EQ(run_in(branch, OperationKind::kRead, "/a"), "2");
  run_outside(OperationKind::kWrite, "/a", "1");
  ASSERT_EQ(end_transaction(branch), Decision::Kind::kConflict);
  EXPECT_EQ(last_decision_.conflict->path, "/a");
}

// libxl, xenopsd and Linux retry only if TRANSACTION_END fails, and give up on any earlier error.
TEST_F(BranchTest, Rebase_ClientReachesItsRetryWheneverTheBranchIsDoomed) {
  using K = OperationKind;
  const std::string ok("OK\0", 3);
  const std::vector<std::tuple<K, std::string, std::string>> add_device{
      {K::kMkdir, "/device/vif", ok},
      {K::kRm, "/device/vif/0", ok},
      {K::kMkdir, "/device/vif/0", ok},
      {K::kGetPerms, "/device/vif/0", std::string("n0\0", 3)},
      {K::kWrite, "/device/vif/0/state", ok},
      {K::kRead, "/device/vif/0/state", "v"},
      {K::kDirectory, "/device/vif/0", std::string("state\0", 6)}};
  for (std::size_t doomed_at = 0; doomed_at < add_device.size(); ++doomed_at) {
    Branch branch(1, head_, Caller{});
    (void)run_in(branch, K::kRead, "/input");
    for (std::size_t i = 0; const auto& [kind, path, reply] : add_device) {
      if (i++ >= doomed_at) run_outside(K::kWrite, "/input", std::to_string(seq_));
      branch.rebase(head_);
      EXPECT_EQ(run_in(branch, kind, path), reply) << path << ", doomed at " << doomed_at;
    }
    EXPECT_EQ(end_transaction(branch), Decision::Kind::kConflict);
  }
}

TEST_F(BranchTest, Snapshots_MemoryIsBoundedWithThousandOpenTransactions) {
  constexpr int kNodes = 2000;
  constexpr std::size_t kLimit = 1U << 20;
  for (int i = 0; i < kNodes; ++i) {
    run_outside(OperationKind::kWrite, "/d/" + std::to_string(i / 50) + "/" + std::to_string(i),
                std::string(100, 'x'));
  }
  const std::size_t baseline_bytes = stats_.total_bytes;
  SnapshotLimits limits;
  limits.bytes = kLimit;
  BranchSet set(limits);
  std::vector<std::unique_ptr<Branch>> branches;
  std::size_t peak_bytes = 0;
  for (int round = 0; round < 100; ++round) {
    for (int i = 0; i < 10; ++i) {
      auto& branch = branches.emplace_back(std::make_unique<Branch>(1, head_, Caller{}));
      (void)run_in(*branch, OperationKind::kRead, "/d/1/60");
      set.add(*branch, round);
    }
    for (int i = 0; i < kNodes; ++i) {
      run_outside(OperationKind::kWrite, "/d/" + std::to_string(i / 50) + "/" + std::to_string(i),
                  std::string(100, static_cast<char>('a' + round % 26)));
      while (set.enforce(head_, round)) continue;
      peak_bytes = std::max(peak_bytes, head_.snapshot_bytes());
    }
  }
  EXPECT_EQ(branches.size(), 1000U);
  EXPECT_LE(set.bases(), limits.bases);
  // The documented bound is the limit plus the growth from one change before the next enforce().
  EXPECT_LE(peak_bytes, kLimit + 64 * 1024);
  EXPECT_LE(stats_.total_bytes, baseline_bytes + kLimit + 64 * 1024);
  for (auto& branch : branches) set.remove(*branch);
  branches.clear();
  EXPECT_EQ(head_.snapshot_bytes(), 0U);
}

TEST_F(BranchTest, Snapshots_NumberOfBasesIsBounded) {
  SnapshotLimits limits;
  limits.bases = 4;
  BranchSet set(limits);
  std::vector<std::unique_ptr<Branch>> branches;
  for (int i = 0; i < 50; ++i) {
    branches.push_back(std::make_unique<Branch>(1, head_, Caller{}));
    set.add(*branches.back(), 0);
    run_outside(OperationKind::kWrite, "/n" + std::to_string(i));
    (void)set.enforce(head_, 0);
    EXPECT_LE(set.bases(), 4U);
  }
}

TEST_F(BranchTest, Snapshots_OldBranchIsRebasedTransparently) {
  BranchSet set(SnapshotLimits{});
  run_outside(OperationKind::kWrite, "/a", "1");
  Branch branch(1, head_, Caller{});
  (void)run_in(branch, OperationKind::kRead, "/a");
  (void)run_in(branch, OperationKind::kWrite, "/b", "mine");
  set.add(branch, 0);
  run_outside(OperationKind::kWrite, "/c");
  (void)set.enforce(head_, 6'000'000);
  EXPECT_EQ(branch.base_seq(), head_.seq());
  EXPECT_FALSE(branch.doomed());
  EXPECT_EQ(run_in(branch, OperationKind::kRead, "/b"), "mine");
  EXPECT_EQ(end_transaction(branch), Decision::Kind::kCommit);
  set.remove(branch);
}

TEST_F(BranchTest, Conflict_RepeatedLongPathIsStillValidated) {
  const std::string path = "/" + std::string(300, 'p');
  run_outside(OperationKind::kWrite, path, "old");
  Branch unaffected(1, head_, Caller{});
  Branch reader(2, head_, Caller{});
  for (Branch* branch : {&unaffected, &reader}) {
    for (int i = 0; i < 2; ++i) (void)run_in(*branch, OperationKind::kGetPerms, path);
    (void)run_in(*branch, OperationKind::kWrite, "/result");
  }
  (void)run_in(reader, OperationKind::kRead, path);
  run_outside(OperationKind::kWrite, path, "new");
  EXPECT_EQ(end_transaction(reader), Decision::Kind::kConflict);
  EXPECT_EQ(end_transaction(unaffected), Decision::Kind::kCommit);
}

TEST_F(BranchTest, Conflict_MissingSpecialNodeNeverConflicts) {
  Branch branch(1, head_, Caller{});
  EXPECT_EQ(run_in(branch, OperationKind::kGetPerms, "@missing"), "ENOENT");
  (void)run_in(branch, OperationKind::kWrite, "/result");
  run_outside(OperationKind::kWrite, "/other");
  EXPECT_EQ(end_transaction(branch), Decision::Kind::kCommit);
}

// A node's generation is no substitute, because a write of the same value advances it too.
TEST_F(BranchTest, RecentChangesAreBoundedForRequestsAndTransactions) {
  const Branch open(1, head_, Caller{});
  std::vector<std::string> paths;
  std::vector<store::Change> changes;
  for (std::size_t i = 0; i < RecentChanges::kCapacity; ++i)
    paths.push_back("/" + std::to_string(i));
  for (const std::string& path : paths)
    changes.push_back(
        {.kind = store::ChangeKind::kCreate, .path = path, .value = {}, .perms = perms()});
  const auto expect_oldest_complete_start = [&](Seq start) {
    EXPECT_EQ(head_.changes_since(0).size(), RecentChanges::kCapacity);
    EXPECT_TRUE(head_.changes_since(start).is_complete());
    EXPECT_FALSE(head_.changes_since(start - 1).is_complete());
  };
  run_outside(OperationKind::kWrite, "/first");
  ASSERT_TRUE(head_.commit(changes, ++seq_, 0));
  expect_oldest_complete_start(1);
  run_outside(OperationKind::kWrite, "/last");
  expect_oldest_complete_start(2);
}

TEST_F(BranchTest, Conflict_EvictedCauseIsReportedAsUnknown) {
  const std::vector<std::pair<std::string, OperationKind>> changes{
      {"/written/leaf", OperationKind::kWrite},
      {"/removed/leaf", OperationKind::kRm},
      {"/parent/created", OperationKind::kWrite}};
  for (const char* path : {"/written/leaf", "/removed/leaf", "/parent", "/noise"}) {
    run_outside(OperationKind::kWrite, path, "old");
  }
  std::vector<std::unique_ptr<Branch>> branches;
  for (const auto& [path, kind] : changes) {
    Branch& branch = *branches.emplace_back(std::make_unique<Branch>(1, head_, Caller{}));
    (void)run_in(branch, OperationKind::kRead, path);
    (void)run_in(branch, OperationKind::kWrite, "/result");
  }
  for (const auto& [path, kind] : changes) run_outside(kind, path, "new", 7);
  run_outside(OperationKind::kWrite, "/parent/sibling");
  for (std::size_t i = 0; i < RecentChanges::kCapacity; ++i)
    run_outside(OperationKind::kWrite, "/noise", std::to_string(i));
  for (const auto& branch : branches) {
    ASSERT_EQ(end_transaction(*branch), Decision::Kind::kConflict);
    EXPECT_EQ(last_decision_.conflict->blocking_seq, 0U) << last_decision_.conflict->path;
    EXPECT_EQ(last_decision_.conflict->blocking_domid, kDomIdInvalid);
  }
}

TEST(OperationName, IsTheNameOfTheMessageType) {
  using protocol::MessageType;
  for (const auto& [kind, type] : {std::pair(OperationKind::kRead, MessageType::kRead),
                                   {OperationKind::kDirectory, MessageType::kDirectory},
                                   {OperationKind::kDirectoryPart, MessageType::kDirectoryPart},
                                   {OperationKind::kGetPerms, MessageType::kGetPerms},
                                   {OperationKind::kWrite, MessageType::kWrite},
                                   {OperationKind::kMkdir, MessageType::kMkdir},
                                   {OperationKind::kRm, MessageType::kRm},
                                   {OperationKind::kSetPerms, MessageType::kSetPerms}}) {
    EXPECT_EQ(operation_name(kind), protocol::message_name(type));
  }
}

// A new node inherits its parent's list, but its owner's domid may have more digits.
TEST_F(BranchTest, InheritedPermissionListMayBeTooLongForAReply) {
  const std::vector<protocol::PermEntry> longest(1365, {.access = protocol::Access::kBoth});
  Branch branch(1, head_, Caller{});
  const Operation set_perms{
      .kind = OperationKind::kSetPerms, .path = "/", .value = {}, .perms = table_.intern(longest)};
  ASSERT_TRUE(branch.execute(set_perms, scratch_).ok);
  ASSERT_EQ(end_transaction(branch), Decision::Kind::kCommit);
  const auto reply_for = [&](DomId domid) {
    Branch guest(2, head_, Caller{.domid = domid, .privileged = false});
    (void)run_in(guest, OperationKind::kMkdir, "/a");
    return run_in(guest, OperationKind::kGetPerms, "/a");
  };
  EXPECT_EQ(reply_for(12).size(), 4096U);
  EXPECT_EQ(reply_for(123), "E2BIG");
}

}  // namespace
}  // namespace vxs::transactions
