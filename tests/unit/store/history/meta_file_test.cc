#include "store/history/format/meta_file.hh"

#include <gtest/gtest.h>

namespace vxs::store {
namespace {

TEST(MetaFileTest, ParsesLine) {
  const auto line = meta_line_at("state 118.5 n5#1,r0,b7#stale\n", 0);
  ASSERT_TRUE(line);
  EXPECT_EQ(line->name, "state");
  EXPECT_EQ(line->created, (CreationKey{118, 5}));
  const auto perms = parse_permissions(line->permissions);
  ASSERT_TRUE(perms);
  ASSERT_EQ(perms->size(), 3U);
  EXPECT_EQ((*perms)[0], (protocol::PermEntry{5, protocol::Access::kNone, 1}));
  EXPECT_EQ((*perms)[1], (protocol::PermEntry{0, protocol::Access::kRead, 0}));
  EXPECT_EQ((*perms)[2], (protocol::PermEntry{7, protocol::Access::kBoth, kIncarnationStale}));
  EXPECT_EQ(format_permissions(*perms), line->permissions);
}

TEST(MetaFileTest, ParsesAttributesAndIgnoresUnknownOnes) {
  const auto line = meta_line_at(". 1.0 n0 future=7 fan layout=2 name=fan\n", 0);
  ASSERT_TRUE(line);
  EXPECT_TRUE(line->fanned_out);
  EXPECT_EQ(line->full_name, "fan");
  EXPECT_FALSE(meta_line_at("a 1.0 n0 name=fan\n", 0)->fanned_out);
}

TEST(MetaFileTest, RejectsMalformedInput) {
  for (const char* bad :
       {"", "\n", "a\n", "a 1.0\n", "a 1 n0\n", "a x.0 n0\n", "a 1.0 n0", " 1.0 n0\n"}) {
    EXPECT_FALSE(meta_line_at(bad, 0)) << bad;
  }
  for (const char* bad : {"", "q0", "n", "n0,", ",n0", "n65536", "n0#", "n0#x", "n-1"}) {
    EXPECT_FALSE(parse_permissions(bad)) << bad;
  }
}

TEST(MetaFileTest, FindsLineByExactName) {
  const std::string_view file = ". 1.0 n0\nstate2 1.1 n0\nstate 1.2 n5\n";
  ASSERT_TRUE(find_meta_line(file, "state"));
  EXPECT_EQ(find_meta_line(file, "state")->permissions, "n5");
  EXPECT_EQ(find_meta_line(file, ".")->permissions, "n0");
  EXPECT_FALSE(find_meta_line(file, "stat"));
  EXPECT_FALSE(find_meta_line("", "x"));
}

}  // namespace
}  // namespace vxs::store
