// Tests for directories under /run or /var that are deleted while the daemon is running. The state
// must still survive a restart. If another daemon has taken over the directories, shutting down
// must not modify them.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <stdio.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <system_error>

#include "daemon/process/file_lock.hh"
#include "daemon/process/instance.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/requests.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;
using testing::HasSubstr;
namespace fs = std::filesystem;

struct JournalSetup {
  const char* name;
  const char* parent;
};

class LostDirectory : public testing::TestWithParam<JournalSetup> {
 protected:
  ~LostDirectory() override {
    if (HasFailure() && daemon_) std::printf("daemon log:\n%s\n", daemon_->output().c_str());
  }
  void start(const std::string& history) {
    daemon_ = std::make_unique<VxenstoredProcess>(VxenstoredOptions{
        .args = {"--on-reboot", "reset", "--history", history}, .parent_dir = GetParam().parent});
    client_.emplace(daemon_->socket_path());
    ASSERT_EQ(write(*client_, "/before", "1"), "");
  }
  [[nodiscard]] bool wait_for_log(const std::string& text, std::size_t times = 1) const {
    return eventually([&] {
      const std::string log = daemon_->output();
      std::size_t found = 0;
      for (auto at = log.find(text); at != std::string::npos; at = log.find(text, at + 1)) ++found;
      return found >= times;
    });
  }
  /// Simulates another daemon by atomically replacing `directory` with a new, locked one.
  [[nodiscard]] static process::FileLock replace_with_locked_directory(
      const std::string& path, process::DirectoryKind kind = process::DirectoryKind::kJournal) {
    const std::string directory = fs::canonical(path);
    const std::string other = directory + ".other";
    fs::create_directory(other);
    auto lock = process::FileLock::acquire(process::lock_path(other, kind), "test");
    if (::renameat2(AT_FDCWD, other.c_str(), AT_FDCWD, directory.c_str(), RENAME_EXCHANGE) != 0) {
      throw std::system_error(errno, std::generic_category(), "renameat2");
    }
    return *std::move(lock);
  }

  std::unique_ptr<VxenstoredProcess> daemon_;
  std::optional<WireClient> client_;
};

constexpr const char* kRecreatedMessage = "after a planned restart";

TEST_P(LostDirectory, RecreatesJournalWithCurrentState) {
  start("off");
  std::size_t times = 0;
  for (const bool remove_directory : {true, false, true}) {
    SCOPED_TRACE(remove_directory ? "remove the directory" : "remove all files except the lock");
    if (remove_directory) support::remove_busy_directory(daemon_->journal_dir());
    for (const auto& entry : remove_directory ? fs::directory_iterator()
                                              : fs::directory_iterator(daemon_->journal_dir())) {
      if (entry.path().filename() != ".lock") support::remove_busy_directory(entry.path());
    }
    ASSERT_EQ(write(*client_, "/during", std::to_string(times)), "");
    ASSERT_TRUE(wait_for_log(kRecreatedMessage, ++times));
    ASSERT_EQ(write(*client_, "/after", std::to_string(times)), "");
    daemon_->kill_daemon();
    EXPECT_EQ(read(*client_, "/before"), "1");
    EXPECT_EQ(read(*client_, "/during"), std::to_string(times - 1));
    EXPECT_EQ(read(*client_, "/after"), std::to_string(times));
  }
}

// Toolstack scripts and a second daemon instance rely on the pid file and the lock file.
TEST_P(LostDirectory, RecreatesStateDirectoryAndPidFile) {
  start("on");
  const std::string pid_file = daemon_->dir() + "/pid";
  fs::remove(pid_file);
  support::remove_busy_directory(daemon_->state_dir());
  request_history_publish(*client_);  // Only the history process accesses the state directory.
  ASSERT_TRUE(wait_for_log(kRecreatedMessage));
  EXPECT_FALSE(process::FileLock::try_acquire(daemon_->state_dir() + '/', "test"));
  ASSERT_TRUE(eventually([&] { return fs::exists(pid_file) && fs::file_size(pid_file) > 0; }));
  int pid = 0;
  std::ifstream(pid_file) >> pid;
  EXPECT_EQ(pid, daemon_->supervisor_pid());
}

TEST_P(LostDirectory, RecoversFromHistoryIfKilledBeforeJournalIsRecreated) {
  start("on");
  ASSERT_TRUE(
      eventually([&] { return test::status_value(*client_, "history-lag-records") == "0"; }));
  support::remove_busy_directory(daemon_->journal_dir());
  daemon_->kill_daemon();
  ASSERT_TRUE(eventually([&] {
    try {
      WireClient client(daemon_->socket_path());
      return read(client, "/before") == "1";
    } catch (const WireError&) {
      return false;
    }
  }));
}

TEST_P(LostDirectory, RefusesLiveUpdateWhileJournalIsLost) {
  start("off");
  {
    const process::FileLock other = replace_with_locked_directory(daemon_->journal_dir());
    ASSERT_EQ(client_
                  ->call(kControl, zstrings({"live-update", "-f",
                                             required_env("VXS_BUILD_DIR") + "/daemon/vxenstored"}))
                  .payload,
              std::string("OK\0", 3));
    EXPECT_THAT(client_->call(kControl, zstrings({"live-update", "-s"})).payload,
                HasSubstr("The journal was removed"));
    EXPECT_EQ(write(*client_, "/after", "1"), "");
  }
  ASSERT_TRUE(wait_for_log(kRecreatedMessage));
  daemon_->kill_daemon();
  EXPECT_EQ(read(*client_, "/after"), "1");
}

TEST_P(LostDirectory, WritesContinueWhileAnotherProcessOwnsDirectory) {
  start("off");
  const std::string value(2000, 'x');
  {
    const process::FileLock other = replace_with_locked_directory(daemon_->journal_dir());
    for (int i = 0; i < 10'000; ++i)
      ASSERT_EQ(write(*client_, "/a", value + std::to_string(i)), "");
    EXPECT_EQ(std::distance(fs::directory_iterator(daemon_->journal_dir()), {}), 1);
  }
  ASSERT_TRUE(wait_for_log(kRecreatedMessage));
  EXPECT_EQ(read(*client_, "/a"), value + "9999");
  EXPECT_EQ(test::status_value(*client_, "journal-overflow-bytes"), "0");
}

TEST_P(LostDirectory, ShutdownRecreatesJournal) {
  start("off");
  support::remove_busy_directory(daemon_->journal_dir());
  ASSERT_EQ(daemon_->terminate(), 0);
  daemon_->restart();
  client_.emplace(daemon_->socket_path());
  EXPECT_EQ(read(*client_, "/before"), "1");
}

TEST_P(LostDirectory, ShutdownLeavesFilesOfNewOwnerUntouched) {
  start("on");
  ASSERT_TRUE(eventually([&] { return fs::exists(daemon_->history_dir() + "/refs/heads/main"); }));
  const process::FileLock journal = replace_with_locked_directory(daemon_->journal_dir());
  const process::FileLock state =
      replace_with_locked_directory(daemon_->state_dir(), process::DirectoryKind::kState);
  const std::string pid_file = daemon_->dir() + "/pid";
  fs::remove(pid_file);
  std::ofstream(pid_file) << "1\n";
  (void)write(*client_, "/after", "1");
  ASSERT_TRUE(daemon_->terminate(kDefaultTimeout));
  for (const auto& directory : {daemon_->journal_dir(), daemon_->state_dir()}) {
    for (const auto& entry : fs::directory_iterator(directory)) {
      EXPECT_EQ(entry.path().filename(), ".lock");
    }
  }
  EXPECT_TRUE(fs::exists(pid_file));
}

INSTANTIATE_TEST_SUITE_P(Journal, LostDirectory,
                         testing::Values(JournalSetup{"InMemory", "/dev/shm"},
                                         JournalSetup{"Linked", "/var/tmp"}),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace vxs::test
