// Tests for NodeIndex, which is built incrementally after a restart while the tree keeps changing.
#include "daemon/server/domains/node_index.hh"

#include <gtest/gtest.h>

#include <array>
#include <random>
#include <string>
#include <vector>

#include "tests/unit/daemon/server/domains/owned_nodes.hh"

namespace vxs::test {
namespace {

using daemon::NodeIndex;
using protocol::PermEntry;
using store::Change;
using store::ChangeKind;

class Index : public testing::Test {
 protected:
  [[nodiscard]] store::PermRef perms(DomId owner, DomId reader) {
    const std::vector<PermEntry> entries{{.domid = owner, .access = protocol::Access::kNone},
                                         {.domid = reader, .access = protocol::Access::kRead}};
    return table_.intern(entries);
  }
  void change(ChangeKind kind, const std::string& path, DomId owner = 0) {
    const Change change{
        .kind = kind, .path = path, .value = {}, .perms = perms(owner, DomId(owner + 1))};
    ASSERT_TRUE(tree_.apply(change, ++seq_)) << path;
    index_.apply(std::span(&change, 1));
  }
  // Applies a random change that is valid for the current tree.
  void apply_random_change() {
    std::vector<std::string> paths;
    tree_.walk([&](std::string_view path, const store::Node&) {
      paths.emplace_back(path);
      return true;
    });
    const std::string& path = paths[random_() % paths.size()];
    const auto owner = static_cast<DomId>(random_() % 5);
    switch (random_() % 4) {
      case 0:
        if (path != "/") return change(ChangeKind::kRemove, path);
        [[fallthrough]];
      case 1:
        return change(ChangeKind::kSetPerms, path, owner);
      default: {
        const std::string child =
            (path == "/" ? path : path + "/") + "n" + std::to_string(random_() % 8);
        if (tree_.find(child) == nullptr) change(ChangeKind::kCreate, child, owner);
      }
    }
  }

  void expect_index_matches_tree() {
    for (DomId domid = 1; domid < 7; ++domid) {
      EXPECT_EQ(nodes_from_index(index_, domid), nodes_from_tree(tree_, domid)) << domid;
    }
  }

  store::PermTable table_;
  store::TreeStats stats_;
  daemon::Domains domains_{0, {}};
  store::Tree tree_{stats_, perms(0, 0), perms(0, 0), perms(0, 0)};
  NodeIndex index_{domains_, tree_};
  std::mt19937 random_{7};
  Seq seq_ = 0;
};

TEST_F(Index, MatchesTreeWhenBuiltDuringChanges) {
  for (int round = 0; round < 200; ++round) {
    for (int i = 0; i < 40; ++i) apply_random_change();
    index_.start_build();
    EXPECT_FALSE(index_.complete());
    for (int steps = 0; !index_.build(3); ++steps) {
      ASSERT_LT(steps, 10'000);
      apply_random_change();
    }
    EXPECT_TRUE(index_.complete());
    for (int i = 0; i < 10; ++i) apply_random_change();
    expect_index_matches_tree();
    if (HasFailure()) return;
  }
}

TEST_F(Index, FinishCompletesPartialBuild) {
  for (int i = 0; i < 300; ++i) apply_random_change();
  index_.start_build();
  (void)index_.build(2);
  index_.finish();
  expect_index_matches_tree();
}

TEST_F(Index, RestartingBuildDiscardsPartialIndex) {
  for (int i = 0; i < 300; ++i) apply_random_change();
  index_.start_build();
  (void)index_.build(20);
  index_.start_build();
  index_.finish();
  expect_index_matches_tree();
}

TEST_F(Index, StoresOnlyNodesThatAddAGuest) {
  change(ChangeKind::kCreate, "/vm", 3);
  for (int i = 0; i < 100; ++i) change(ChangeKind::kCreate, "/vm/" + std::to_string(i), 3);
  EXPECT_EQ(index_.size(), 1U);
  EXPECT_EQ(nodes_from_index(index_, 3).size(), 101U);
  EXPECT_EQ(nodes_from_index(index_, 4).size(), 0U);
}

TEST_F(Index, FindsTheNodesInADomainPathWithoutStoringThem) {
  const std::string home = "/local/domain/3";
  const std::vector<std::string> paths{"/local",
                                       "/local/domain",
                                       home,
                                       home + "/attr",
                                       home + "/control",
                                       home + "/control/a",
                                       home + "/control/a/b",
                                       home + "/control/a/b/c"};
  for (const std::string& path : paths) change(ChangeKind::kCreate, path);
  for (const char* key : {"/attr", "/control/a"}) change(ChangeKind::kSetPerms, home + key, 3);
  EXPECT_EQ(index_.size(), 0U);
  for (int i = 0; i < 2000 && !HasFailure(); ++i) {
    expect_index_matches_tree();
    std::vector<std::string> visited;
    index_.visit_owned(3, [&](std::string_view path, const store::Node&) {
      for (const std::string& earlier : visited) EXPECT_FALSE(earlier.starts_with(path)) << path;
      visited.emplace_back(path);
      return NodeIndex::Next::kChildren;
    });
    const std::string& path = paths[random_() % paths.size()];
    change(ChangeKind::kSetPerms, path, std::array<DomId, 3>{0, 3, 4}[random_() % 3]);
  }
}

TEST_F(Index, FindsChildrenOfLargeDirectoryAfterItsPermissionsChange) {
  change(ChangeKind::kCreate, "/vm", 3);
  for (int i = 0; i < 100; ++i) change(ChangeKind::kCreate, "/vm/" + std::to_string(i), 3);
  for (const int owner : {1, 5, 3, 0}) {
    change(ChangeKind::kSetPerms, "/vm", DomId(owner));
    change(ChangeKind::kCreate, "/vm/new" + std::to_string(owner), DomId(owner));
    expect_index_matches_tree();
  }
  change(ChangeKind::kRemove, "/vm");
  EXPECT_EQ(index_.size(), 0U);
}

}  // namespace
}  // namespace vxs::test
