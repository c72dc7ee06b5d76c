// Tests that killing the daemon is transparent to socket clients.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <filesystem>
#include <iterator>
#include <set>
#include <thread>

#include "tests/integration/daemon/app/quorum/replicator.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/requests.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::Event;
using support::eventually;
using support::Frame;
using support::VxenstoredOptions;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

// The parameter selects an HA store, which holds replies until their records are replicated.
class PreservedClients : public testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    if (!GetParam()) return;
    ASSERT_EQ(supervised_.terminate(), 0);
    std::filesystem::remove_all(supervised_.state_dir());
    replicator_.emplace(remote_, supervised_.dir());
    supervised_.options().args = {"--ha-store", "--journal-dir", supervised_.dir() + "/journal"};
    supervised_.restart();
  }
  void TearDown() override {
    if (HasFailure()) std::printf("daemon output:\n%s\n", supervised_.output().c_str());
  }

  [[nodiscard]] WireClient connect_client() const { return WireClient(supervised_.socket_path()); }
  static std::string connections(WireClient& client) {
    return test::status_value(client, "connections");
  }

  RemoteStore remote_;
  std::optional<Replicator> replicator_;
  VxenstoredProcess supervised_{{.parent_dir = "/dev/shm"}};
};

TEST_P(PreservedClients, ConnectionSurvivesKill) {
  WireClient conn = connect_client();
  ASSERT_EQ(write(conn, "/a", "1"), "");
  for (int i = 0; i < 5; ++i) {
    supervised_.kill_daemon();
    EXPECT_EQ(read(conn, "/a"), std::to_string(i + 1));
    EXPECT_EQ(write(conn, "/a", std::to_string(i + 2)), "");
  }
}

TEST_P(PreservedClients, RequestsSentWhileDownGetOneReplyEachInOrder) {
  WireClient conn = connect_client();
  ASSERT_EQ(write(conn, "/n", "none"), "");
  constexpr std::uint32_t kRequests = 200;
  for (std::uint32_t i = 1; i <= kRequests; ++i) {
    conn.send({.type = support::kWrite,
               .req_id = 1000 + i,
               .tx_id = 0,
               .payload = zstrings({"/n"}) + std::to_string(i)});
    if (i == 60 || i == 120) supervised_.kill_daemon();
  }
  for (std::uint32_t i = 1; i <= kRequests; ++i) {
    const Frame reply = conn.reply();
    EXPECT_EQ(reply.req_id, 1000 + i);
    EXPECT_EQ(reply.error(), "");
  }
  EXPECT_EQ(read(conn, "/n"), std::to_string(kRequests));
  EXPECT_FALSE(conn.receive(100ms).has_value()) << "unexpected extra reply";
}

TEST_P(PreservedClients, CompletesPartialRequestAfterKill) {
  WireClient conn = connect_client();
  const std::string frame = support::encode(
      {.type = support::kWrite, .req_id = 7, .tx_id = 0, .payload = zstrings({"/part"}) + "value"});
  for (const std::size_t cut :
       {std::size_t{1}, std::size_t{15}, std::size_t{17}, frame.size() - 1}) {
    conn.send_bytes(std::string_view(frame).substr(0, cut));
    conn.wait_until_consumed();
    supervised_.kill_daemon();
    conn.send_bytes(std::string_view(frame).substr(cut));
    EXPECT_EQ(conn.reply().req_id, 7U) << cut;
  }
  EXPECT_EQ(read(conn, "/part"), "value");
}

TEST_P(PreservedClients, DeliversUnreadEventsAfterKill) {
  support::reserve_shared_memory();
  WireClient slow_reader = connect_client();
  WireClient other = connect_client();
  ASSERT_EQ(slow_reader.call(support::kWatch, zstrings({"/w", "token"})).error(), "");
  (void)slow_reader.drain();
  // Generate more events than fit in the socket buffer, so that the daemon has to queue the rest.
  const std::string name(900, 'x');
  for (int i = 0; i < 600; ++i) {
    ASSERT_EQ(write(other, "/w/" + name + std::to_string(i), "v"), "");
  }
  supervised_.kill_daemon();
  const auto events = slow_reader.drain();
  std::set<std::string> paths;
  for (const Event& event : events) {
    EXPECT_EQ(event.token, "token");
    paths.insert(event.path);
  }
  EXPECT_EQ(paths.size(), 600U);
}

// Regression test: a connection's slot in the session area retained the memory of its largest
// output backlog until the connection was closed, and that memory was not charged to any quota.
TEST_P(PreservedClients, Bug_ReleasesMemoryAfterBurstIsRead) {
  support::reserve_shared_memory();
  WireClient slow_reader = connect_client();
  WireClient other = connect_client();
  const auto area_kib = [&] {
    struct stat status {};
    EXPECT_EQ(::stat(support::session_area_path(supervised_.supervisor_pid()).c_str(), &status), 0);
    return status.st_blocks / 2;
  };
  ASSERT_EQ(slow_reader.call(support::kWatch, zstrings({"/w", "token"})).error(), "");
  (void)slow_reader.drain();
  const auto before = area_kib();
  const std::string name(1900, 'x');
  for (int i = 0; i < 2000; ++i) {
    ASSERT_EQ(write(other, "/w/" + name + std::to_string(i), ""), "");
  }
  EXPECT_GT(area_kib(), before + 3000);
  EXPECT_EQ(slow_reader.drain().size(), 2000U);
  EXPECT_TRUE(eventually([&] { return area_kib() <= before + 256; })) << area_kib() - before;
}

TEST_P(PreservedClients, PreservesWatchTokenAndDepth) {
  WireClient conn = connect_client();
  WireClient other = connect_client();
  ASSERT_EQ(conn.call(support::kWatch, zstrings({"/d", "deep", "1"})).error(), "");
  ASSERT_EQ(conn.call(support::kWatch, zstrings({"/d", "plain"})).error(), "");
  ASSERT_EQ(conn.call(support::kWatch, zstrings({"@releaseDomain", "special"})).error(), "");
  ASSERT_EQ(conn.call(support::kWatch, zstrings({"temp", "relative"})).error(), "");
  ASSERT_EQ(conn.call(support::kUnwatch, zstrings({"temp", "relative"})).error(), "");
  (void)conn.drain();
  supervised_.kill_daemon();
  ASSERT_EQ(write(other, "/d/child/nested", "v"), "");
  auto events = conn.drain();
  // The event may be delivered twice after a restart, so ignore duplicates.
  std::set<Event> seen(events.begin(), events.end());
  EXPECT_EQ(seen, (std::set<Event>{{"/d/child/nested", "plain"}}));
  EXPECT_EQ(conn.call(support::kWatch, zstrings({"/d", "deep"})).error(), "EEXIST");
  EXPECT_EQ(conn.call(support::kUnwatch, zstrings({"@releaseDomain", "special"})).error(), "");
  EXPECT_EQ(conn.call(support::kUnwatch, zstrings({"temp", "relative"})).error(), "ENOENT");
  ASSERT_EQ(write(other, "/d/child", "v"), "");
  EXPECT_EQ(conn.drain().size(), 2U);
}

TEST_P(PreservedClients, TransactionSurvivesKill) {
  WireClient conn = connect_client();
  ASSERT_EQ(write(conn, "/read", "before"), "");
  const std::uint32_t tx = begin(conn);
  EXPECT_EQ(read(conn, "/read", tx), "before");
  ASSERT_EQ(write(conn, "/new", "value", tx), "");
  supervised_.kill_daemon();
  EXPECT_EQ(read(conn, "/new"), "ENOENT");
  EXPECT_EQ(read(conn, "/new", tx), "value");
  ASSERT_EQ(write(conn, "/new/child", "v2", tx), "");
  supervised_.kill_daemon();
  EXPECT_EQ(end(conn, tx), "");
  EXPECT_EQ(read(conn, "/new/child"), "v2");
  EXPECT_EQ(end(conn, tx), "ENOENT");
  const std::uint32_t next = begin(conn);
  EXPECT_NE(next, tx);
  supervised_.kill_daemon();
  EXPECT_EQ(end(conn, next, "F"), "");
}

TEST_P(PreservedClients, DetectsTransactionConflictAfterKill) {
  WireClient conn = connect_client();
  WireClient other = connect_client();
  ASSERT_EQ(write(conn, "/read", "before"), "");
  const std::uint32_t tx = begin(conn);
  EXPECT_EQ(read(conn, "/read", tx), "before");
  ASSERT_EQ(write(conn, "/new", "value", tx), "");
  ASSERT_EQ(write(other, "/read", "after"), "");
  supervised_.kill_daemon();
  EXPECT_EQ(end(conn, tx), "EAGAIN");
  EXPECT_EQ(read(conn, "/new"), "ENOENT");
}

TEST_P(PreservedClients, ServesClientsThatConnectWhileDown) {
  {
    WireClient conn = connect_client();
    ASSERT_EQ(write(conn, "/a", "1"), "");
  }
  for (int i = 0; i < 20; ++i) {
    supervised_.kill_daemon();
    WireClient conn = connect_client();
    EXPECT_EQ(read(conn, "/a"), "1");
  }
}

TEST_P(PreservedClients, RemovesClientThatDisconnectsWhileDown) {
  WireClient other = connect_client();
  {
    WireClient conn = connect_client();
    ASSERT_EQ(conn.call(support::kWatch, zstrings({"/a", "t"})).error(), "");
    supervised_.kill_daemon();
  }
  // The daemon detects the closed connection, and its successor must not restore it.
  EXPECT_TRUE(eventually([&] { return connections(other) == "1"; })) << connections(other);
  supervised_.kill_daemon();
  EXPECT_EQ(connections(other), "1");
}

// Regression test: the outbox and the transaction log are stored in the connection's slot, and both
// were accessed after the slot was freed. The memory stays mapped, so only ASan detects this
// (session_area.cc poisons closed slots).
TEST_P(PreservedClients, Bug_DisconnectWithUnreadEventsAndOpenTransactionIsSafe) {
  support::reserve_shared_memory();
  WireClient other = connect_client();
  ASSERT_EQ(write(other, "/w", "v"), "");
  const pid_t before = supervised_.daemon_pid();
  const std::string name(900, 'x');
  for (const bool misbehaves : {false, true}) {
    for (int round = 0; round < 3; ++round) {
      WireClient departing = connect_client();
      ASSERT_EQ(departing.call(support::kWatch, zstrings({"/w", "token"})).error(), "");
      const std::uint32_t tx = begin(departing);
      ASSERT_EQ(read(departing, "/w", tx), "v");
      ASSERT_EQ(write(departing, "/new", "value", tx), "");
      // Overflow the socket buffer, so that identical events are coalesced in the outbox.
      for (int i = 0; i < 600; ++i) {
        const std::string path = "/w/" + name + std::to_string(i / 2);
        ASSERT_EQ(write(other, path, std::to_string(i)), "");
      }
      if (misbehaves) departing.send_bytes(std::string(16, '\xff'));
    }
    EXPECT_TRUE(eventually([&] { return connections(other) == "1"; })) << connections(other);
    EXPECT_EQ(supervised_.daemon_pid(), before);
    EXPECT_EQ(read(other, "/new"), "ENOENT");
  }
}

// Regression test: the PID file was empty until the next daemon was ready, so it could not be used
// to stop a supervisor whose daemon kept failing to start.
TEST_P(PreservedClients, Bug_PidFileNamesSupervisorWhileDaemonIsDown) {
  auto requester = connect_client();
  const std::string expected = std::to_string(supervised_.supervisor_pid()) + "\n";
  std::atomic<bool> done = false;
  std::string other = expected;
  std::thread reader([&] {
    while (!done && other == expected) {
      other = support::contents(supervised_.dir() + "/pid");
    }
  });
  for (int i = 0; i < 3; ++i) {
    supervised_.kill_daemon();
    EXPECT_FALSE(requester.call(support::kRead, zstrings({"/"})).is_error());
  }
  done = true;
  reader.join();
  EXPECT_EQ(other, expected);
}

TEST_P(PreservedClients, RepeatedRestartsLeakNoDescriptors) {
  WireClient conn = connect_client();
  const auto descriptors = [](pid_t pid) {
    const std::filesystem::path fds = "/proc/" + std::to_string(pid) + "/fd";
    return std::distance(std::filesystem::directory_iterator(fds), {});
  };
  supervised_.kill_daemon();
  ASSERT_EQ(write(conn, "/a", "0"), "");
  (void)supervised_.history_pid();  // The supervisor holds two descriptors for that process.
  const auto supervisor_fds = descriptors(supervised_.supervisor_pid());
  const auto daemon_fds = descriptors(supervised_.daemon_pid());
  for (int i = 1; i <= 30; ++i) {
    WireClient transient = connect_client();
    supervised_.kill_daemon();
    ASSERT_EQ(write(transient, "/a", std::to_string(i)), "");
  }
  ASSERT_EQ(read(conn, "/a"), "30");
  EXPECT_TRUE(
      eventually([&] { return descriptors(supervised_.supervisor_pid()) <= supervisor_fds; }));
  // The history may have files open temporarily. A real leak would add one descriptor per restart.
  EXPECT_TRUE(eventually([&] { return descriptors(supervised_.daemon_pid()) <= daemon_fds + 10; }))
      << descriptors(supervised_.daemon_pid()) << " descriptors, initially " << daemon_fds;
}

TEST_P(PreservedClients, SigtermStopsSupervisorAndDaemon) {
  WireClient conn = connect_client();
  ASSERT_EQ(write(conn, "/a", "1"), "");
  const auto status = supervised_.terminate();
  ASSERT_TRUE(status.has_value());
  EXPECT_EQ(*status, 0);
  EXPECT_TRUE(conn.closed_by_peer(support::kDefaultTimeout));
}

INSTANTIATE_TEST_SUITE_P(Store, PreservedClients, testing::Bool(),
                         [](const auto& info) { return info.param ? "Ha" : "Host"; });

}  // namespace
}  // namespace vxs::test
