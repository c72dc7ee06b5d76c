// Tests the placement of the journal in /dev/shm when its directory would be on a disk.
#include "daemon/process/journal_directory.hh"

#include <gmock/gmock.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "daemon/process/file_lock.hh"
#include "store/base/env.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::process {
namespace {

namespace fs = std::filesystem;

class JournalDirectory : public testing::Test {
 protected:
  void SetUp() override {
    if (make_posix_env()->is_memory_file_system(disk_.path()))
      GTEST_SKIP() << "/var/tmp is a tmpfs";
  }
  /// Returns the directory that `path` resolves to afterwards.
  static fs::path prepare(const std::string& path) {
    const auto prepared = prepare_journal_directory(path);
    EXPECT_TRUE(prepared) << prepared.error().text();
    return fs::canonical(path);
  }

  support::TempDir disk_{"/var/tmp"};
  std::string run_ = disk_.path() + "/run";
  std::string journal_ = run_ + "/journal";
};

TEST_F(JournalDirectory, StaysInPlaceOnTmpfs) {
  const support::TempDir memory("/dev/shm");
  EXPECT_EQ(prepare(memory.path() + "/a/journal"), memory.path() + "/a/journal");
}

TEST_F(JournalDirectory, IsLinkedIntoMemoryAndFoundAgain) {
  fs::create_directories(journal_);
  const fs::path target = prepare(journal_ + "/");
  EXPECT_TRUE(make_posix_env()->is_memory_file_system(target));
  EXPECT_EQ(fs::status(target).permissions(), fs::perms::owner_all);
  EXPECT_EQ(prepare(journal_), target);
}

TEST_F(JournalDirectory, IsFoundAgainAfterChangeOfOwner) {
  support::require_other_users();
  const fs::path target = prepare(journal_);
  ASSERT_EQ(::chown(target.c_str(), 65534, 65534), 0);
  EXPECT_EQ(prepare(journal_), target);
}

TEST_F(JournalDirectory, RecreatedRunDirectoryGetsNewJournalAndOldOneIsDeleted) {
  const fs::path old = prepare(journal_);
  std::ofstream(old / "segment") << "old";
  fs::remove_all(run_);
  EXPECT_TRUE(fs::is_empty(prepare(journal_)));
  // Another test may be the one that deletes it.
  EXPECT_TRUE(support::eventually([&] { return !fs::exists(old / "segment"); }));
}

TEST_F(JournalDirectory, KeepsJournalsThatAreLockedOrMovedAside) {
  const fs::path moved = prepare(journal_);
  fs::rename(journal_, journal_ + ".damaged");
  const fs::path locked = prepare(journal_);
  const auto lock = FileLock::acquire(locked / kLockName, "journal");
  fs::remove(journal_);
  EXPECT_NE(prepare(journal_), locked);
  EXPECT_TRUE(fs::exists(moved));
  EXPECT_TRUE(fs::exists(locked));
}

TEST_F(JournalDirectory, IgnoresDirectoryThatAnotherUserCreatedAfterReboot) {
  support::require_other_users();
  const fs::path forged = prepare(journal_);
  ASSERT_EQ(::chown(forged.parent_path().c_str(), 65534, 65534), 0);
  EXPECT_NE(prepare(journal_), forged);
  EXPECT_GT(fs::remove_all(forged.parent_path()), 0U) << "it is not ours to delete";
}

TEST_F(JournalDirectory, RefusesExistingJournalOnDisk) {
  fs::create_directories(journal_);
  std::ofstream(journal_ + "/segment") << "old";
  const auto prepared = prepare_journal_directory(journal_);
  ASSERT_FALSE(prepared);
  EXPECT_THAT(prepared.error().text(), testing::HasSubstr("not on a tmpfs. hint: move it aside"));
  EXPECT_TRUE(fs::exists(journal_ + "/segment"));
}

}  // namespace
}  // namespace vxs::process
