// What the history says of a reboot after which the store begins empty, as it does under Xen.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "tests/crash/repository.hh"
#include "tests/crash/store_dump.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/patience.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::VxenstoredOptions;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

struct Kind {
  std::string name;
  std::string parent_dir;
  std::string durability;
  bool journal_survives;  // it is not on a tmpfs
};

class Reboot : public testing::TestWithParam<Kind> {
 protected:
  Reboot() : boot_(place_.path() + "/boot"), daemon_(options()) {}

  VxenstoredOptions options() {
    begin_boot("boot-1");
    VxenstoredOptions options;
    options.args = {"--durability", GetParam().durability, "--on-reboot", "reset"};
    options.parent_dir = GetParam().parent_dir;
    options.env = {
        {"LD_PRELOAD", support::required_env("VXS_BUILD_DIR") + "/tests/crash/libother_boot.so"},
        {"OTHER_BOOT", boot_}};
    return options;
  }

  void begin_boot(const std::string& id) { std::ofstream(boot_) << id << '\n'; }

  void reboot(const std::string& id) {
    daemon_.kill9();
    if (!GetParam().journal_survives) std::filesystem::remove_all(daemon_.journal_dir());
    begin_boot(id);
    daemon_.restart();
  }

  void write(const std::string& path) {
    WireClient client(daemon_.socket_path());
    ASSERT_EQ(client.call(support::kWrite, zstrings({path}) + "v").error(), "");
  }

  void catch_up() {
    WireClient client(daemon_.socket_path());
    ASSERT_EQ(status_value(client, "boot-id"), boot_id()) << "the library was not loaded";
    ASSERT_TRUE(support::eventually([&] {
      return status_number(client, "history-seq") >= status_number(client, "seq");
    })) << "history stays behind:\n"
        << daemon_.output();
  }

  std::string boot_id() const {
    std::string id;
    std::getline(std::ifstream(boot_), id);
    return id;
  }

  StoreDump dump() {
    WireClient client(daemon_.socket_path());
    return dump_store(client);
  }

  // Of main, oldest first: "<subject>|<boot>". Seqs beyond 2^32 say nothing to a reader here: N.
  std::vector<std::string> log() {
    std::istringstream text(
        git(daemon_.history_dir(),
            "log --first-parent --reverse "
            "--format='%s|%(trailers:key=Boot,valueonly,separator=%x20)' main | "
            "sed -E 's/ at #[0-9]+/ at #N/; s/^[^ ]+ create/create/'")
            .out);
    std::vector<std::string> lines;
    for (std::string line; std::getline(text, line);) lines.push_back(line);
    return lines;
  }

  support::TempDir place_;
  std::string boot_;
  VxenstoredProcess daemon_;
};

// With a journal on a tmpfs it said that 2^32 changes were lost; with any, commits named the boot
// before.
TEST_P(Reboot, Bug_HistorySaysThatTheBootBeforeEndedAndHasEachChangeOfTheNextOne) {
  write("/a");
  catch_up();
  const auto before = dump();
  const auto head = main_head(daemon_.history_dir());
  reboot("boot-2");
  EXPECT_FALSE(dump().contains("/a"));
  write("/b");
  catch_up();
  EXPECT_EQ(log(),
            (std::vector<std::string>{"daemon: create initial tree|boot-1", "create /a v|boot-1",
                                      "reset: empty tree at #N: host rebooted|boot-2",
                                      "daemon: create initial tree|boot-2", "create /b v|boot-2"}));
  EXPECT_EQ(git(daemon_.history_dir(), "log --format=%B main").out.find("Gap:"), std::string::npos)
      << "nothing is missing";
  EXPECT_EQ(fsck(daemon_.history_dir()), "");
  EXPECT_EQ(compare_with_history(daemon_.history_dir(), dump(), "/b"), "");
  EXPECT_EQ(git(daemon_.history_dir(), "show " + head + ":a").out, "v\n");

  // The same boot: it goes on.
  daemon_.restart();
  EXPECT_TRUE(dump().contains("/b"));
  write("/c");
  catch_up();
  EXPECT_EQ(log().back(), "create /c v|boot-2");
  EXPECT_EQ(log().size(), 6U);
}

// The next daemon knew nothing of the border, and history could not go on.
TEST_P(Reboot, Bug_ADaemonThatHadNoTimeToSaySoLeavesItToTheNextOne) {
  write("/a");
  catch_up();
  const auto args = daemon_.options().args;
  daemon_.options().args.insert(daemon_.options().args.end(), {"--history", "off"});
  reboot("boot-2");
  write("/b");
  daemon_.options().args = args;
  daemon_.restart();
  write("/c");
  catch_up();
  EXPECT_EQ(fsck(daemon_.history_dir()), "");
  EXPECT_EQ(compare_with_history(daemon_.history_dir(), dump(), "/c"), "");
}

INSTANTIATE_TEST_SUITE_P(Kinds, Reboot,
                         testing::Values(Kind{"Lost", "/dev/shm", "process", false},
                                         Kind{"Mapped", "/dev/shm", "process", true},
                                         Kind{"Written", "/tmp", "process", true},
                                         Kind{"Disk", "/tmp", "disk", true}),
                         [](const auto& info) { return info.param.name; });

// Nobody rebooted.
class LostJournal : public testing::Test {
 protected:
  // What the history says when a daemon found it without its journal.
  std::string log_after(const std::string& after_reboot, bool it_could_write) {
    VxenstoredOptions options;
    options.parent_dir = "/dev/shm";
    options.args = {"--on-reboot", after_reboot};
    VxenstoredProcess daemon(options);
    {
      WireClient client(daemon.socket_path());
      EXPECT_EQ(client.call(support::kWrite, zstrings({"/a"}) + "v").error(), "");
    }
    EXPECT_EQ(daemon.terminate(), 0);
    std::filesystem::remove_all(daemon.journal_dir());
    const std::string tmp = daemon.history_dir() + "/vxenstored/tmp";
    if (!it_could_write) {
      std::filesystem::remove(tmp);
      std::ofstream(tmp) << "no directory";
      daemon.restart();
      daemon.kill9();
      std::filesystem::remove(tmp);
    }
    daemon.restart();
    const auto log = [&] { return git(daemon.history_dir(), "log --format=%B main").out; };
    // One that stops before it says so leaves it to the next.
    (void)support::eventually(
        [&] { return log().find("checkpoints were lost") != std::string::npos; });
    EXPECT_EQ(daemon.terminate(), 0);
    return log();
  }
};

TEST_F(LostJournal, Bug_AStoreThatBeginsEmptyIsNoLossOfChangesToHistory) {
  for (const bool it_could_write : {true, false}) {
    const std::string log = log_after("reset", it_could_write);
    EXPECT_NE(log.find(": journal and checkpoints were lost\n"), std::string::npos) << log;
    EXPECT_EQ(log.find("Changes:"), std::string::npos) << log;
  }
}

// The next daemon spoke of 2^32 lost changes.
TEST_F(LostJournal, Bug_AStateThatIsTheHistorysOwnIsCalledSoAlsoByTheNextDaemon) {
  const std::string log = log_after("restore", false);
  EXPECT_NE(log.find("gap: 0 changes missing ("), std::string::npos) << log;
  EXPECT_NE(log.find("): journal and checkpoints were lost; state restored from the history"),
            std::string::npos)
      << log;
}

// What a daemon did beside a history that it could not read was older than that, by the numbers:
// the next one, which could, put the old state in its place.
TEST_F(LostJournal, Bug_WhatWasDoneBesideAnUnreadableHistoryStays) {
  for (const std::string after_reboot : {"reset", "restore"}) {
    SCOPED_TRACE(after_reboot);
    VxenstoredProcess daemon({.args = {"--on-reboot", after_reboot}, .parent_dir = "/dev/shm"});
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
    EXPECT_EQ(git(daemon.history_dir(), "show main:a").out, "live\n") << daemon.output();
  }
}

void wait_for_history(const VxenstoredProcess& daemon) {
  WireClient client(daemon.socket_path());
  ASSERT_TRUE(support::eventually([&] {
    return status_number(client, "history-seq") >= status_number(client, "seq");
  })) << daemon.output();
}

// What history has later than the last checkpoint comes from it; what it must not have stays.
TEST(HistoryAhead, Bug_RedactedValuesOfTheCheckpointAreNotLost) {
  const support::TempDir place("/dev/shm");
  const std::string config = place.path() + "/vxenstored.toml";
  std::ofstream(config) << "[history]\nredact = [\"/secret\"]\n";
  VxenstoredProcess daemon(
      {.args = {"--durability", "memory", "--on-reboot", "restore", "--config", config},
       .parent_dir = "/dev/shm"});
  const auto write = [&](const std::string& path) {
    WireClient client(daemon.socket_path());
    ASSERT_EQ(client.call(support::kWrite, zstrings({path}) + "v").error(), "");
    ASSERT_NO_FATAL_FAILURE(wait_for_history(daemon));
  };
  write("/secret");
  ASSERT_EQ(daemon.terminate(), 0);
  daemon.restart();
  write("/a");
  daemon.restart();
  WireClient client(daemon.socket_path());
  EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "v");
  EXPECT_EQ(client.call(support::kRead, zstrings({"/secret"})).payload, "v");
  EXPECT_TRUE(support::eventually([&] {
    return daemon.output().find("history does not contain the value of /secret") !=
           std::string::npos;
  }));
}

// --on-reboot reset is of reboots: there was none.
TEST(HistoryAhead, Bug_AKillWithoutARebootKeepsTheStateThatWasCheckpointed) {
  VxenstoredProcess daemon(
      {.args = {"--durability", "memory", "--on-reboot", "reset"}, .parent_dir = "/dev/shm"});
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
    daemon.restart();
    WireClient client(daemon.socket_path());
    EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).payload, "v") << daemon.output();
    EXPECT_EQ(client.call(support::kRead, zstrings({"/b"})).payload, "v");
  }
}

// It ended after the checkpoint, which nobody could see; by the numbers it was newer than what came
// then, too.
TEST(HistoryAhead, Bug_WhatWasDoneWhileItCouldNotBeReadStays) {
  VxenstoredProcess daemon(
      {.args = {"--durability", "memory", "--on-reboot", "restore"}, .parent_dir = "/dev/shm"});
  const auto write = [&](const std::string& value) {
    WireClient client(daemon.socket_path());
    ASSERT_EQ(client.call(support::kWrite, zstrings({"/a"}) + value).error(), "");
  };
  write("old");
  ASSERT_EQ(daemon.terminate(), 0);
  daemon.restart();
  for (int i = 0; i < 100; ++i) write(std::to_string(i));
  ASSERT_NO_FATAL_FAILURE(wait_for_history(daemon));
  daemon.kill9();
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
  EXPECT_EQ(git(daemon.history_dir(), "show main:a").out, "live\n") << daemon.output();
}

}  // namespace
}  // namespace vxs::test
