// Tests that the real daemon is isolated from its history process.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <random>
#include <thread>

#include "store/base/descriptor.hh"
#include "store/base/version.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/requests.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;
using support::eventually;
using support::WireClient;
using testing::HasSubstr;
using testing::Not;

std::string built_daemon_file(const std::string& name) {
  return std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/" + name;
}

bool history_catches_up(WireClient& client) {
  return eventually([&] {
    return status_value(client, "history-lag-records") == "0" &&
           status_value(client, "history-state") == "ok";
  });
}

// Waits until the history process is running.
pid_t history_pid(WireClient& client) {
  std::string pid;
  EXPECT_TRUE(eventually([&] { return !(pid = status_value(client, "history-pid")).empty(); }));
  return std::stoi(pid);
}

TEST(Isolation, DaemonContainsNoGitOrCompressionCode) {
  const std::string history = support::contents(built_daemon_file("vxenstored-history"));
  const std::string daemon = support::contents(built_daemon_file("vxenstored"));
  for (const char* text : {"git_odb_open", "deflateInit", "SHA1"}) {
    EXPECT_NE(history.find(text), std::string::npos) << text;
    EXPECT_EQ(daemon.find(text), std::string::npos) << text;
  }
}

TEST(Isolation, HistoryHoldsOnlyItsChannelRepositoryAndReadOnlySegments) {
  const Descriptor leaked(::open("/etc/passwd", O_RDONLY));  // not close-on-exec
  support::FakeMachine machine;
  support::VxenstoredProcess daemon({.machine = machine.dir()});
  WireClient client(daemon.socket_path());
  ASSERT_TRUE(history_catches_up(client));
  const std::string process = "/proc/" + std::to_string(history_pid(client));
  const fs::path channel = fs::read_symlink(process + "/fd/0");
  int segments = 0;
  for (const auto& entry : fs::directory_iterator(process + "/fd")) {
    std::error_code closed;
    const std::string file = fs::read_symlink(entry, closed);
    if (file.starts_with(fs::canonical(daemon.journal_dir()).string())) {
      ++segments;
      EXPECT_EQ(entry.symlink_status().permissions() & fs::perms::owner_write, fs::perms::none);
    } else {
      EXPECT_TRUE(closed || file == channel || file == daemon.output_path() ||
                  file.starts_with(daemon.history_dir()))
          << file;
    }
  }
  EXPECT_GT(segments, 0);
}

TEST(KilledHistory, CatchesUpWithEveryChange) {
  support::VxenstoredProcess daemon({.parent_dir = "/dev/shm"});
  WireClient client(daemon.socket_path());
  std::mt19937 random(1);
  int count = 0;
  for (int round = 0; round < 5; ++round) {
    const pid_t pid = history_pid(client);
    for (int i = 0; i < 20; ++i) {
      if (i == 10 && round % 2 == 0) ::kill(pid, SIGSTOP);
      ASSERT_EQ(support::write(client, "/n/" + std::to_string(++count), "v"), "");
    }
    support::request_history_publish(client);
    // Delay: varies the moment of the kill.
    std::this_thread::sleep_for(std::chrono::microseconds(random() % 20'000));
    ASSERT_EQ(::kill(pid, SIGKILL), 0);
    ASSERT_TRUE(eventually([&] { return history_pid(client) != pid; }));
  }
  ASSERT_TRUE(history_catches_up(client)) << daemon.output();
  const std::string log = history_test::git_ok(daemon.history_dir(), "log --format=%B main");
  EXPECT_THAT(log, Not(HasSubstr("Gap:")));
  for (int n = 1; n <= count; ++n) EXPECT_THAT(log, HasSubstr("/n/" + std::to_string(n) + ' '));
  EXPECT_EQ(fsck(daemon.history_dir()), "");
  EXPECT_TRUE(eventually([&] {
    return daemon.output().find("history process terminated with signal 9") != std::string::npos;
  }));
}

TEST(Isolation, StoppedHistoryDelaysNoWriteAndRecordsGapOnceJournalIsFull) {
  support::require_large_shared_memory();
  const support::TempDir dir;
  std::ofstream(dir.path() + "/config") << "journal-max-size = \"64MiB\"\n";
  support::VxenstoredProcess daemon(
      {.args = {"--config", dir.path() + "/config"}, .parent_dir = "/dev/shm"});
  WireClient client(daemon.socket_path());
  ASSERT_TRUE(history_catches_up(client));
  pid_t pid = history_pid(client);
  ASSERT_EQ(::kill(pid, SIGSTOP), 0);
  // Each status request also sends the process a message, so this fills its socket.
  for (int i = 0; i < 1000; ++i) support::request_history_publish(client);
  const std::string value(4000, 'v');
  for (int i = 0; i < 20'000; ++i) {
    // Delay: limits the load to 32 MB/s.
    if (i % 8 == 0) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    ASSERT_EQ(support::write(client, "/big", value + std::to_string(i)), "") << daemon.output();
    // The daemon replaces a hung process after a minute, and this loop can take longer under TSan.
    if (::kill(pid, SIGSTOP) != 0) pid = history_pid(client);
  }
  (void)::kill(pid, SIGCONT);
  ASSERT_TRUE(history_catches_up(client)) << daemon.output();
  EXPECT_THAT(history_test::git_ok(daemon.history_dir(), "log --format=%s main"),
              HasSubstr("records are no longer in the journal"));
  EXPECT_EQ(compare_with_history(daemon.history_dir(), dump_store(client)), "");
}

TEST(Isolation, RemovedRepositoryIsRecreated) {
  support::VxenstoredProcess daemon({.parent_dir = "/dev/shm"});
  WireClient client(daemon.socket_path());
  ASSERT_TRUE(history_catches_up(client));
  fs::rename(daemon.history_dir(), daemon.state_dir() + "/moved.git");
  ASSERT_EQ(support::write(client, "/after", "v"), "");
  ASSERT_TRUE(history_catches_up(client)) << daemon.output();
  EXPECT_EQ(compare_with_history(daemon.history_dir(), dump_store(client)), "");
}

// Replaces a running daemon's repository with the longer history of another store. A compromised
// history process could write the same files.
class ForeignHistory : public testing::Test {
 protected:
  static constexpr int kForeignWrites = 50;

  void SetUp() override {
    support::VxenstoredProcess other({.parent_dir = "/dev/shm"});
    WireClient other_client(other.socket_path());
    for (int i = 0; i < kForeignWrites; ++i) {
      support::write_or_throw(other_client, "/forged", std::to_string(i));
    }
    ASSERT_TRUE(history_catches_up(other_client));
    ASSERT_EQ(other.terminate(), 0);
    support::write_or_throw(client_, "/genuine", "v");
    ASSERT_TRUE(history_catches_up(client_));
    ASSERT_EQ(::renameat2(AT_FDCWD, other.history_dir().c_str(), AT_FDCWD,
                          daemon_.history_dir().c_str(), RENAME_EXCHANGE),
              0);
    ASSERT_TRUE(eventually([&] { return status_value(client_, "history-state") == "failing"; }));
  }

  support::VxenstoredProcess daemon_{{.parent_dir = "/dev/shm"}};
  WireClient client_{daemon_.socket_path()};
};

TEST_F(ForeignHistory, Bug_NeverReplacesCompleteJournal) {
  daemon_.kill_daemon();
  EXPECT_EQ(support::read(client_, "/genuine"), "v");
  EXPECT_EQ(support::read(client_, "/forged"), "ENOENT");
  daemon_.kill_daemon();
  ASSERT_TRUE(eventually([&] { return status_value(client_, "history-state") == "failing"; }));
  EXPECT_THAT(daemon_.output(), HasSubstr("move the repository aside"));
  WireClient new_client(daemon_.socket_path());
  EXPECT_EQ(support::read(new_client, "/genuine"), "v");
  EXPECT_EQ(support::read(new_client, "/forged"), "ENOENT");
}

TEST_F(ForeignHistory, Bug_ContinuesWithGapOnceJournalOvertakesIt) {
  for (int i = 0; i < 2 * kForeignWrites; ++i) {
    support::write_or_throw(client_, "/n", std::to_string(i));
  }
  ASSERT_TRUE(history_catches_up(client_)) << daemon_.output();
  EXPECT_THAT(history_test::git_ok(daemon_.history_dir(), "log --format=%s main"),
              HasSubstr("the history of another state"));
  EXPECT_EQ(compare_with_history(daemon_.history_dir(), dump_store(client_)), "");
}

TEST(Isolation, HistoryExitsWithTheDaemon) {
  support::VxenstoredProcess daemon({.parent_dir = "/dev/shm"});
  WireClient client(daemon.socket_path());
  const pid_t pid = history_pid(client);
  ASSERT_EQ(::kill(pid, SIGSTOP), 0);
  daemon.kill_daemon();
  EXPECT_TRUE(eventually([&] { return !fs::exists("/proc/" + std::to_string(pid) + "/fd/0"); }));
}

// Runs copies of the programs, which a test can replace as a package upgrade does.
class InstalledPrograms : public testing::Test {
 protected:
  InstalledPrograms() {
    for (const char* name : {"vxenstored", "vxenstored-history"}) {
      fs::copy_file(built_daemon_file(name), dir_.path() + '/' + name);
    }
  }

  // Replaces the history program with one of another version.
  void install_other_version() const {
    std::string binary = support::contents(history_file_);
    binary[binary.find(kVersionNoteName) + sizeof kVersionNoteName] = '9';
    std::ofstream(history_file_ + ".new", std::ios::binary) << binary;
    fs::permissions(history_file_ + ".new", fs::perms::owner_all);
    fs::rename(history_file_ + ".new", history_file_);
  }

  [[nodiscard]] support::VxenstoredOptions options() const {
    return {.parent_dir = "/dev/shm", .program = dir_.path() + "/vxenstored"};
  }

  support::TempDir dir_;
  const std::string history_file_ = dir_.path() + "/vxenstored-history";
};

TEST_F(InstalledPrograms, RestartedDaemonKeepsItsOwnVersionAfterUpgrade) {
  support::VxenstoredProcess supervisor(options());
  WireClient client(supervisor.socket_path());
  ASSERT_TRUE(history_catches_up(client));
  install_other_version();
  ASSERT_EQ(::kill(static_cast<pid_t>(status_number(client, "pid")), SIGKILL), 0);
  ASSERT_EQ(support::write(client, "/a", "v"), "");
  EXPECT_TRUE(history_catches_up(client)) << supervisor.output();
  EXPECT_EQ(supervisor.terminate(), 0);
}

TEST_F(InstalledPrograms, OtherVersionIsNeverRun) {
  install_other_version();
  support::VxenstoredProcess supervisor(options());
  WireClient client(supervisor.socket_path());
  EXPECT_EQ(support::write(client, "/a", "v"), "");
  EXPECT_EQ(status_value(client, "history-state"), "failing");
  EXPECT_EQ(status_value(client, "history-pid"), "");
  EXPECT_EQ(status_value(client, "history-confinement"), "") << "unknown, not off";
  EXPECT_EQ(supervisor.terminate(), 0);
  EXPECT_THAT(supervisor.output(), HasSubstr("does not have the daemon's version"));
}

}  // namespace
}  // namespace vxs::test
