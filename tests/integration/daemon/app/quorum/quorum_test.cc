// Tests --ha-store with a fake replicator: output waits for replication and a valid lease,
// and the daemon exits if it loses the replicator.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>

#include <thread>

#include "tests/integration/daemon/app/quorum/host.hh"
#include "tests/support/eventually.hh"
#include "tests/support/requests.hh"
#include "tests/support/store_dump.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::eventually;
using support::Frame;
using support::WireClient;
using support::zstrings;
using testing::HasSubstr;

/// How long to wait before concluding that a reply or event is being held.
constexpr auto kShortWait = 150ms;

class Quorum : public testing::Test {
 protected:
  void TearDown() override {
    if (HasFailure()) std::printf("daemon output:\n%s\n", host_.output().c_str());
  }

  static void send_read(WireClient& client, std::string_view path) {
    client.send({.type = support::kRead, .req_id = 1, .payload = zstrings({path})});
  }
  static void send_write(WireClient& client, std::string_view path, std::string_view value) {
    client.send(
        {.type = support::kWrite, .req_id = 1, .payload = zstrings({path}) + std::string(value)});
  }
  /// Sends a write and waits until it is in the local journal, without waiting for the reply.
  void write_without_reply(WireClient& client, std::string_view path, std::string_view value) {
    const Seq before = host_.replicator().requested_seq();
    send_write(client, path, value);
    ASSERT_TRUE(eventually([&] { return host_.replicator().requested_seq() > before; }));
  }
  void expect_exit(int status) {
    const auto wait_status = host_.supervisor().wait(support::kDefaultTimeout);
    ASSERT_TRUE(wait_status.has_value());
    ASSERT_TRUE(WIFEXITED(*wait_status)) << *wait_status;
    EXPECT_EQ(WEXITSTATUS(*wait_status), status);
  }

  RemoteStore remote_;
  Host host_{remote_};
};

TEST_F(Quorum, RepliesAndEventsWaitForReplication) {
  host_.become_leader();
  WireClient writer = host_.client();
  WireClient reader = host_.client();
  WireClient watcher = host_.client();
  ASSERT_EQ(write(writer, "/a", "old"), "");
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"/a", "t"})).error(), "");
  ASSERT_EQ(watcher.drain().size(), 1U);

  host_.replicator().pause_copying();
  send_write(writer, "/a", "new");
  EXPECT_FALSE(writer.receive(kShortWait).has_value()) << "the write is not replicated yet";
  send_read(reader, "/a");
  EXPECT_FALSE(reader.receive(kShortWait).has_value()) << "the new value could still be lost";
  EXPECT_FALSE(watcher.receive(kShortWait).has_value());
  host_.replicator().resume_copying();
  EXPECT_EQ(writer.reply().error(), "");
  EXPECT_EQ(reader.reply().payload, "new");
  EXPECT_EQ(watcher.receive()->type, support::kWatchEvent);
}

TEST_F(Quorum, EachWriteWaitsForSlowReplication) {
  host_.become_leader();
  WireClient client = host_.client();
  host_.replicator().set_lag(100ms);
  for (int i = 0; i < 3; ++i) {
    const auto before = std::chrono::steady_clock::now();
    ASSERT_EQ(write(client, "/n", std::to_string(i)), "");
    EXPECT_GE(std::chrono::steady_clock::now() - before, 100ms);
    EXPECT_EQ(read(client, "/n"), std::to_string(i));
  }
}

// After the restart, the local journal contains a record that has not been replicated. No client
// may see that record until it is.
TEST_F(Quorum, RestartedDaemonDoesNotExposeUnreplicatedRecords) {
  host_.become_leader();
  WireClient writer = host_.client();
  WireClient reader = host_.client();
  ASSERT_EQ(write(writer, "/a", "old"), "");
  host_.replicator().pause_copying();
  write_without_reply(writer, "/a", "new");
  host_.kill_daemon();
  send_read(reader, "/a");
  ASSERT_TRUE(eventually(
      [&] { return host_.output().find("waiting for an etcd quorum") != std::string::npos; }));
  EXPECT_FALSE(reader.receive(kStartTimeout).has_value());
  EXPECT_FALSE(writer.receive(0ms).has_value());
  EXPECT_THAT(host_.output(), testing::Not(HasSubstr("the daemon is not responding")));
  host_.replicator().resume_copying();
  EXPECT_EQ(reader.reply().payload, "new");
  EXPECT_EQ(writer.reply().error(), "");
}

TEST_F(Quorum, StalledDaemonDoesNotReplyAfterLeaseExpires) {
  host_.become_leader();
  WireClient client = host_.client();
  ASSERT_EQ(write(client, "/a", "1"), "");
  host_.signal_all(SIGSTOP);
  host_.replicator().disconnect();
  send_read(client, "/a");
  remote_.await_lease_expiry();
  host_.signal_all(SIGCONT);
  EXPECT_FALSE(client.receive(2 * kShortWait).has_value())
      << "another host may be the leader by now";
  EXPECT_TRUE(host_.supervisor().running());
  // No other host took over, so the lease is renewed.
  host_.replicator().reconnect();
  EXPECT_EQ(client.reply().payload, "1");
  EXPECT_EQ(write(client, "/a", "2"), "");
}

TEST_F(Quorum, PartitionedHostDoesNotServeStaleReads) {
  host_.become_leader();
  WireClient old_client = host_.client();
  ASSERT_EQ(write(old_client, "/a", "old"), "");
  host_.replicator().disconnect();
  remote_.await_lease_expiry();
  Host other(remote_);
  other.become_leader();
  WireClient new_client = other.client();
  ASSERT_EQ(write(new_client, "/a", "new"), "");
  send_read(old_client, "/a");
  EXPECT_FALSE(old_client.receive(kShortWait).has_value());
  host_.stop_replicator();
  EXPECT_TRUE(old_client.closed_by_peer(support::kDefaultTimeout));
}

TEST_F(Quorum, DaemonAndSupervisorExitWhenReplicatorIsLost) {
  host_.become_leader();
  WireClient client = host_.client();
  ASSERT_EQ(write(client, "/a", "1"), "");
  host_.stop_replicator();
  expect_exit(1);
  EXPECT_TRUE(client.closed_by_peer(support::kDefaultTimeout));
  EXPECT_THAT(host_.output(),
              HasSubstr("lost the connection to vxenstored-replicate; exiting immediately"));
  host_.start();
  host_.wait_until_ready();
  WireClient next = host_.client();
  EXPECT_EQ(read(next, "/a"), "1");
}

// Regression test: the daemon started a replacement supervisor, and the two processes kept holding
// the state lock.
TEST_F(Quorum, SupervisorAndReplicatorCrashLeavesNoLockHolder) {
  host_.become_leader();
  for (int i = 0; i < 3; ++i) {
    host_.supervisor().signal(SIGKILL);
    ASSERT_TRUE(host_.supervisor().wait(support::kDefaultTimeout));
    // Delay: varies the moment of the replicator's crash.
    if (i > 0) std::this_thread::sleep_for(i * 20ms);
    host_.stop_replicator();
    host_.start();
    host_.wait_until_ready();
  }
}

TEST_F(Quorum, DaemonDoesNotStartWithoutReplicator) {
  host_.become_leader();
  host_.supervisor().signal(SIGSTOP);
  host_.kill_daemon();
  host_.stop_replicator();
  host_.supervisor().signal(SIGCONT);
  expect_exit(1);
  EXPECT_THAT(host_.output(), HasSubstr("cannot connect to " + host_.dir() + "/lease"));
}

TEST_F(Quorum, DaemonExitsIfReplicatorHasDifferentStore) {
  host_.become_leader();
  host_.replicator().report_bogus_seq();
  expect_exit(1);
  EXPECT_THAT(host_.output(), HasSubstr("they belong to different stores"));
}

TEST_F(Quorum, RefusesToServeCorruptJournal) {
  host_.become_leader();
  WireClient client = host_.client();
  ASSERT_EQ(write(client, "/a", "a value that is damaged"), "");
  host_.crash();
  for (auto& [name, bytes] : remote_.files) {
    if (const auto offset = bytes.find("that is damaged"); offset != std::string::npos)
      bytes[offset] = 'T';
  }
  EXPECT_THROW(host_.become_leader(), std::runtime_error);
  expect_exit(1);
  EXPECT_THAT(host_.output(), HasSubstr("is damaged"));
}

TEST_F(Quorum, CleanShutdownReplicatesPendingWrites) {
  host_.become_leader();
  WireClient client = host_.client();
  host_.replicator().pause_copying();
  write_without_reply(client, "/a", "final value");
  host_.supervisor().signal(SIGTERM);
  ASSERT_TRUE(eventually([&] { return host_.output().find("stopping: ") != std::string::npos; }));
  host_.replicator().resume_copying();
  EXPECT_EQ(client.reply().error(), "");
  expect_exit(0);
  Host other(remote_);
  other.become_leader();
  WireClient new_client = other.client();
  EXPECT_EQ(read(new_client, "/a"), "final value");
}

// Regression test: after the replicated store had been recreated empty, the host overwrote the new
// store with the state from its old Git history.
TEST_F(Quorum, Bug_DoesNotRestoreStateFromHistoryOfEarlierTerm) {
  host_.become_leader();
  {
    WireClient client = host_.client();
    for (int i = 0; i < 30; ++i) ASSERT_EQ(write(client, "/a", std::to_string(i)), "");
    ASSERT_TRUE(
        eventually([&] { return test::status_value(client, "history-lag-records") == "0"; }));
  }
  host_.crash();
  remote_.files.clear();
  remote_.seq = 0;
  host_.become_leader();
  WireClient client = host_.client();
  EXPECT_EQ(client.call(support::kRead, zstrings({"/a"})).error(), "ENOENT");
  EXPECT_EQ(write(client, "/a", "new"), "");
  host_.kill_daemon();
  EXPECT_EQ(read(client, "/a"), "new");
}

TEST_F(Quorum, StatusReportsRemainingLeaseTime) {
  host_.become_leader();
  WireClient client = host_.client();
  std::string status;
  // On a busy machine, the lease may expire before it is renewed.
  EXPECT_TRUE(eventually([&] {
    status = test::status_value(client, "lease-remaining-ms");
    return !status.empty() && status != "0";
  })) << status;
  EXPECT_EQ(test::status_value(client, "ha-store"), "true");
}

// Regression test: the daemon waits up to two seconds for its records to become durable before a
// shutdown or live update. A watchdog with a shorter timeout killed it during that wait.
TEST_F(Quorum, Bug_WatchdogDoesNotKillDaemonWaitingForReplication) {
  host_.set_watchdog(1800ms);
  host_.become_leader();
  WireClient client = host_.client();
  host_.replicator().pause_copying();
  write_without_reply(client, "/a", "1");
  host_.supervisor().signal(SIGTERM);
  expect_exit(0);
  EXPECT_THAT(host_.output(), HasSubstr("the latest records are not durable"));
  EXPECT_THAT(host_.output(), testing::Not(HasSubstr("the daemon is not responding")));
}

TEST_F(Quorum, H5_LiveUpdateWaitsForPendingWrites) {
  host_.become_leader();
  WireClient writer = host_.client();
  WireClient toolstack = host_.client();
  const pid_t before = host_.daemon();
  const std::string program = std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored";
  ASSERT_EQ(toolstack.call(support::kControl, zstrings({"live-update", "-f", program})).payload,
            zstrings({"OK"}));
  host_.replicator().pause_copying();
  write_without_reply(writer, "/a", "1");
  toolstack.send({.type = support::kControl,
                  .req_id = 1,
                  .payload = zstrings({"live-update", "-s", "-t", "60"})});
  EXPECT_FALSE(writer.receive(kShortWait).has_value());
  EXPECT_EQ(host_.daemon(), before);
  host_.replicator().resume_copying();
  EXPECT_EQ(writer.reply().error(), "");
  EXPECT_EQ(toolstack.reply().payload, zstrings({"OK"}));
  EXPECT_NE(host_.daemon(), before);
  EXPECT_EQ(read(writer, "/a"), "1");
}

TEST_F(Quorum, LiveUpdateKeepsUsingReplicator) {
  host_.become_leader();
  WireClient client = host_.client();
  ASSERT_EQ(write(client, "/a", "1"), "");
  const pid_t before = host_.daemon();
  const std::string program = std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored";
  std::string response;
  for (const auto& args : {std::vector<std::string>{"-f", program}, {"-s"}}) {
    std::string payload = zstrings({"live-update"});
    for (const auto& arg : args) payload += arg + '\0';
    do {
      response = client.call(support::kControl, payload).payload;
    } while (response == std::string("BUSY") + '\0' || response == "BUSY");
    EXPECT_THAT(response, HasSubstr("OK"));
  }
  EXPECT_NE(host_.daemon(), before);
  EXPECT_EQ(read(client, "/a"), "1");
  EXPECT_EQ(write(client, "/a", "2"), "");
}

}  // namespace
}  // namespace vxs::test
