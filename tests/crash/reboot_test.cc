// Tests how the state and the history are reconciled after a reboot or the loss of the journal.
// Under Xen, the store starts empty after a reboot.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::VxenstoredOptions;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

struct RebootSetup {
  std::string name;
  std::string parent_dir;
  bool journal_survives;  // True simulates a journal that was copied from another boot.
};

class Reboot : public testing::TestWithParam<RebootSetup> {
 protected:
  Reboot() : boot_id_file_(dir_.path() + "/boot"), daemon_(options()) {}

  VxenstoredOptions options() {
    set_boot_id("boot-1");
    VxenstoredOptions options;
    options.args = {"--on-reboot", "reset"};
    options.parent_dir = GetParam().parent_dir;
    options.env = {{"LD_PRELOAD", support::helper_path("libother_boot.so")},
                   {"FAKE_BOOT_ID_FILE", boot_id_file_}};
    return options;
  }

  void set_boot_id(const std::string& id) { std::ofstream(boot_id_file_) << id << '\n'; }

  void reboot(const std::string& id) {
    daemon_.kill9();
    if (!GetParam().journal_survives) {
      // A link on a disk outlives everything in /dev/shm.
      const std::filesystem::path journal = daemon_.journal_dir();
      remove_all(is_symlink(journal) ? read_symlink(journal).parent_path() : journal);
    }
    set_boot_id(id);
    daemon_.restart();
  }

  void write(const std::string& path) {
    WireClient client(daemon_.socket_path());
    ASSERT_EQ(client.call(support::kWrite, zstrings({path}) + "v").error(), "");
  }

  void wait_for_history_sync() {
    WireClient client(daemon_.socket_path());
    ASSERT_EQ(status_value(client, "boot-id"), boot_id()) << "libother_boot.so was not preloaded";
    ASSERT_TRUE(support::eventually([&] {
      return status_number(client, "history-seq") >= status_number(client, "seq");
    })) << "the history did not catch up:\n"
        << daemon_.output();
  }

  std::string boot_id() const {
    std::string id;
    std::getline(std::ifstream(boot_id_file_), id);
    return id;
  }

  StoreDump dump() {
    WireClient client(daemon_.socket_path());
    return dump_store(client);
  }

  // Returns "<subject>|<boot ID>" for each commit on `main`, oldest first. Sequence numbers, which
  // exceed 2^32 here, are replaced with N.
  std::vector<std::string> log() {
    std::istringstream text(
        git(daemon_.history_dir(),
            "log --first-parent --reverse "
            "--format='%s|%(trailers:key=Boot,valueonly,separator=%x20)' main | "
            "sed -E 's/ at #[0-9]+/ at #N/; s/^[^ ]+ create/create/'")
            .text);
    std::vector<std::string> lines;
    for (std::string line; std::getline(text, line);) lines.push_back(line);
    return lines;
  }

  support::TempDir dir_;
  std::string boot_id_file_;
  VxenstoredProcess daemon_;
};

TEST_P(Reboot, SequenceNumbersContinueAfterCleanShutdown) {
  write("/a");
  const auto seq = [&] {
    WireClient client(daemon_.socket_path());
    return status_number(client, "seq");
  };
  const auto before = seq();
  ASSERT_EQ(daemon_.terminate(), 0);
  reboot("boot-2");
  const auto after = seq();
  EXPECT_GT(after, before);
  EXPECT_LT(after, before + 10);
  if (!GetParam().journal_survives) {
    WireClient client(daemon_.socket_path());
    EXPECT_EQ(status_number(client, "restarts"), 0U);
  }
  write("/b");
  wait_for_history_sync();
  EXPECT_EQ(log(), (std::vector<std::string>{"create initial tree|boot-1", "create /a v|boot-1",
                                             "reset: empty tree at #N: host rebooted|boot-2",
                                             "create initial tree|boot-2", "create /b v|boot-2"}));
  EXPECT_EQ(git(daemon_.history_dir(), "log --format=%B main").text.find("Gap:"),
            std::string::npos);
}

// The second boot acknowledges a write that never reaches the history. The first boot's clean
// shutdown must not allow the third boot to reuse its sequence number.
TEST_P(Reboot, CleanShutdownDoesNotVouchForLaterBoot) {
  write("/a");
  ASSERT_EQ(daemon_.terminate(), 0);
  const std::string saved = dir_.path() + "/history";
  std::filesystem::copy(daemon_.history_dir(), saved, std::filesystem::copy_options::recursive);
  reboot("boot-2");
  write("/b");
  WireClient second(daemon_.socket_path());
  const auto acknowledged = status_number(second, "seq");
  daemon_.kill9();
  std::filesystem::remove_all(daemon_.history_dir());
  std::filesystem::copy(saved, daemon_.history_dir(), std::filesystem::copy_options::recursive);
  reboot("boot-3");
  WireClient third(daemon_.socket_path());
  EXPECT_GT(status_number(third, "seq"), acknowledged);
}

// Regression test: after a reboot with the journal on a tmpfs, the history reported 2^32 lost
// changes. With any journal, new commits carried the ID of the previous boot.
TEST_P(Reboot, Bug_HistoryRecordsResetAndAllChangesOfNewBoot) {
  write("/a");
  wait_for_history_sync();
  const auto before = dump();
  const auto head = main_head(daemon_.history_dir());
  reboot("boot-2");
  EXPECT_FALSE(dump().contains("/a"));
  write("/b");
  wait_for_history_sync();
  const std::string reset =
      GetParam().journal_survives
          ? ": host rebooted"
          : " (earlier changes may be missing): host rebooted; no clean shutdown was recorded";
  EXPECT_EQ(log(), (std::vector<std::string>{"create initial tree|boot-1", "create /a v|boot-1",
                                             "reset: empty tree at #N" + reset + "|boot-2",
                                             "create initial tree|boot-2", "create /b v|boot-2"}));
  EXPECT_EQ(git(daemon_.history_dir(), "log --format=%B main").text.find("Missing-Changes:"),
            std::string::npos)
      << "skipped sequence numbers are not changes";
  EXPECT_EQ(fsck(daemon_.history_dir()), "");
  EXPECT_EQ(compare_with_history(daemon_.history_dir(), dump(), "/b"), "");
  EXPECT_EQ(git(daemon_.history_dir(), "show " + head + ":a").text, "v\n");

  // A restart within the same boot keeps the state and continues the history.
  daemon_.restart();
  EXPECT_TRUE(dump().contains("/b"));
  write("/c");
  wait_for_history_sync();
  EXPECT_EQ(log().back(), "create /c v|boot-2");
  EXPECT_EQ(log().size(), 6U);
}

// Regression test: if the first daemon after a reboot did not record the reset, its successor was
// unaware of the reboot and could not continue the history.
TEST_P(Reboot, Bug_NextDaemonRecordsMissedReset) {
  write("/a");
  wait_for_history_sync();
  const auto args = daemon_.options().args;
  daemon_.options().args.insert(daemon_.options().args.end(), {"--history", "off"});
  reboot("boot-2");
  write("/b");
  daemon_.options().args = args;
  daemon_.restart();
  write("/c");
  wait_for_history_sync();
  EXPECT_EQ(fsck(daemon_.history_dir()), "");
  EXPECT_EQ(compare_with_history(daemon_.history_dir(), dump(), "/c"), "");
}

INSTANTIATE_TEST_SUITE_P(Kinds, Reboot,
                         testing::Values(RebootSetup{"Tmpfs", "/dev/shm", false},
                                         RebootSetup{"Linked", "/var/tmp", false},
                                         RebootSetup{"Copied", "/dev/shm", true}),
                         [](const auto& info) { return info.param.name; });

// The journal is lost without a reboot.
class LostJournal : public testing::Test {
 protected:
  // Deletes the journal, restarts the daemon and returns the commit messages. Unless
  // `history_writable` is set, an intermediate daemon runs that cannot write the history.
  std::string log_after_journal_loss(const std::string& on_reboot, bool history_writable) {
    VxenstoredOptions options;
    options.parent_dir = support::scratch_parent();
    options.args = {"--on-reboot", on_reboot};
    VxenstoredProcess daemon(options);
    {
      WireClient client(daemon.socket_path());
      EXPECT_EQ(client.call(support::kWrite, zstrings({"/a"}) + "v").error(), "");
    }
    EXPECT_EQ(daemon.terminate(), 0);
    std::filesystem::remove_all(daemon.journal_dir());
    // Otherwise the daemon would restore the state, whatever --on-reboot says.
    std::filesystem::remove(daemon.state_dir() + "/shutdown/clean-shutdown");
    const std::string tmp = daemon.history_dir() + "/vxenstored/tmp";
    if (!history_writable) {
      std::filesystem::remove(tmp);
      std::ofstream(tmp) << "not a directory";
      daemon.restart();
      daemon.kill9();
      std::filesystem::remove(tmp);
    }
    daemon.restart();
    const auto log = [&] { return git(daemon.history_dir(), "log --format=%B main").text; };
    // Wait for the commit. A daemon that is stopped earlier leaves it to its successor.
    (void)support::eventually(
        [&] { return log().find("checkpoints were lost") != std::string::npos; });
    EXPECT_EQ(daemon.terminate(), 0);
    return log();
  }
};

TEST_F(LostJournal, Bug_EmptyStartIsNotReportedAsLostChanges) {
  for (const bool history_writable : {true, false}) {
    const std::string log = log_after_journal_loss("reset", history_writable);
    EXPECT_NE(log.find(": journal and checkpoints were lost\n"), std::string::npos) << log;
    EXPECT_EQ(log.find("Changes:"), std::string::npos) << log;
  }
}

// Regression test: if the daemon that restored the state could not write the history, the next
// daemon reported 2^32 lost changes.
TEST_F(LostJournal, Bug_NextDaemonRecordsRestoreFromHistory) {
  const std::string log = log_after_journal_loss("restore", false);
  EXPECT_NE(log.find("gap: changes may be missing ("), std::string::npos) << log;
  EXPECT_NE(log.find("): journal and checkpoints were lost; state restored from the history"),
            std::string::npos)
      << log;
}

// Regression test: writes made while the history was unreadable got lower sequence numbers than the
// history had. Once the history was readable again, the next daemon replaced these writes with the
// history's older state.
TEST_F(LostJournal, Bug_KeepsWritesMadeWhileHistoryWasUnreadable) {
  for (const std::string on_reboot : {"reset", "restore"}) {
    SCOPED_TRACE(on_reboot);
    VxenstoredProcess daemon(
        {.args = {"--on-reboot", on_reboot}, .parent_dir = support::scratch_parent()});
    const auto write = [&](const std::string& value) {
      WireClient client(daemon.socket_path());
      EXPECT_EQ(client.call(support::kWrite, zstrings({"/a"}) + value).error(), "");
    };
    for (int i = 0; i < 50; ++i) write(std::to_string(i));
    EXPECT_EQ(daemon.terminate(), 0);
    std::filesystem::remove_all(daemon.journal_dir());
    const std::string packs = daemon.history_dir() + "/objects/pack";
    std::filesystem::rename(packs, packs + ".lost");
    daemon.restart();
    write("live");
    daemon.kill9();
    std::filesystem::remove_all(packs);
    std::filesystem::rename(packs + ".lost", packs);
    for (int start = 0; start < 2; ++start) {
      daemon.restart();
      WireClient client(daemon.socket_path());
      EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "live") << daemon.output();
    }
    EXPECT_EQ(daemon.terminate(), 0);
    EXPECT_EQ(git(daemon.history_dir(), "show main:a").text, "live\n") << daemon.output();
  }
}

void wait_for_history(const VxenstoredProcess& daemon) {
  WireClient client(daemon.socket_path());
  ASSERT_TRUE(support::eventually([&] {
    return status_number(client, "history-seq") >= status_number(client, "seq");
  })) << daemon.output();
}

// Leaves only the checkpoints, which the history is ahead of.
void kill_and_lose_segments(VxenstoredProcess& daemon) {
  daemon.kill9();
  for (const auto& entry : std::filesystem::directory_iterator(daemon.journal_dir())) {
    if (entry.path().filename().string().starts_with("segment-")) std::filesystem::remove(entry);
  }
}

// If the history is ahead of the last checkpoint, the state is restored from the history. Redacted
// values are missing there and must be taken from the checkpoint.
TEST(HistoryAhead, Bug_RestoresRedactedValuesFromCheckpoint) {
  const support::TempDir dir("/dev/shm");
  const std::string config = dir.path() + "/vxenstored.toml";
  std::ofstream(config) << "[history]\nredact = [\"/secret\"]\n";
  VxenstoredProcess daemon(
      {.args = {"--on-reboot", "restore", "--config", config}, .parent_dir = "/dev/shm"});
  const auto write = [&](const std::string& path) {
    WireClient client(daemon.socket_path());
    ASSERT_EQ(client.call(support::kWrite, zstrings({path}) + "v").error(), "");
    ASSERT_NO_FATAL_FAILURE(wait_for_history(daemon));
  };
  write("/secret");
  ASSERT_EQ(daemon.terminate(), 0);
  daemon.restart();
  write("/a");
  kill_and_lose_segments(daemon);
  daemon.restart();
  WireClient client(daemon.socket_path());
  EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "v");
  EXPECT_EQ(client.call(support::kRead, zstrings({"/secret"})).payload, "v");
  EXPECT_TRUE(support::eventually([&] {
    return daemon.output().find("history does not contain the value of /secret") !=
           std::string::npos;
  }));
}

// --on-reboot reset must not apply to a restart without a reboot.
TEST(HistoryAhead, Bug_KillWithoutRebootKeepsCheckpointedState) {
  VxenstoredProcess daemon({.args = {"--on-reboot", "reset"}, .parent_dir = "/dev/shm"});
  const auto write = [&](const std::string& path) {
    WireClient client(daemon.socket_path());
    ASSERT_EQ(client.call(support::kWrite, zstrings({path}) + "v").error(), "");
  };
  write("/a");
  ASSERT_EQ(daemon.terminate(), 0);
  daemon.restart();
  write("/b");
  ASSERT_NO_FATAL_FAILURE(wait_for_history(daemon));
  for (int kill = 0; kill < 2; ++kill) {
    kill_and_lose_segments(daemon);
    daemon.restart();
    WireClient client(daemon.socket_path());
    EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "v") << daemon.output();
    EXPECT_EQ(client.call(support::kRead, zstrings({"/b"})).payload, "v");
  }
}

// Regression test: the history was ahead of the checkpoint, but the daemon could not read it. Later
// writes therefore got lower sequence numbers, and the history was mistaken for the newer state.
TEST(HistoryAhead, Bug_KeepsWritesMadeWhileHistoryWasUnreadable) {
  VxenstoredProcess daemon({.args = {"--on-reboot", "restore"}, .parent_dir = "/dev/shm"});
  const auto write = [&](const std::string& value) {
    WireClient client(daemon.socket_path());
    ASSERT_EQ(client.call(support::kWrite, zstrings({"/a"}) + value).error(), "");
  };
  write("old");
  ASSERT_EQ(daemon.terminate(), 0);
  daemon.restart();
  for (int i = 0; i < 100; ++i) write(std::to_string(i));
  ASSERT_NO_FATAL_FAILURE(wait_for_history(daemon));
  kill_and_lose_segments(daemon);
  // A journal of the current boot is assumed to be complete.
  const std::string boot_id_file = daemon.dir() + "/boot";
  std::ofstream(boot_id_file) << "boot-2\n";
  daemon.options().env = {{"LD_PRELOAD", support::helper_path("libother_boot.so")},
                          {"FAKE_BOOT_ID_FILE", boot_id_file}};
  const std::string packs = daemon.history_dir() + "/objects/pack";
  std::filesystem::rename(packs, packs + ".lost");
  daemon.restart();
  write("live");
  ASSERT_EQ(daemon.terminate(), 0);
  std::filesystem::remove_all(packs);
  std::filesystem::rename(packs + ".lost", packs);
  for (int start = 0; start < 2; ++start) {
    daemon.restart();
    WireClient client(daemon.socket_path());
    EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "live") << daemon.output();
    EXPECT_EQ(daemon.terminate(), 0);
  }
  EXPECT_EQ(git(daemon.history_dir(), "show main:a").text, "live\n") << daemon.output();
}

}  // namespace
}  // namespace vxs::test
