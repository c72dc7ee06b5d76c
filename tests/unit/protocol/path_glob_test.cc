// Tests the validation and matching of path patterns.

#include "protocol/path_glob.hh"

#include <gtest/gtest.h>

#include <cctype>
#include <span>
#include <string>
#include <vector>

namespace vxs::protocol {
namespace {

TEST(PathGlob, AcceptsOnlyAbsolutePathsWithOptionalWildcards) {
  for (const char* good :
       {"/", "/a", "/a/*", "/*", "/**", "/a/**/b", "/vm/*/rtc/time-*", "/a@b_C-9"})
    EXPECT_TRUE(is_path_glob(good)) << good;
  for (const char* bad : {"", "a", "*", "//", "/a/", "/a//b", "/a**", "/***", "/a.b", "/a b",
                          "/[a]", "/a?", "@releaseDomain", "/a\n"})
    EXPECT_FALSE(is_path_glob(bad)) << bad;
  EXPECT_TRUE(is_path_glob("/" + std::string(3071, 'a')));
  EXPECT_FALSE(is_path_glob("/" + std::string(3072, 'a')));
}

TEST(PathGlob, SingleStarMatchesWithinOneComponent) {
  EXPECT_TRUE(path_glob_matches("/vm/*/secret", "/vm/1/secret"));
  EXPECT_FALSE(path_glob_matches("/vm/*/secret", "/vm/secret"));
  EXPECT_FALSE(path_glob_matches("/vm/*/secret", "/vm/1/2/secret"));
  EXPECT_FALSE(path_glob_matches("/vm/*", "/vm"));
  EXPECT_FALSE(path_glob_matches("/vm/*", "/vm/1/2"));
  EXPECT_TRUE(path_glob_matches("/a*b*c", "/abxbc"));
  EXPECT_TRUE(path_glob_matches("/a*", "/a"));
  EXPECT_FALSE(path_glob_matches("/a*b*c", "/abxbcd"));
  EXPECT_FALSE(path_glob_matches("/a", "/ab"));
  EXPECT_FALSE(path_glob_matches("/ab", "/a"));
}

TEST(PathGlob, DoubleStarMatchesAnyNumberOfComponents) {
  EXPECT_TRUE(path_glob_matches("/a/**", "/a"));
  EXPECT_TRUE(path_glob_matches("/a/**", "/a/b/c"));
  EXPECT_FALSE(path_glob_matches("/a/**", "/ab"));
  EXPECT_TRUE(path_glob_matches("/**/pw", "/pw"));
  EXPECT_TRUE(path_glob_matches("/**/pw", "/a/pw/b/pw"));
  EXPECT_FALSE(path_glob_matches("/**/pw", "/a/pw/b"));
  EXPECT_TRUE(path_glob_matches("/**/a/*/b/**", "/a/a/x/b"));
  EXPECT_TRUE(path_glob_matches("/**", "/"));
  EXPECT_TRUE(path_glob_matches("/", "/"));
  EXPECT_FALSE(path_glob_matches("/", "/a"));
  EXPECT_FALSE(path_glob_matches("/*", "/"));
  EXPECT_FALSE(path_glob_matches("/**", "@releaseDomain"));
}

TEST(PathGlob, PathologicalPatternCompletesQuickly) {
  std::string glob;
  for (int i = 0; i < 500; ++i) glob += "/**/a";
  std::string path;
  for (int i = 0; i < 1500; ++i) path += "/a";
  EXPECT_TRUE(path_glob_matches(glob, path));
  EXPECT_FALSE(path_glob_matches(glob + "/b", path));
}

TEST(PathGlob, SubtreeMatchesIfThePathOrADescendantCan) {
  for (const char* path : {"/", "/vm", "/vm/1", "/vm/1/secret"})
    EXPECT_TRUE(path_glob_matches_subtree("/vm/*/secret", path)) << path;
  for (const char* path : {"/local", "/vm/1/other", "/vm/1/secret/below", "@releaseDomain"})
    EXPECT_FALSE(path_glob_matches_subtree("/vm/*/secret", path)) << path;
  EXPECT_TRUE(path_glob_matches_subtree("/vm/**/secret", "/vm/1/other"));
  EXPECT_FALSE(path_glob_matches_subtree("/", "/a"));
  EXPECT_FALSE(path_glob_matches_subtree("/**", "@releaseDomain"));
}

TEST(PathGlob, AcceptsExactlyTheCharactersOfPathsAndTheStar) {
  for (int c = 0; c < 256; ++c) {
    const char byte = static_cast<char>(c);
    const bool is_valid = (c < 128 && std::isalnum(c) != 0) ||
                          std::string_view("-_@*").find(byte) != std::string_view::npos;
    EXPECT_EQ(is_path_glob(std::string("/a") + byte), is_valid) << c;
  }
}

using GlobNames = std::span<const std::string_view>;

bool glob_name_matches(std::string_view glob, std::string_view name) {
  if (glob.empty()) return name.empty();
  if (glob[0] == '*' && glob_name_matches(glob.substr(1), name)) return true;
  return !name.empty() && (glob[0] == '*' || glob[0] == name[0]) &&
         glob_name_matches(glob.substr(glob[0] == '*' ? 0 : 1), name.substr(1));
}

// The definition of a match. With `is_subtree`, the path may be extended.
bool glob_names_match(GlobNames glob, GlobNames path, bool is_subtree) {
  if (path.empty() && (glob.empty() || is_subtree)) return true;
  if (glob.empty()) return false;
  const bool is_globstar = glob[0] == "**";
  if (is_globstar && glob_names_match(glob.subspan(1), path, is_subtree)) return true;
  return !path.empty() && glob_name_matches(glob[0], path[0]) &&
         glob_names_match(glob.subspan(is_globstar ? 0 : 1), path.subspan(1), is_subtree);
}

TEST(PathGlob, AgreesWithTheRecursiveDefinitionOnAllShortPaths) {
  using Path = std::pair<std::string, std::vector<std::string_view>>;
  const auto all_paths = [](std::initializer_list<std::string_view> names) {
    std::vector<Path> paths{{"/", {}}};
    for (std::size_t i = 0; paths[i].second.size() < 3; ++i) {
      for (const std::string_view name : names) {
        Path child = paths[i];
        child.first.append(i == 0 ? "" : "/").append(name);
        child.second.push_back(name);
        paths.push_back(std::move(child));
      }
    }
    return paths;
  };
  const std::vector<Path> paths = all_paths({"a", "b", "aab", "abab"});
  for (const auto& [glob, patterns] : all_paths({"a", "*", "**", "*ab", "a*", "a*b*b"})) {
    for (const auto& [path, names] : paths) {
      ASSERT_EQ(path_glob_matches(glob, path), glob_names_match(patterns, names, false))
          << glob << ' ' << path;
      ASSERT_EQ(path_glob_matches_subtree(glob, path), glob_names_match(patterns, names, true))
          << glob << ' ' << path;
    }
  }
}

}  // namespace
}  // namespace vxs::protocol
