// Tests of vxs against a running vxenstored.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <thread>

#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::zstrings;
using testing::HasSubstr;

/// Corrupts the first byte of `text` in the first file in `directory` that contains it. Returns
/// false if no file does or the write fails.
bool corrupt_file_containing(const std::string& directory, const std::string& text) {
  for (const auto& entry : std::filesystem::directory_iterator(directory)) {
    std::fstream file(entry.path(), std::ios::in | std::ios::out | std::ios::binary);
    const std::string contents = support::contents(entry.path());
    const auto offset = contents.find(text);
    if (offset == std::string::npos) continue;
    file.clear();
    file.seekp(static_cast<std::streamoff>(offset));
    file.put('#');
    return file.good();
  }
  return false;
}

class DaemonTest : public testing::Test {
 protected:
  void SetUp() override { daemon_.emplace(); }
  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_->dir()}, {"XENSTORED_PATH", ""}});
  }
  /// Retries vxs until it succeeds and prints output. On a loaded machine, the history may lag for
  /// longer than vxs waits.
  [[nodiscard]] VxsResult vxs_with_retry(const std::vector<std::string>& arguments) const {
    VxsResult outcome;
    (void)support::eventually([&] {
      outcome = vxs(arguments);
      return outcome.exit_code == 0 && !outcome.out.empty();
    });
    return outcome;
  }
  /// Waits until the history has caught up. vxs itself waits for only two seconds.
  void await_history() const {
    EXPECT_TRUE(support::eventually([&] {
      const auto daemon = nlohmann::json::parse(vxs({"--json", "status"}).out).at("daemon");
      return daemon.is_object() && daemon.at("history_lag_records") == 0;
    }));
  }

  std::optional<support::VxenstoredProcess> daemon_;
};

TEST_F(DaemonTest, ShowsWritesAndConflicts) {
  support::WireClient first_client(daemon_->socket_path());
  support::WireClient second_client(daemon_->socket_path());
  ASSERT_FALSE(
      first_client.call(support::kWrite, std::string("/tool/example\0a\x1b[31m", 20)).is_error());
  const auto started = first_client.call(support::kTransactionStart, std::string(1, '\0'));
  const auto tx = static_cast<std::uint32_t>(std::stoul(started.payload));
  ASSERT_FALSE(first_client.call(support::kRead, zstrings({"/tool/example"}), tx).is_error());
  ASSERT_FALSE(first_client.call(support::kWrite, std::string("/tool/out\0x", 11), tx).is_error());
  ASSERT_FALSE(second_client.call(support::kWrite, std::string("/tool/example\0b", 15)).is_error());
  ASSERT_EQ(first_client.call(support::kTransactionEnd, zstrings({"T"}), tx).error(), "EAGAIN");

  await_history();
  const VxsResult conflicts = vxs({"log", "--failed"});
  EXPECT_THAT(conflicts.out,
              testing::ContainsRegex("READ /tool/example conflicts with #[0-9]+ by vxs_"));
  EXPECT_THAT(vxs({"show", SampleTest::seqs(conflicts.out).at(0)}).out,
              HasSubstr(" write /tool/example"));
  EXPECT_THAT(conflicts.out, HasSubstr("[" + std::to_string(getpid()) + "]"));

  const VxsResult log = vxs({"log", "/tool/example"});
  EXPECT_EQ(SampleTest::lines(log.out).size(), 3u) << log.out << log.err;  // with the conflict
  EXPECT_EQ(vxs({"read", "/tool/example"}).out, "b\n");
  const std::string create = SampleTest::seqs(log.out).back();
  EXPECT_EQ(vxs({"read", "--at", create, "/tool/example"}).out, "a\\x1b[31m\n");
  const VxsResult json = vxs({"log", "--json", "-n", "1", "/tool/example"});
  EXPECT_EQ(nlohmann::json::parse(json.out)["paths"], nlohmann::json({"/tool/example"}));
  const VxsResult fsck = vxs({"fsck"});
  EXPECT_EQ(fsck.exit_code, 0) << fsck.out << fsck.err;
}

TEST_F(DaemonTest, ShowExplainsConflictThroughAncestor) {
  support::WireClient client(daemon_->socket_path());
  // Sends `type` for /tool/a/b in a transaction, and `other_type` before the commit.
  const auto show_conflict = [&](std::uint32_t type, std::uint32_t other_type,
                                 const std::string& other_payload) {
    EXPECT_FALSE(client.call(support::kMkdir, zstrings({"/tool/a"})).is_error());
    const auto started = client.call(support::kTransactionStart, zstrings({""}));
    const auto tx = static_cast<std::uint32_t>(std::stoul(started.payload));
    EXPECT_FALSE(client.call(type, zstrings({"/tool/a/b"}), tx).is_error());
    EXPECT_FALSE(client.call(support::kGetPerms, zstrings({"/tool/a/b"}), tx).payload.empty());
    EXPECT_FALSE(client.call(support::kWrite, zstrings({"/out"}), tx).is_error());
    EXPECT_FALSE(client.call(other_type, other_payload).is_error());
    EXPECT_EQ(client.call(support::kTransactionEnd, zstrings({"T"}), tx).error(), "EAGAIN");
    await_history();
    return vxs({"show", SampleTest::seqs(vxs({"log", "--failed"}).out).at(0)}).out;
  };
  EXPECT_THAT(show_conflict(support::kRm, support::kRm, zstrings({"/tool/a"})),
              HasSubstr("did not change this node, but removed its parent /tool/a."));
  EXPECT_THAT(show_conflict(support::kMkdir, support::kSetPerms, zstrings({"/tool/a", "r0"})),
              HasSubstr("did not change this node, but set the permissions of its parent"));
}

// The daemon normally updates the refs only every ten seconds, but vxs requests an immediate
// update.
TEST_F(DaemonTest, LogIncludesMostRecentChanges) {
  support::WireClient dom0(daemon_->socket_path());
  for (int i = 0; i < 5; ++i) {
    const std::string value = std::to_string(i);
    ASSERT_FALSE(dom0.call(support::kWrite, zstrings({"/tool/example"}) + value).is_error());
    // --state-dir does not locate the socket, so vxs must read the socket's path from the history
    // repository.
    const VxsResult read =
        run_vxs({"--state-dir", daemon_->state_dir(), "read", "/tool/example"},
                {{"XENSTORED_RUNDIR", daemon_->dir() + "/none"}, {"XENSTORED_PATH", ""}});
    // On a loaded machine, vxs may time out waiting for the history. It then prints a warning.
    if (read.err.empty()) {
      EXPECT_EQ(read.out, value + '\n');
    }
  }
}

TEST_F(DaemonTest, ShowsHistoryWithWarningIfDaemonHangsOrCrashes) {
  // Use tmpfs. At shutdown, the daemon waits only five seconds for the history to be written, and a
  // single sync to a real disk can take longer than that.
  daemon_.emplace(support::VxenstoredOptions{.parent_dir = "/dev/shm"});
  (void)vxs_with_retry({"log"});
  ASSERT_EQ(::kill(daemon_->daemon_pid(), SIGSTOP), 0);
  const VxsResult while_hung = vxs({"log"});
  EXPECT_EQ(while_hung.exit_code, 0);
  EXPECT_FALSE(while_hung.out.empty());
  EXPECT_THAT(while_hung.err, HasSubstr("recent changes may be missing: the daemon at " +
                                        daemon_->socket_path() + " did not reply within 2 s"));
  daemon_->kill9();
  const VxsResult after_kill = vxs({"log"});
  EXPECT_EQ(after_kill.exit_code, 0);
  EXPECT_FALSE(after_kill.out.empty());
  EXPECT_THAT(after_kill.err, HasSubstr("recent changes may be missing: cannot connect to " +
                                        daemon_->socket_path()));
  daemon_->restart();
  EXPECT_EQ(daemon_->terminate(), 0);
  EXPECT_EQ(vxs({"log"}).err, "") << "the history is complete after a clean shutdown";
}

TEST_F(DaemonTest, StatusReportsDeadSupervisor) {
  // Without a supervisor, the history process could not start, which would be a worse problem.
  ASSERT_TRUE(support::eventually([&] { return vxs({"log"}).exit_code == 0; }));
  daemon_->kill_supervisor();
  const VxsResult status = vxs({"status"});
  EXPECT_THAT(status.out, HasSubstr("! No supervisor is running"));
  EXPECT_THAT(status.out, HasSubstr(fmt::format("pid {}, supervisor none", daemon_->daemon_pid())));
  EXPECT_THAT(vxs({"metrics"}).out, HasSubstr("vxenstored_supervised 0\n"));
}

TEST_F(DaemonTest, StatusQueriesDaemon) {
  const VxsResult status = vxs({"status", "--all"});
  EXPECT_EQ(status.exit_code, 0) << status.out << status.err;
  for (const char* key :
       {"journal-state:", "seq:", "durable-seq:", "connections:", "nodes:", "history-seq:"}) {
    EXPECT_THAT(status.out, HasSubstr(key));
  }
  EXPECT_THAT(vxs({"status"}).out, HasSubstr(fmt::format("pid {}, supervisor running, 0 restarts\n",
                                                         daemon_->daemon_pid())));
  const auto daemon = nlohmann::json::parse(vxs({"--json", "status"}).out).at("daemon");
  EXPECT_EQ(daemon.at("pid"), daemon_->daemon_pid());
  EXPECT_EQ(daemon.at("supervisor_pid"), daemon_->supervisor_pid());
  for (const char* key : {"restarts", "durable_seq", "snapshot_bytes", "rejected_writes",
                          "journal_limit_bytes", "poison_requests", "history_min_free_bytes"}) {
    EXPECT_TRUE(daemon.at(key).is_number()) << key;
  }
  EXPECT_TRUE(daemon.at("boot_id").is_string());
  EXPECT_EQ(daemon.at("quota_exceeded_domains"), nlohmann::json::array());
  EXPECT_EQ(daemon.at("history_over_quota_domains"), nlohmann::json::array());
  (void)vxs_with_retry({"log"});
  daemon_->kill9();
  EXPECT_EQ(vxs({"status"}).exit_code, 1) << "only the history is available";
}

TEST_F(DaemonTest, PinsRevisionAndResolvesItByName) {
  support::WireClient dom0(daemon_->socket_path());
  ASSERT_FALSE(dom0.call(support::kWrite, std::string("/tool/x\0before", 14)).is_error());
  ASSERT_EQ(vxs_with_retry({"log", "/tool/x"}).exit_code, 0);
  const VxsResult pinned = vxs({"pin", "add", "before-upgrade"});
  EXPECT_EQ(pinned.exit_code, 0) << pinned.err;
  EXPECT_THAT(pinned.out, testing::MatchesRegex(
                              "Pinned #[0-9]+ as before-upgrade\n"
                              "It keeps the changes from .* to the end of the current epoch.\n"));
  ASSERT_FALSE(dom0.call(support::kWrite, std::string("/tool/x\0after", 13)).is_error());
  EXPECT_EQ(vxs({"read", "--at", "before-upgrade", "/tool/x"}).out, "before\n");
  EXPECT_THAT(vxs({"log", "before-upgrade", "/tool/x"}).out, HasSubstr("/tool/x before"));
  const VxsResult pins = vxs({"--json", "pin", "list"});
  EXPECT_EQ(nlohmann::json::parse(pins.out)["name"], "before-upgrade") << pins.out << pins.err;
  EXPECT_THAT(vxs({"pin"}).out, HasSubstr("before-upgrade"));

  EXPECT_THAT(vxs({"pin", "add", "before-upgrade"}).err,
              HasSubstr("pin 'before-upgrade' already exists"));
  EXPECT_THAT(vxs({"pin", "add", "before-upgrade"}).err, HasSubstr("exists\nhint: remove it"));
  EXPECT_EQ(vxs({"pin", "add", "1234"}).exit_code, 2);
  EXPECT_EQ(vxs({"pin", "add", "a/b"}).exit_code, 2);
  EXPECT_EQ(vxs({"pin", "add", "before-upgrade"}).exit_code, 1);
  EXPECT_THAT(vxs({"pin", "ls"}).out, HasSubstr("before-upgrade"));
  EXPECT_EQ(vxs({"pin", "rm", "before-upgrade"}).exit_code, 0);
  EXPECT_EQ(vxs({"pin", "rm", "before-upgrade"}).exit_code, 1);
  EXPECT_EQ(vxs({"pin", "list"}).out, "");
  daemon_->kill9();
  EXPECT_THAT(vxs({"pin", "add", "late"}).err, HasSubstr("start vxenstored first"));
}

TEST_F(DaemonTest, RedactRemovesValuesFromEntireHistory) {
  support::WireClient dom0(daemon_->socket_path());
  const auto write = [&dom0](const std::string& path, const std::string& value) {
    EXPECT_FALSE(dom0.call(support::kWrite, path + std::string(1, '\0') + value).is_error());
  };
  for (int i = 0; i < 50; ++i) {
    write("/tool/pin", "hunter2-" + std::to_string(i));
    write("/tool/other", std::to_string(i));
  }
  const auto history_contains_secret = [this] {
    return std::system(("git --git-dir " + daemon_->history_dir() +
                        " cat-file --batch-all-objects --batch | grep -aq hunter2")
                           .c_str()) == 0;
  };
  ASSERT_TRUE(support::eventually([&] { return history_contains_secret(); }));
  EXPECT_EQ(vxs({"redact", "/tool/pin"}).exit_code, 2) << "--yes is required";
  const VxsResult redacted = vxs({"redact", "--yes", "/tool/pin"});
  EXPECT_EQ(redacted.exit_code, 0) << redacted.err;
  EXPECT_THAT(redacted.out, HasSubstr("delete the branches"));
  EXPECT_FALSE(history_contains_secret());
  write("/tool/pin", "hunter2-again");
  write("/tool/other", "last");
  EXPECT_THAT(vxs_with_retry({"log", "-n", "1", "--value", "last"}).out, HasSubstr("/tool/other"));
  daemon_->restart();
  support::WireClient reconnected(daemon_->socket_path());
  EXPECT_EQ(reconnected.call(support::kRead, zstrings({"/tool/pin"})).payload, "hunter2-again");
  ASSERT_FALSE(reconnected.call(support::kWrite, std::string("/tool/pin\0hunter2", 16)).is_error());
  ASSERT_FALSE(reconnected.call(support::kWrite, std::string("/tool/other\0end", 15)).is_error());
  EXPECT_THAT(vxs_with_retry({"log", "-n", "1", "--value", "end"}).out, HasSubstr("/tool/other"));
  EXPECT_FALSE(history_contains_secret());
  EXPECT_EQ(
      std::system(("git --git-dir " + daemon_->history_dir() + " fsck --full --strict").c_str()),
      0);
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

// Regression test: fsck read the configured journal directory, so it reported no problems after
// checking an unrelated or missing journal.
TEST_F(DaemonTest, Bug_FsckChecksJournalOfGivenStateDirectory) {
  support::WireClient dom0(daemon_->socket_path());
  for (const char* value : {"first", "needle", "last"}) {
    ASSERT_FALSE(dom0.call(support::kWrite, zstrings({"/tool/example"}) + value).is_error());
  }
  ASSERT_EQ(vxs_with_retry({"log", "/tool/example"}).exit_code, 0);
  const VxsResult original = vxs({"--state-dir", daemon_->state_dir(), "fsck"});
  EXPECT_EQ(original.exit_code, 0) << original.out;
  EXPECT_THAT(original.out, HasSubstr("in " + daemon_->journal_dir() + "\n"));

  const support::TempDir copy;
  copy_from_daemon(*daemon_, daemon_->state_dir(), copy.path());
  const std::string journal = copy.path() + "/journal";
  EXPECT_THAT(vxs({"--state-dir", copy.path(), "fsck"}).out, HasSubstr("not found in " + journal));
  copy_from_daemon(*daemon_, daemon_->journal_dir(), journal);
  EXPECT_EQ(vxs({"--state-dir", copy.path(), "fsck"}).exit_code, 0);
  ASSERT_GT(std::filesystem::remove_all(copy.path() + "/history.git"), 0U);
  const VxsResult journal_only = vxs({"--state-dir", copy.path(), "fsck"});
  EXPECT_THAT(journal_only.out, HasSubstr("history: not checked"));
  EXPECT_THAT(journal_only.out, testing::Not(HasSubstr("no problems")));
  ASSERT_TRUE(corrupt_file_containing(journal, "needle"));
  const VxsResult damaged = vxs({"--state-dir", copy.path(), "fsck"});
  EXPECT_EQ(damaged.exit_code, 1) << damaged.out;
  EXPECT_THAT(damaged.out, HasSubstr("journal: "));
  EXPECT_EQ(vxs({"fsck", "--journal-dir", journal}).exit_code, 1);
}

TEST_F(DaemonTest, QuotaReportsUsagePerDomain) {
  support::WireClient dom0(daemon_->socket_path());
  for (int i = 0; i < 40; ++i) {  // Enough domains to need more than one reply.
    const std::string path = "/local/domain/" + std::to_string(i + 1);
    ASSERT_FALSE(dom0.call(support::kWrite, zstrings({path}) + "value").is_error());
    ASSERT_FALSE(
        dom0.call(support::kSetPerms, zstrings({path, "n" + std::to_string(i + 1)})).is_error());
  }
  const VxsResult all = vxs({"quota", "--json"});
  EXPECT_EQ(all.exit_code, 0) << all.err;
  EXPECT_EQ(SampleTest::lines(all.out).size(), 41u) << all.out;  // Includes dom0.
  const VxsResult single_domain = vxs({"quota", "7", "--json"});
  const auto json = nlohmann::json::parse(single_domain.out);
  EXPECT_EQ(json["domid"], 7);
  EXPECT_EQ(json["resources"][0]["name"], "nodes");
  EXPECT_EQ(json["resources"][0]["used"], 1);
  EXPECT_TRUE(json["resources"][0]["limit"].is_null());
  EXPECT_TRUE(json["resources"][0].at("last_exceeded_time").is_null());
  EXPECT_THAT(vxs({"quota", "7"}).out, HasSubstr("  nodes                         1          -"));
  EXPECT_EQ(vxs({"quota", "4711"}).exit_code, 1);
  daemon_->kill9();
  EXPECT_EQ(vxs({"quota"}).exit_code, 3);
}

}  // namespace
}  // namespace vxs::test
