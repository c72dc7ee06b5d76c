// Tests the reading of a simulated sysfs. tests/system/etcd/hotplug_test.py uses real devices.
#include "replication/locks/pending_writes.hh"

#include <gtest/gtest.h>

#include <fstream>

#include "tests/support/temp_dir.hh"

namespace vxs::replication::pending_writes_test {
namespace {

namespace fs = std::filesystem;

TEST(PendingWrites, OnlyAReadableCounterOfZeroEndsTheWait) {
  const support::TempDir dir;
  const fs::path sysfs = fs::canonical(dir.path()), image = sysfs / "image";
  const fs::path device = sysfs / "block/simulated";
  std::ofstream(image) << "";
  EXPECT_FALSE(flush_pending_writes(image, sysfs)) << "sysfs is not mounted";
  fs::create_directories(device / "loop");
  EXPECT_TRUE(flush_pending_writes(image, sysfs)) << "the file has no loop device";
  std::ofstream(device / "loop/backing_file") << image.string() << '\n';
  EXPECT_FALSE(flush_pending_writes(image, sysfs)) << "the counter is missing";
  for (const char* const counters : {"", "garbage\n", "0\n", "0 1\n"}) {
    std::ofstream(device / "inflight") << counters;
    EXPECT_FALSE(flush_pending_writes(image, sysfs)) << counters;
  }
  std::ofstream(device / "inflight") << "       3        0\n";
  EXPECT_TRUE(flush_pending_writes(image, sysfs));
}

TEST(PendingWrites, AnImageThatCannotBeFlushedStaysPending) {
  const support::TempDir dir;
  const fs::path sysfs = fs::canonical(dir.path()), image = sysfs / "image";
  fs::create_directories(sysfs / "block");
  fs::create_symlink(image, image);
  EXPECT_FALSE(flush_pending_writes(image, sysfs));
}

}  // namespace
}  // namespace vxs::replication::pending_writes_test
