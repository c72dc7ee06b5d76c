// Tests the tree's exception safety by making each allocation of a change fail in turn.
#include <gtest/gtest.h>

#include <array>
#include <new>
#include <span>

#include "store/tree/child_set.hh"
#include "tests/support/store/tree_model.hh"
#include "tests/unit/store/tree/tree_failing_new.hh"

namespace vxs::store::test {
namespace {

class TreeMemory : public ::testing::Test {
 protected:
  TreeMemory() {
    stats_.pool.set_limit(0);  // disable pooling so that every block comes from operator new
    const std::array<protocol::PermEntry, 1> entries{{{0, protocol::Access::kNone, 0}}};
    perms_ = table_.intern(entries);
  }
  [[nodiscard]] Tree make_tree(std::size_t children) {
    Tree tree(stats_, perms_, perms_, perms_);
    EXPECT_TRUE(tree.apply({ChangeKind::kCreate, false, "/dir", "", perms_}, 1));
    for (std::size_t i = 0; i < children; ++i) {
      const std::string path = "/dir/child" + std::to_string(i);
      EXPECT_TRUE(tree.apply({ChangeKind::kCreate, false, path, "value", perms_}, 1));
      EXPECT_TRUE(tree.apply({ChangeKind::kCreate, false, path + "/leaf", "value", perms_}, 1));
    }
    return tree;
  }
  /// Applies `change` repeatedly, failing its first allocation, then its second, and so on until it
  /// succeeds. Checks that each failure leaves the tree unchanged.
  void expect_strong_guarantee(std::size_t children, bool shared, const Change& change) {
    expect_strong_guarantee(children, shared, std::span(&change, 1));
  }
  void expect_strong_guarantee(std::size_t children, bool shared, std::span<const Change> run) {
    for (long fail_at = 0;; ++fail_at) {
      ASSERT_LT(fail_at, 1'000);
      Tree tree = make_tree(children);
      const Tree snapshot = shared ? tree : Tree(stats_, perms_, perms_, perms_);
      const std::uint64_t before = tree.state_hash();
      const std::size_t count = tree.node_count();
      bool threw = false;
      fail_allocation(fail_at);
      try {
        ASSERT_TRUE(tree.apply_run(run, 2));
      } catch (const std::bad_alloc&) {
        threw = true;
      }
      const bool failed = allocation_failed();
      fail_allocation(-1);
      if (threw) {
        ASSERT_EQ(tree.state_hash(), before) << fail_at;
        ASSERT_EQ(tree.node_count(), count) << fail_at;
        ASSERT_EQ(tree.same_version(snapshot), shared) << fail_at;
      }
      if (shared) {
        ASSERT_EQ(snapshot.state_hash(), before) << fail_at;
        const std::size_t reachable = tree.bytes();
        tree = Tree(stats_, perms_, perms_, perms_);
        ASSERT_EQ(stats_.total_bytes, snapshot.bytes() + tree.bytes()) << fail_at;
        ASSERT_GT(reachable, 0U);
      } else {
        ASSERT_EQ(stats_.total_bytes, snapshot.bytes() + tree.bytes()) << fail_at;
        // The tree must remain usable.
        if (threw) {
          ASSERT_TRUE(tree.apply_run(run, 2));
          ASSERT_EQ(stats_.total_bytes, snapshot.bytes() + tree.bytes()) << fail_at;
        }
      }
      if (!failed) break;
    }
    ASSERT_EQ(stats_.total_bytes, 0U);
    ASSERT_EQ(stats_.total_nodes, 0U);
  }

  PermTable table_;
  PermRef perms_;
  TreeStats stats_;
};

class TreeMemoryByChildCount : public TreeMemory,
                               public ::testing::WithParamInterface<std::size_t> {};

TEST_P(TreeMemoryByChildCount, FailedAllocationLeavesTreeUnchanged) {
  const std::size_t children = GetParam();
  const std::string last = "/dir/child" + std::to_string(children - 1);
  const std::string big(3'000, 'v');
  for (const bool shared : {false, true}) {
    expect_strong_guarantee(children, shared,
                            {ChangeKind::kCreate, false, "/dir/new", "v", perms_});
    expect_strong_guarantee(children, shared,
                            {ChangeKind::kCreate, false, last + "/new", big, perms_});
    expect_strong_guarantee(children, shared, {ChangeKind::kWrite, false, last + "/leaf", big, {}});
    expect_strong_guarantee(children, shared, {ChangeKind::kWrite, false, last, big, {}});
    expect_strong_guarantee(children, shared, {ChangeKind::kRemove, false, last, {}, {}});
    expect_strong_guarantee(children, shared, {ChangeKind::kRemove, false, "/dir", {}, {}});
    expect_strong_guarantee(children, shared, {ChangeKind::kSetPerms, false, last, {}, perms_});
    expect_strong_guarantee(children, shared,
                            {ChangeKind::kSetPerms, false, "@releaseDomain", {}, perms_});
  }
}

TEST_P(TreeMemoryByChildCount, FailedAllocationInRunCreatesNoNodes) {
  const std::size_t children = GetParam();
  const std::string big(3'000, 'v');
  const std::array<Change, 4> run{{{ChangeKind::kCreate, true, "/dir/new", "", perms_},
                                   {ChangeKind::kCreate, true, "/dir/new/a", big, perms_},
                                   {ChangeKind::kCreate, true, "/dir/new/a/b", "", perms_},
                                   {ChangeKind::kCreate, false, "/dir/new/a/b/c", "v", perms_}}};
  ASSERT_EQ(run_length(run), run.size());
  for (const bool shared : {false, true}) expect_strong_guarantee(children, shared, run);
}

// A removal shrinks and converts the child set only if it gets the memory for that.
TEST_P(TreeMemoryByChildCount, DirectoryCanBeEmptiedWithoutOptionalMemory) {
  const std::size_t children = GetParam();
  const auto path = [](std::size_t i) { return "/dir/child" + std::to_string(i); };
  Tree tree = make_tree(children);
  for (std::size_t left = children; left-- > 0;) {
    fail_optional_allocations(true);
    const bool is_removed = tree.apply({ChangeKind::kRemove, false, path(left), {}, {}}, 1);
    fail_optional_allocations(false);
    ASSERT_TRUE(is_removed) << left;
    ASSERT_EQ(tree.find(path(left)), nullptr);
    ASSERT_EQ(stats_.total_bytes, tree.bytes()) << left;
    if (left > kDemoteCount && left % 64 != 0) continue;
    for (std::size_t i = 0; i < left; ++i) ASSERT_NE(tree.find(path(i)), nullptr) << left;
    ASSERT_EQ(tree.state_hash(), make_tree(left).state_hash()) << left;
  }
  EXPECT_TRUE(tree.apply({ChangeKind::kCreate, false, path(0), "", perms_}, 1));
  EXPECT_EQ(tree.find("/dir")->child_count(), 1U);
}

// Blocks that a large child set allocated for the new child may remain after the failure, and must
// still be counted.
TEST_F(TreeMemory, Bug_FailedRunKeepsParentByteCountAccurate) {
  const std::array<Change, 2> run{{{ChangeKind::kCreate, true, "/dir/new", "", perms_},
                                   {ChangeKind::kCreate, false, "/dir/new/a", "v", perms_}}};
  for (std::size_t children = kMaxSmallCount; children < kMaxSmallCount + 120; ++children) {
    expect_strong_guarantee(children, false, run);
  }
}

INSTANTIATE_TEST_SUITE_P(ChildCounts, TreeMemoryByChildCount,
                         ::testing::Values(1, 2, kDemoteCount + 1, kMaxSmallCount,
                                           kMaxSmallCount + 1, 64, 1'100));

}  // namespace
}  // namespace vxs::store::test
