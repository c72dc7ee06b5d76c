// Tests that writes through KeepFreeEnv leave the reserved space free, regardless of their size.
#include "store/base/keep_free.hh"

#include <gtest/gtest.h>

#include <cerrno>

#include "tests/support/store/fault_env.hh"

namespace vxs::store::test {
namespace {

TEST(KeepFreeEnv, RejectsWritesThatWouldUseReservedSpace) {
  FaultEnv disk;
  disk.set_capacity(1000);
  KeepFreeEnv env(disk);
  env.set_limit({.percent = 10, .mib = 1});
  const auto file = env.create_file("/f");
  ASSERT_TRUE(file);
  const auto oversized = (*file)->write_at(0, std::string(901, 'x'));
  ASSERT_FALSE(oversized);
  EXPECT_EQ(oversized.error().code, ENOSPC);
  EXPECT_EQ((*file)->preallocate(901).error().code, ENOSPC);
  EXPECT_EQ(disk.contents("/f"), "") << "a rejected write must not store any data";
  EXPECT_TRUE((*file)->write_at(0, std::string(900, 'x')));
  EXPECT_EQ((*file)->write_at(900, "x").error().code, ENOSPC);
  EXPECT_EQ(env.space("/").free, 0U);

  // Other writers can still use the reserved space.
  const auto other_file = disk.create_file("/other");
  EXPECT_TRUE((*other_file)->write_at(0, std::string(100, 'x')));
  EXPECT_TRUE(env.remove_file("/f")) << "removing a file must always be allowed";
  EXPECT_EQ(env.space("/").free, 800U);
  env.reserve([] { return 300; });
  EXPECT_EQ(env.space("/").free, 500U);
}

TEST(KeepFreeEnv, HasNoLimitIfFileSystemSizeIsUnknown) {
  FaultEnv disk;
  KeepFreeEnv env(disk);
  env.reserve([] { return 1 << 20; });
  const auto file = env.create_file("/f");
  EXPECT_TRUE((*file)->write_at(0, "x"));
}

}  // namespace
}  // namespace vxs::store::test
