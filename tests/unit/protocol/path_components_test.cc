// Tests the helpers that split paths into components.
//
// IDs such as D19 in test names refer to docs/internals/conformance.md.

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "protocol/path.hh"

namespace vxs::protocol {
namespace {

std::vector<std::string_view> components(std::string_view path) {
  std::vector<std::string_view> all;
  for (const std::string_view name : PathComponents(path)) all.push_back(name);
  return all;
}

using Names = std::vector<std::string_view>;

TEST(PathComponents, YieldsComponentsInOrder) {
  EXPECT_EQ(components("/"), Names{});
  EXPECT_EQ(components("/a"), Names{"a"});
  EXPECT_EQ(components("/a/bc/a"), (Names{"a", "bc", "a"}));
  EXPECT_EQ(components("@releaseDomain"), Names{"@releaseDomain"});
  EXPECT_EQ(components("@releaseDomain/5"), (Names{"@releaseDomain", "5"}));
}

TEST(PathComponents, ViewsPointIntoPath) {
  const std::string path = "/local/domain";
  EXPECT_EQ(PathComponents(path).begin()->data(), path.data() + 1);
}

TEST(PathComponents, HandlesThousandComponents) {
  std::string path;
  for (int i = 0; i < 1000; ++i) path += "/x";
  EXPECT_EQ(components(path).size(), 1000U);
}

TEST(Parent, RemovesLastComponent) {
  EXPECT_EQ(parent_path("/a/b"), "/a");
  EXPECT_EQ(parent_path("/a"), "/");
  EXPECT_EQ(parent_path("/"), "");
}

TEST(Parent, D19_SpecialNodeHasRootAsParent) {
  EXPECT_EQ(parent_path("@releaseDomain"), "/");
  EXPECT_EQ(parent_path("@releaseDomain/5"), "@releaseDomain");
}

TEST(BaseName, ReturnsLastComponent) {
  EXPECT_EQ(base_name("/a/b"), "b");
  EXPECT_EQ(base_name("/a"), "a");
  EXPECT_EQ(base_name("/"), "");
  EXPECT_EQ(base_name("@releaseDomain"), "@releaseDomain");
}

TEST(CommonAncestor, ComparesWholeComponents) {
  EXPECT_EQ(common_ancestor("/a/b/c", "/a/b/d"), "/a/b");
  EXPECT_EQ(common_ancestor("/a/b/c", "/a/bc"), "/a");
  EXPECT_EQ(common_ancestor("/a/b", "/a/bc"), "/a");
  EXPECT_EQ(common_ancestor("/a/b", "/a/b/c"), "/a/b");
  EXPECT_EQ(common_ancestor("/a/b/c", "/a/b"), "/a/b");
  EXPECT_EQ(common_ancestor("/a/b", "/a/b"), "/a/b");
  EXPECT_EQ(common_ancestor("/ab", "/ac"), "/");
  EXPECT_EQ(common_ancestor("/", "/a"), "/");
  EXPECT_EQ(common_ancestor("backend/vif/1", "backend/vbd/1"), "backend");
  EXPECT_EQ(common_ancestor("device", "data"), "");
}

}  // namespace
}  // namespace vxs::protocol
