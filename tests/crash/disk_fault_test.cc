// Tests the daemon with full and read-only file systems under the journal and the history. No
// acknowledged write may be lost and reads must keep working. Writes are rejected during a journal
// fault and resume automatically afterwards. Requires root to create private mounts.
#include <gtest/gtest.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>

#include "tests/crash/failing_disk.hh"
#include "tests/integration/daemon/app/quorum/replicator.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
using support::VxenstoredOptions;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

constexpr std::uint64_t kMiB = 1U << 20;

class DiskFault : public testing::Test {
 protected:
  void TearDown() override {
    if (daemon_) daemon_->kill9();
    mount_.reset();
    read_only_mount_.reset();
  }

  // Starts a daemon with a tmpfs of size `bytes` mounted on `subdir` ("journal", "state" or
  // "state/history.git").
  void start_on_tmpfs(const std::string& subdir, std::uint64_t bytes) {
    support::require_mount_namespace();
    daemon_ = std::make_unique<VxenstoredProcess>(disk_.options());
    daemon_->kill9();
    fs::remove_all(daemon_->journal_dir());
    fs::remove_all(daemon_->state_dir());
    mount_ = std::make_unique<SmallMount>(
        subdir == "journal" ? daemon_->journal_dir() : daemon_->dir() + "/" + subdir, bytes);
    daemon_->restart();
    client_ = std::make_unique<WireClient>(daemon_->socket_path());
  }

  void restart() {
    client_.reset();
    daemon_->restart();
    client_ = std::make_unique<WireClient>(daemon_->socket_path());
  }

  // Writes some nodes, kills the daemon and deletes the journal, so that only the history remains.
  void write_and_lose_journal() {
    for (int i = 0; i < 60; ++i) ASSERT_EQ(write_next(), "");
    ASSERT_NO_FATAL_FAILURE(expect_history_catches_up());
    client_.reset();
    daemon_->kill9();
    for (const auto& entry : fs::directory_iterator(daemon_->journal_dir())) {
      fs::remove_all(entry.path());
    }
  }

  // Writes one of 50 nodes and records the value if the write is acknowledged. Returns the error
  // name, or "" on success.
  std::string write_next() {
    ++writes_;
    const std::string path = "/fault/k" + std::to_string(writes_ % 50);
    std::string value = std::to_string(writes_) + std::string(3500, 'v');
    const auto reply = client_->call(support::kWrite, zstrings({path}) + value);
    if (!reply.is_error()) acknowledged_[path] = std::move(value);
    return reply.error();
  }

  // Writes until a request is rejected, and returns the error name.
  std::string write_until_rejected(int max_writes = 40'000) {
    for (int i = 0; i < max_writes; ++i) {
      if (auto error = write_next(); !error.empty()) return error;
    }
    return "no write was rejected";
  }

  void expect_acknowledged_writes() {
    for (const auto& [path, value] : acknowledged_) {
      const auto reply = client_->call(support::kRead, zstrings({path}));
      EXPECT_EQ(reply.error(), "") << path;
      EXPECT_TRUE(reply.payload == value) << path << " is " << quote_bytes(reply.payload);
    }
  }

  void expect_writes_resume() {
    const auto begin = Clock::now();
    ASSERT_TRUE(
        support::eventually([&] { return write_next().empty(); }, support::kDefaultTimeout, 20ms))
        << daemon_->output();
    std::printf("writes resumed after %ld ms\n", static_cast<long>((Clock::now() - begin) / 1ms));
    EXPECT_EQ(status_value(*client_, "journal-state"), "ok");
  }

  void expect_history_catches_up() {
    ASSERT_TRUE(support::eventually([&] {
      return status_value(*client_, "history-state") == "ok" &&
             status_number(*client_, "history-seq") >= status_number(*client_, "seq");
    })) << daemon_->output();
    EXPECT_EQ(fsck(daemon_->history_dir()), "");
    EXPECT_EQ(compare_with_history(daemon_->history_dir(), dump_store(*client_)), "");
  }

  // Waits for `text` to appear in the log. A state change is visible before its message is logged.
  bool wait_for_log(const std::string& text) const {
    return support::eventually([&] { return daemon_->output().find(text) != std::string::npos; });
  }

  FailingDisk disk_;  // exhausts the overflow area
  std::unique_ptr<VxenstoredProcess> daemon_;
  std::unique_ptr<SmallMount> mount_;
  std::unique_ptr<ReadOnlyBindMount> read_only_mount_;
  std::unique_ptr<WireClient> client_;
  std::map<std::string, std::string> acknowledged_;
  std::uint64_t writes_ = 0;
};

TEST_F(DiskFault, JournalDiskFull_RejectsWritesThenResumesWithoutLoss) {
  start_on_tmpfs("journal", 40 * kMiB);
  ASSERT_EQ(write_next(), "");
  mount_->fill();
  EXPECT_EQ(write_until_rejected(), "ENOSPC");
  for (int i = 0; i < 50; ++i) EXPECT_EQ(write_next(), "ENOSPC");
  expect_acknowledged_writes();
  EXPECT_EQ(status_value(*client_, "journal-state"), "failing");
  EXPECT_TRUE(wait_for_log("rejecting writes with ENOSPC")) << daemon_->output();
  const std::size_t other_nodes = dump_store(*client_).size() - acknowledged_.size();

  mount_->remove_ballast();
  expect_writes_resume();
  EXPECT_TRUE(wait_for_log("writes resumed")) << daemon_->output();
  expect_acknowledged_writes();
  restart();
  expect_acknowledged_writes();
  EXPECT_EQ(dump_store(*client_).size(), other_nodes + acknowledged_.size());
  expect_history_catches_up();
}

TEST_F(DiskFault, JournalDiskFull_RestartsAfterKillAndServesReads) {
  start_on_tmpfs("journal", 40 * kMiB);
  ASSERT_EQ(write_next(), "");
  mount_->fill();
  EXPECT_EQ(write_until_rejected(), "ENOSPC");
  const auto before = dump_store(*client_);
  client_.reset();
  daemon_->kill9();
  // Recovery may free space by truncating segments, so the disk is filled again afterwards.
  mount_->fill();
  restart();
  EXPECT_EQ(difference(before, dump_store(*client_)), "");
  mount_->fill();
  EXPECT_EQ(write_until_rejected(), "ENOSPC");
  expect_acknowledged_writes();
  mount_->remove_ballast();
  expect_writes_resume();
  restart();
  expect_acknowledged_writes();
  expect_history_catches_up();
}

// Regression test: if the journal disk was full at the first start, the daemon never wrote the
// start record and the initial tree, even after space was freed.
TEST_F(DiskFault, Bug_JournalDiskFullAtFirstStart_CreatesInitialTreeOnceSpaceIsFreed) {
  start_on_tmpfs("journal", 40 * kMiB);
  client_.reset();
  daemon_->kill9();
  fs::remove_all(daemon_->state_dir());
  for (const auto& entry : fs::directory_iterator(daemon_->journal_dir())) {
    fs::remove_all(entry.path());
  }
  mount_->fill();
  restart();
  EXPECT_EQ(write_next(), "ENOSPC");
  EXPECT_EQ(client_->call(support::kRead, zstrings({"/tool/xenstored"})).error(), "ENOENT");
  mount_->remove_ballast();
  expect_writes_resume();
  const auto perms = [this](const std::string& path) {
    const auto reply = client_->call(support::kGetPerms, zstrings({path}));
    return reply.is_error() ? reply.error() : reply.payload;
  };
  EXPECT_EQ(perms("/tool/xenstored"), zstrings({"n0"}));
  ASSERT_NO_FATAL_FAILURE(expect_history_catches_up());
  const std::string log = git(daemon_->history_dir(), "log --reverse --format=%s main").text;
  EXPECT_EQ(log.substr(0, log.find('\n')), "daemon: create initial tree") << log;
  // The start record must have been written too, or the next daemon would not count this start.
  const std::string restarts = status_value(*client_, "restarts");
  restart();
  EXPECT_EQ(status_value(*client_, "restarts"), std::to_string(std::stoi(restarts) + 1));
  EXPECT_EQ(perms("/tool/xenstored"), zstrings({"n0"}));
  expect_acknowledged_writes();
}

// Regression test: with a full journal disk, start-up failed because the state restored from the
// history had to be written to disk first.
TEST_F(DiskFault, Bug_JournalDiskFull_ServesReadsAfterRestoreFromHistory) {
  start_on_tmpfs("journal", 40 * kMiB);
  ASSERT_NO_FATAL_FAILURE(write_and_lose_journal());
  // The killed daemon's history process keeps a deleted segment open until it exits.
  ASSERT_TRUE(support::eventually([this] {
    const fs::space_info space = fs::space(daemon_->journal_dir());
    return space.free == space.capacity;
  }));
  mount_->fill();
  restart();
  EXPECT_TRUE(wait_for_log("READ-ONLY: cannot write the state")) << daemon_->output();
  expect_acknowledged_writes();
  EXPECT_EQ(write_next(), "ENOSPC");
  EXPECT_EQ(status_value(*client_, "journal-state"), "failing");
  mount_->remove_ballast();
  restart();
  expect_acknowledged_writes();
  EXPECT_EQ(write_next(), "");
  restart();
  expect_acknowledged_writes();
  expect_history_catches_up();
}

// Regression test: the history is stale but has higher sequence numbers than the journal. Start-up
// failed on a full journal disk, because the state first had to be rewritten with higher numbers.
TEST_F(DiskFault, Bug_JournalDiskFull_ServesCurrentStateDespiteStaleHistory) {
  start_on_tmpfs("journal", 40 * kMiB);
  ASSERT_NO_FATAL_FAILURE(write_and_lose_journal());
  acknowledged_.clear();
  const auto args = daemon_->options().args;
  daemon_->options().args.insert(daemon_->options().args.end(), {"--history", "off"});
  restart();
  for (int i = 0; i < 5; ++i) ASSERT_EQ(write_next(), "");
  daemon_->options().args = args;
  // Simulate the full disk with libfailing_disk.so. After mount_->fill(), the disk would not stay
  // full, because recovery frees space by truncating segments.
  for (const bool is_full : {true, false}) {
    SCOPED_TRACE(is_full);
    client_.reset();
    daemon_->kill9();
    disk_.set_errno(is_full ? ENOSPC : 0);
    restart();
    EXPECT_EQ(dump_store(*client_).count("/fault/k20"), acknowledged_.count("/fault/k20"));
    expect_acknowledged_writes();
    EXPECT_EQ(status_value(*client_, "history-state") == "unavailable", is_full);
    disk_.set_errno(0);
    expect_writes_resume();
  }
  expect_acknowledged_writes();
  expect_history_catches_up();
}

TEST_F(DiskFault, JournalDirectoryReadOnly_ReturnsEioWhenSegmentIsFullThenResumes) {
  start_on_tmpfs("journal", 100 * kMiB);
  ASSERT_EQ(write_next(), "");
  read_only_mount_ = std::make_unique<ReadOnlyBindMount>(daemon_->journal_dir());
  EXPECT_EQ(write_until_rejected(), "EIO");
  expect_acknowledged_writes();
  EXPECT_TRUE(wait_for_log("rejecting writes with EIO")) << daemon_->output();
  read_only_mount_.reset();
  expect_writes_resume();
  restart();
  expect_acknowledged_writes();
  expect_history_catches_up();
}

TEST_F(DiskFault, JournalReadOnlyAtStart_ServesReadsAndResumesWritesAfterRemount) {
  start_on_tmpfs("journal", 60 * kMiB);
  ASSERT_EQ(write_next(), "");
  const auto before = dump_store(*client_);
  client_.reset();
  daemon_->kill9();
  mount_->set_read_only(true);
  restart();
  EXPECT_EQ(difference(before, dump_store(*client_)), "");
  EXPECT_EQ(write_next(), "EIO");
  EXPECT_EQ(status_value(*client_, "journal-state"), "failing");
  mount_->set_read_only(false);
  expect_writes_resume();
  restart();
  expect_acknowledged_writes();
  expect_history_catches_up();
}

class HistoryFault : public DiskFault {};

TEST_F(HistoryFault, HistoryDiskFull_KeepsServingAndHistoryResumes) {
  start_on_tmpfs("state/history.git", 80 * kMiB);
  ASSERT_EQ(write_next(), "");
  expect_history_catches_up();
  const auto head = main_head(daemon_->history_dir());
  mount_->fill();
  ASSERT_TRUE(support::eventually([&] {
    EXPECT_EQ(write_next(), "");
    return status_value(*client_, "history-state") == "suspended";
  })) << daemon_->output();
  EXPECT_TRUE(wait_for_log("history suspended")) << daemon_->output();
  // These wait in the journal until there is space.
  for (int i = 0; i < 2500; ++i) ASSERT_EQ(write_next(), "");
  expect_acknowledged_writes();

  mount_->remove_ballast();
  expect_history_catches_up();
  EXPECT_TRUE(history_commits(daemon_->history_dir()).contains(head));
  restart();
  expect_acknowledged_writes();
  expect_history_catches_up();
}

TEST_F(HistoryFault, HistoryReadOnly_KeepsServingAndHistoryResumes) {
  start_on_tmpfs("state/history.git", 16 * kMiB);
  ASSERT_EQ(write_next(), "");
  expect_history_catches_up();
  const auto head = main_head(daemon_->history_dir());
  read_only_mount_ = std::make_unique<ReadOnlyBindMount>(daemon_->history_dir());
  ASSERT_TRUE(support::eventually([&] {
    EXPECT_EQ(write_next(), "");
    return status_value(*client_, "history-state") == "failing";
  })) << daemon_->output();
  expect_acknowledged_writes();
  // The daemon must also start and serve requests while the history is read-only.
  restart();
  expect_acknowledged_writes();
  ASSERT_EQ(write_next(), "");
  read_only_mount_.reset();
  expect_history_catches_up();
  EXPECT_TRUE(history_commits(daemon_->history_dir()).contains(head));
}

// Regression test: when the history is broken, records accumulate in the journal until a checkpoint
// discards them. With a small size limit, the journal filled up before it held enough records to
// trigger a checkpoint, so writes were rejected indefinitely.
TEST_F(HistoryFault, Bug_FreesFullJournalEvenWithSmallSizeLimit) {
  support::reserve_shared_memory();
  const support::TempDir config_dir("/dev/shm");
  const std::string config = config_dir.path() + "/vxenstored.toml";
  // Only an HA store can reach this limit before a regular checkpoint is due.
  std::ofstream(config) << "journal-max-size = '4M'\n";
  daemon_ = std::make_unique<VxenstoredProcess>(VxenstoredOptions{.parent_dir = "/dev/shm"});
  ASSERT_EQ(daemon_->terminate(), 0);
  fs::remove_all(daemon_->state_dir());
  RemoteStore remote;
  Replicator replicator(remote, daemon_->dir());
  daemon_->options().args = {"--config", config, "--ha-store", "--journal-dir",
                             daemon_->dir() + "/journal"};
  restart();
  ASSERT_EQ(write_next(), "");
  expect_history_catches_up();
  const std::string packs = daemon_->history_dir() + "/objects/pack";
  fs::rename(packs, packs + ".lost");
  // Fill half of the journal in two separate runs, so that neither daemon has enough records to
  // trigger a checkpoint, which would free the space too early.
  for (int run = 0; run < 2; ++run) {
    for (int i = 0; i < 300; ++i) ASSERT_EQ(write_next(), "");
    client_.reset();
    ASSERT_EQ(daemon_->terminate(), 0);
    restart();
  }
  EXPECT_EQ(write_until_rejected(1000), "ENOSPC");
  expect_writes_resume();
  expect_acknowledged_writes();
  daemon_->kill9();  // before its replicator
}

}  // namespace
}  // namespace vxs::test
