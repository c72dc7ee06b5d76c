#include "store/history/format/git_path.hh"

#include <gtest/gtest.h>

namespace vxs::store {
namespace {

bool default_fan_out(std::string_view, std::string_view directory) {
  return is_always_fanned_out(directory);
}

TEST(GitPath, DropsLeadingSlashWithoutFanOut) {
  EXPECT_EQ(git_path("/", default_fan_out), "");
  EXPECT_EQ(git_path("/tool", default_fan_out), "tool");
  EXPECT_EQ(git_path("/tool/xenstored/x@y", default_fan_out), "tool/xenstored/x@y");
}

TEST(GitPath, GroupsNumericNamesInHundreds) {
  EXPECT_EQ(git_path("/local/domain/5", default_fan_out), "local/domain/~0xx/5");
  EXPECT_EQ(git_path("/local/domain/99", default_fan_out), "local/domain/~0xx/99");
  EXPECT_EQ(git_path("/local/domain/100", default_fan_out), "local/domain/~1xx/100");
  EXPECT_EQ(git_path("/local/domain/1234/device", default_fan_out),
            "local/domain/~12xx/1234/device");
  EXPECT_EQ(git_path("/local/domain/0/backend/vif/7/0/state", default_fan_out),
            "local/domain/~0xx/0/backend/vif/~0xx/7/0/state");
}

TEST(GitPath, BucketsOtherNamesBySha256) {
  // The SHA-256 hash of "00" starts with f1, and that of "abc" with ba.
  EXPECT_EQ(git_path("/vm/00", default_fan_out), "vm/~f1/00");
  EXPECT_EQ(git_path("/vm/abc", default_fan_out), "vm/~ba/abc");
}

TEST(GitPath, LongNamesAreHashed) {
  const std::string name(201, 'a');
  const std::string hashed = git_name(name);
  EXPECT_EQ(hashed.size(), 66U);
  EXPECT_TRUE(is_hashed_name(hashed));
  EXPECT_FALSE(is_bucket_name(hashed));
  EXPECT_EQ(git_path("/x/" + name, default_fan_out), "x/" + hashed);
  EXPECT_EQ(git_path("/vm/" + name, default_fan_out), "vm/~" + hashed.substr(2, 2) + "/" + hashed);
  EXPECT_EQ(git_name(std::string(200, 'a')), std::string(200, 'a'));
}

TEST(GitPath, MapsSpecialNodesToSpecialDirectory) {
  EXPECT_EQ(git_path("@releaseDomain", default_fan_out), ".special/releaseDomain");
}

TEST(GitPath, WellKnownDirectoriesAlwaysFanOut) {
  for (const char* path :
       {"/local/domain", "/vm", "/local/domain/0/backend/vif", "/local/domain/17/backend/qdisk"}) {
    EXPECT_TRUE(is_always_fanned_out(path)) << path;
  }
  for (const char* path :
       {"/", "/local", "/vm/x", "/local/domain/0", "/local/domain/0/backend",
        "/local/domain/0/backend/vif/7", "/local/domain/x/backend/vif", "/local/domains"}) {
    EXPECT_FALSE(is_always_fanned_out(path)) << path;
  }
}

TEST(GitPath, BucketNamesAreRecognised) {
  for (const char* name : {"~0xx", "~12xx", "~1234567xx", "~3f"}) EXPECT_TRUE(is_bucket_name(name));
  for (const char* name : {"~xx", "~01xx", "~3F", "~", "12xx", "~h", "~3f0"}) {
    EXPECT_FALSE(is_bucket_name(name)) << name;
  }
}

}  // namespace
}  // namespace vxs::store
