// Tests each rule that determines which watches match a path.
//
// IDs such as D1 in test names refer to docs/internals/conformance.md.
#include "daemon/server/watches/watch_index.hh"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

namespace vxs::daemon {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

class WatchIndexTest : public ::testing::Test {
 protected:
  [[nodiscard]] std::vector<std::uint64_t> matches(std::string_view path) const {
    std::vector<std::uint64_t> ids;
    index_.match(path, [&ids](std::uint64_t id) { ids.push_back(id); });
    return ids;
  }
  [[nodiscard]] std::vector<std::string> subtree_matches(std::string_view path,
                                                         bool children_first) const {
    std::vector<std::string> found;
    index_.match_subtree_exact(path, children_first,
                               [&found](std::uint64_t id, std::string_view watched) {
                                 found.push_back(std::to_string(id) + std::string(watched));
                               });
    return found;
  }

  BasicWatchIndex<std::uint64_t> index_;
};

TEST_F(WatchIndexTest, D1_MatchesPathAndDescendantsAtComponentBoundaries) {
  index_.add("/a/b", {}, 1);
  EXPECT_THAT(matches("/a/b"), ElementsAre(1));
  EXPECT_THAT(matches("/a/b/c/d"), ElementsAre(1));
  EXPECT_THAT(matches("/a"), IsEmpty());
  EXPECT_THAT(matches("/"), IsEmpty());
  EXPECT_THAT(matches("/a/bc"), IsEmpty());
  EXPECT_THAT(matches("/a/c"), IsEmpty());
  EXPECT_THAT(matches("/x/a/b"), IsEmpty());
  EXPECT_THAT(matches(""), IsEmpty());
}

TEST_F(WatchIndexTest, D1_RootMatchesAllAbsolutePathsButNoSpecialPaths) {
  index_.add("/", {}, 1);
  EXPECT_THAT(matches("/"), ElementsAre(1));
  EXPECT_THAT(matches("/a/b/c"), ElementsAre(1));
  EXPECT_THAT(matches("@releaseDomain"), IsEmpty());
}

TEST_F(WatchIndexTest, D2_DepthLimitsMatchingLevels) {
  index_.add("/a", 0, 1);
  index_.add("/a", 1, 2);
  index_.add("/a", 2, 3);
  index_.add("/a", {}, 4);
  index_.add("/a", ~std::uint32_t{0}, 5);
  EXPECT_THAT(matches("/a"), UnorderedElementsAre(1, 2, 3, 4, 5));
  EXPECT_THAT(matches("/a/b"), UnorderedElementsAre(2, 3, 4, 5));
  EXPECT_THAT(matches("/a/b/c"), UnorderedElementsAre(3, 4, 5));
  EXPECT_THAT(matches("/a/b/c/d"), UnorderedElementsAre(4, 5));
}

TEST_F(WatchIndexTest, D2_DepthOneOnRootMatchesOnlyRootAndChildren) {
  index_.add("/", 1, 1);
  index_.add("/", 0, 2);
  EXPECT_THAT(matches("/"), UnorderedElementsAre(1, 2));
  EXPECT_THAT(matches("/a"), ElementsAre(1));
  EXPECT_THAT(matches("/a/b"), IsEmpty());
}

TEST_F(WatchIndexTest, D5_SubtreeMatchesWatchesStrictlyBelowRegardlessOfDepth) {
  index_.add("/", {}, 1);
  index_.add("/a", {}, 2);
  index_.add("/a/b", 0, 3);
  index_.add("/a/b/c", 5, 4);
  index_.add("/a/bb", {}, 5);
  index_.add("/ab", {}, 6);
  EXPECT_THAT(subtree_matches("/a", true), ElementsAre("4/a/b/c", "3/a/b", "5/a/bb"));
  EXPECT_THAT(subtree_matches("/a/b", true), ElementsAre("4/a/b/c"));
  EXPECT_THAT(subtree_matches("/a/b/c", true), IsEmpty());
  EXPECT_THAT(subtree_matches("/a/x", true), IsEmpty());
  EXPECT_THAT(subtree_matches("/", true), ElementsAre("4/a/b/c", "3/a/b", "5/a/bb", "2/a", "6/ab"));
}

TEST_F(WatchIndexTest, D11_SubtreeOrderIsParentsFirstForTransactions) {
  for (const auto& [path, id] :
       {std::pair{"/a/b/c", 1}, {"/a/b", 2}, {"/a/z/y/x", 3}, {"/a/b-", 4}}) {
    index_.add(path, {}, static_cast<std::uint64_t>(id));
  }
  EXPECT_THAT(subtree_matches("/a", false), ElementsAre("2/a/b", "1/a/b/c", "4/a/b-", "3/a/z/y/x"));
  EXPECT_THAT(subtree_matches("/a", true), ElementsAre("1/a/b/c", "2/a/b", "4/a/b-", "3/a/z/y/x"));
}

TEST_F(WatchIndexTest, D5_SubtreeMatchesFromPathInsideTrieEdge) {
  index_.add("/a/b/c/d", {}, 1);
  EXPECT_THAT(subtree_matches("/a", true), ElementsAre("1/a/b/c/d"));
  EXPECT_THAT(subtree_matches("/a/b/c", true), ElementsAre("1/a/b/c/d"));
  EXPECT_THAT(subtree_matches("/a/b/c/d", true), IsEmpty());
  EXPECT_THAT(subtree_matches("/a/b/cc", true), IsEmpty());
  EXPECT_THAT(subtree_matches("/a/b/", true), IsEmpty());
}

TEST_F(WatchIndexTest, D5_SubtreeOrderIsIndependentOfRegistrationOrder) {
  std::vector<std::string> paths{"/d/1", "/d/1/a", "/d/10", "/d/2/x/y", "/d/2", "/d/0"};
  const auto found = [&paths] {
    BasicWatchIndex<std::uint64_t> index;
    for (const std::string& path : paths) index.add(path, {}, 7);
    std::vector<std::string> order;
    index.match_subtree_exact("/", true, [&order](std::uint64_t, std::string_view watched) {
      order.emplace_back(watched);
    });
    return order;
  };
  const std::vector<std::string> first = found();
  EXPECT_THAT(first, ElementsAre("/d/0", "/d/1/a", "/d/1", "/d/10", "/d/2/x/y", "/d/2"));
  std::ranges::sort(paths);
  do {
    ASSERT_EQ(found(), first);
  } while (std::ranges::next_permutation(paths).found);
}

TEST_F(WatchIndexTest, D11_SkipsAlreadyVisitedSubtrees) {
  for (const auto& [path, id] :
       {std::pair{"/a/b/c/d", 1}, {"/a/b/c/e", 2}, {"/a/b", 3}, {"/a/x", 4}, {"/y", 5}}) {
    index_.add(path, {}, static_cast<std::uint64_t>(id));
  }
  WatchTrie::VisitedSet visited;
  const auto unvisited_below = [&](std::string_view path) {
    std::vector<std::uint64_t> found;
    index_.match_subtree_exact(
        path, false, [&found](std::uint64_t id) { found.push_back(id); }, &visited);
    return found;
  };
  EXPECT_THAT(unvisited_below("/a/b/c/e"),
              IsEmpty());  // only watches strictly below the path match
  EXPECT_THAT(unvisited_below("/a/b/c"), ElementsAre(1));
  EXPECT_THAT(unvisited_below("/a/b/c"), IsEmpty());
  EXPECT_THAT(unvisited_below("/a"), ElementsAre(3, 4));
  EXPECT_THAT(unvisited_below("/a/b"), IsEmpty());
  EXPECT_THAT(unvisited_below("/"), ElementsAre(5));
}

TEST_F(WatchIndexTest, D8_SkipsRemainingWatchesOfRejectedOwner) {
  for (std::uint64_t id = 1; id <= 9; ++id) index_.add("/a", {}, id, id % 3);
  index_.add("/a/b", {}, 10, 1);
  std::vector<std::uint64_t> visited_ids;
  const auto accept_owner_0 = [&visited_ids](std::uint64_t id) {
    visited_ids.push_back(id);
    return id % 3 == 0;
  };
  index_.match("/a/b", accept_owner_0);
  EXPECT_THAT(visited_ids, ElementsAre(3, 6, 9, 1, 2, 10));
  visited_ids.clear();
  index_.match_subtree_exact("/", false, accept_owner_0);
  EXPECT_THAT(visited_ids, ElementsAre(3, 6, 9, 1, 2, 10));
  EXPECT_FALSE(index_.remove("/a", 5, 1)) << "the watch has a different owner";
  EXPECT_TRUE(index_.remove("/a", 5, 2));
}

TEST_F(WatchIndexTest, D18_PlainSpecialEventsMatchWatchesWithoutDepth) {
  index_.add("@releaseDomain", {}, 1);
  index_.add("@releaseDomain", 0, 2);
  index_.add("@releaseDomain", 1, 3);
  index_.add("@releaseDomain/5", {}, 4);
  index_.add("@introduceDomain", {}, 5);
  EXPECT_THAT(matches("@releaseDomain"), ElementsAre(1));
  EXPECT_THAT(matches("@introduceDomain"), ElementsAre(5));
  EXPECT_THAT(matches("@other"), IsEmpty());
}

TEST_F(WatchIndexTest, D18_PerDomainEventsMatchWatchesWithDepthOrSameDomid) {
  index_.add("@releaseDomain", {}, 1);
  index_.add("@releaseDomain", 0, 2);
  index_.add("@releaseDomain", 1, 3);
  index_.add("@releaseDomain", 2, 4);
  index_.add("@releaseDomain/5", {}, 5);
  index_.add("@releaseDomain/55", {}, 6);
  index_.add("@introduceDomain/5", {}, 7);
  EXPECT_THAT(matches("@releaseDomain/5"), UnorderedElementsAre(3, 4, 5));
  EXPECT_THAT(matches("@releaseDomain/6"), UnorderedElementsAre(3, 4));
  EXPECT_THAT(matches("@introduceDomain/5"), ElementsAre(7));
}

TEST_F(WatchIndexTest, RemovedWatchesStopMatchingAndFreeMemory) {
  const std::size_t empty_bytes = index_.bytes();
  EXPECT_FALSE(index_.remove("/a", 1));
  index_.add("/a/b/c", {}, 1);
  index_.add("/a/b/c", {}, 2);
  index_.add("/a/b", {}, 1);
  index_.add("/", {}, 1);
  index_.add("@releaseDomain/5", {}, 1);
  EXPECT_EQ(index_.size(), 5U);
  EXPECT_GT(index_.bytes(), empty_bytes);
  EXPECT_FALSE(index_.remove("/a", 1));  // a prefix of watched paths, but not watched
  EXPECT_FALSE(index_.remove("/a/b/c", 3));
  EXPECT_TRUE(index_.remove("/a/b/c", 1));
  EXPECT_FALSE(index_.remove("/a/b/c", 1));
  EXPECT_THAT(matches("/a/b/c"), UnorderedElementsAre(1, 1, 2));
  EXPECT_TRUE(index_.remove("/a/b", 1));
  EXPECT_TRUE(index_.remove("/a/b/c", 2));
  EXPECT_TRUE(index_.remove("/", 1));
  EXPECT_TRUE(index_.remove("@releaseDomain/5", 1));
  EXPECT_EQ(index_.size(), 0U);
  EXPECT_EQ(index_.bytes(), empty_bytes);
}

TEST_F(WatchIndexTest, DeepWatchUsesLittleMoreMemoryThanItsPath) {
  std::string path;
  for (int i = 0; i < 1'500; ++i) path += "/x";
  const std::size_t empty_bytes = index_.bytes();
  index_.add(path, {}, 1);
  EXPECT_LT(index_.bytes() - empty_bytes, path.size() + 300);
  EXPECT_THAT(matches(path), ElementsAre(1));
  EXPECT_THAT(matches(path + "/y"), ElementsAre(1));
  EXPECT_THAT(matches(path.substr(0, path.size() - 2)), IsEmpty());
  // Adding and removing watches on prefixes splits and merges the trie's edges.
  for (std::size_t length = 2; length < path.size(); length += 2) {
    index_.add(path.substr(0, length), {}, length);
  }
  EXPECT_EQ(matches(path).size(), 1'500U);
  EXPECT_EQ(subtree_matches("/x", true).size(), 1'499U);
  for (std::size_t length = 2; length < path.size(); length += 2) {
    ASSERT_TRUE(index_.remove(path.substr(0, length), length));
  }
  EXPECT_THAT(matches(path), ElementsAre(1));
  EXPECT_LT(index_.bytes() - empty_bytes, path.size() + 50'000);  // the hash table does not shrink
}

TEST(WatchTrie, HasAtMostTwoNodesPerWatchedPath) {
  WatchTrie trie;
  for (std::uint64_t i = 0; i < 1'000; ++i) {
    trie.add("/local/domain/" + std::to_string(i % 100) + "/device/" + std::to_string(i), {}, i);
  }
  EXPECT_LE(trie.node_count(), 2'000U);
  for (std::uint64_t i = 0; i < 1'000; ++i) {
    ASSERT_TRUE(trie.remove(
        "/local/domain/" + std::to_string(i % 100) + "/device/" + std::to_string(i), i));
  }
  EXPECT_EQ(trie.node_count(), 0U);
}

}  // namespace
}  // namespace vxs::daemon
