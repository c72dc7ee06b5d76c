// Tests for a hot swap from the packaged oxenstored to this build (H13). To use an oxenstored other
// than the installed one, set $XEN_BIN to its directory.
//
// IDs such as H13 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <thread>

#include "daemon/process/file_lock.hh"
#include "daemon/process/journal_directory.hh"
#include "tests/integration/daemon/update/swap/swap_fixture.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"
#include "tests/support/requests.hh"
#include "tests/support/xen_program.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::begin;
using support::end;
using support::Event;
using support::FakeGuest;
using support::Frame;
using support::FrameClient;
using support::WireClient;
using support::zstrings;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

std::string oxenstored() {
  const char* bin_dir = std::getenv("XEN_BIN");
  return bin_dir != nullptr ? std::string(bin_dir) + "/oxenstored"
                            : support::xen_program("oxenstored");
}

class FromOxenstored : public SwapFixture {
 protected:
  FromOxenstored() : SwapFixture(StockHost::Kind::kOxenstored) {}

  // Swaps to this build and checks that the requesting client stays connected.
  void swap(const std::vector<std::string>& start_args = {}) {
    WireClient requester = client();
    ASSERT_EQ(live_update(requester, vxenstored_binary(), start_args), "OK");
    ASSERT_EQ(program(), vxenstored_exe());
    EXPECT_EQ(read(requester, "/local"), "") << "the requester should stay connected";
  }
  static std::string vxenstored_exe() {
    return std::filesystem::canonical(vxenstored_binary()).string();
  }
  [[nodiscard]] std::string dump_path() const { return dir() + "/db"; }
};

TEST_F(FromOxenstored, H13_PreservesPidConnectionsAndNodes) {
  for (const std::uint32_t domid : {3U, 4U}) machine().create_domain(domid);
  WireClient conn = client();
  ASSERT_EQ(write(conn, "/a/b", std::string("1\0\n,x", 5)), "");
  ASSERT_EQ(conn.call(support::kSetPerms, zstrings({"/a/b", "n0", "r3", "b4"})).error(), "");
  ASSERT_EQ(conn.call(support::kSetPerms, zstrings({"@releaseDomain", "n0", "r3"})).error(), "");
  const pid_t before = pid();
  swap();
  EXPECT_EQ(pid(), before);
  EXPECT_EQ(read(conn, "/a/b"), std::string("1\0\n,x", 5));
  EXPECT_EQ(conn.call(support::kGetPerms, zstrings({"/a/b"})).payload,
            zstrings({"n0", "r3", "b4"}));
  EXPECT_EQ(conn.call(support::kGetPerms, zstrings({"@releaseDomain"})).payload,
            zstrings({"n0", "r3"}));
  EXPECT_EQ(write(conn, "/a/c", "2"), "");
  WireClient late_client = client();
  EXPECT_EQ(read(late_client, "/a/c"), "2");
  std::ifstream file(dir() + "/stock.pid");
  pid_t pid_in_file = 0;
  file >> pid_in_file;
  EXPECT_EQ(pid_in_file, before) << "the pid file from oxenstored.conf should be unchanged";
  EXPECT_TRUE(support::eventually([&] { return !std::filesystem::exists(dump_path()); }));
}

TEST_F(FromOxenstored, H13_PreservesWatches) {
  WireClient watcher = client();
  WireClient writer = client();
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"/w", "one"})).error(), "");
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"relative", "two"})).error(), "");
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"@releaseDomain", "three"})).error(), "");
  ASSERT_EQ(watcher.drain().size(), 3U);
  swap();
  EXPECT_THAT(watcher.drain(), IsEmpty()) << "the swap should not fire watches";
  ASSERT_EQ(write(writer, "/w/deep/x", "1"), "");
  ASSERT_EQ(write(writer, "/local/domain/0/relative", "1"), "");
  EXPECT_THAT(watcher.drain(20ms),
              ElementsAre(Event{"/w/deep/x", "one"}, Event{"relative", "two"}));
  EXPECT_EQ(watcher.call(support::kUnwatch, zstrings({"/w", "one"})).error(), "");
  EXPECT_EQ(watcher.call(support::kWatch, zstrings({"relative", "two"})).error(), "EEXIST");
}

TEST_F(FromOxenstored, F8_KeepsGuestWhoseHandleChanges) {
  FakeGuest dom3 = guest(3);
  ASSERT_EQ(write(dom3, "vm", "/vm/00000000-0000-0000-0000-000000000001"), "");
  machine().set_handle(3, {0xa1});
  swap();
  machine().set_handle(3, {0xa2});
  machine().raise_domain_exception();
  ASSERT_TRUE(machine().wait_until_virq_handled());
  EXPECT_EQ(read(dom3, "vm"), "/vm/00000000-0000-0000-0000-000000000001");
}

TEST_F(FromOxenstored, H13_PreservesGuestRings) {
  FakeGuest kernel(machine().machine(), 0);
  FakeGuest dom3 = guest(3);
  FakeGuest dom7 = guest(7);
  ASSERT_EQ(write(dom3, "name", "three"), "");
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"device", "d"})).error(), "");
  ASSERT_THAT(dom3.drain(), ElementsAre(Event{"device", "d"}));
  ASSERT_EQ(write(kernel, "/k", "kernel"), "");
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kWatch, zstrings({"@releaseDomain", "r"})).error(), "");
  ASSERT_EQ(dom0.drain().size(), 1U);
  const auto port = *machine().machine().port_status(3, dom3.port());
  swap();
  EXPECT_EQ(read(dom3, "name"), "three");
  EXPECT_EQ(read(dom7, "/local/domain/3/name"), "EACCES");
  EXPECT_EQ(read(kernel, "/k"), "kernel");
  EXPECT_EQ(machine().machine().port_status(3, dom3.port())->remote_port, port.remote_port);
  ASSERT_EQ(write(dom0, "/local/domain/3/device/vif", "0"), "");
  EXPECT_THAT(dom3.drain(50ms), ElementsAre(Event{"device/vif", "d"}));
  EXPECT_EQ(dom0.call(support::kIsDomainIntroduced, zstrings({"7"})).payload, zstrings({"T"}));
  EXPECT_THAT(dom0.drain(), IsEmpty()) << "no domain was destroyed";
  machine().destroy(7);
  EXPECT_TRUE(machine().wait_until_gone(7));
  dom0.wait_for_event();
  EXPECT_THAT(dom0.drain(100ms), ElementsAre(Event{"@releaseDomain", "r"}));
  EXPECT_EQ(read(dom0, "/local/domain/7"), "ENOENT");
  FakeGuest dom4 = guest(4);
  EXPECT_EQ(write(dom4, "x", "1"), "");
}

TEST_F(FromOxenstored, H13_TransferredStateSurvivesDaemonKill) {
  FakeGuest dom3 = guest(3);
  WireClient conn = client();
  ASSERT_EQ(write(dom3, "a", "1"), "");
  swap();
  for (int i = 0; i < 2; ++i) {
    ASSERT_EQ(::kill(daemon_pid(), SIGKILL), 0);
    EXPECT_EQ(read(conn, "/local/domain/3/a"), "1");
    EXPECT_EQ(read(dom3, "a"), "1");
  }
}

TEST_F(FromOxenstored, H13_CanSwapToCXenstoredAfterwards) {
  FakeGuest dom3 = guest(3);
  WireClient conn = client();
  ASSERT_EQ(conn.call(support::kWatch, zstrings({"/a", "t"})).error(), "");
  ASSERT_EQ(conn.drain().size(), 1U);
  swap();
  ASSERT_EQ(write(dom3, "x", "1"), "");
  swap_to_stock();
  EXPECT_EQ(read(dom3, "x"), "1");
  ASSERT_EQ(write(conn, "/a", "1"), "");
  EXPECT_THAT(conn.drain(), ElementsAre(Event{"/a", "t"}));
}

// oxenstored does not save open transactions or partly transferred messages in its dump, so it
// waits until there are none.
TEST_F(FromOxenstored, H13_WaitsForOpenTransactionsAndPartialMessages) {
  WireClient owner = client();
  WireClient requester = client();
  const auto tx = begin(owner);
  EXPECT_THAT(live_update(requester, vxenstored_binary(), {"-t", "1"}), HasSubstr("1 tx"));
  EXPECT_EQ(end(owner, tx), "");

  const std::string frame = support::encode(
      {.type = support::kWrite, .req_id = 7, .tx_id = 0, .payload = zstrings({"/half"}) + "whole"});
  owner.send_bytes(std::string_view(frame).substr(0, 20));
  owner.wait_until_consumed();
  EXPECT_THAT(live_update(requester, vxenstored_binary(), {"-t", "1"}),
              HasSubstr("0 tx, out: false"));
  owner.send_bytes(std::string_view(frame).substr(20));
  EXPECT_EQ(owner.reply().req_id, 7U);

  // Request more data than the socket can hold, so that one reply is only partly sent.
  constexpr std::uint32_t kReads = 400;
  ASSERT_EQ(write(requester, "/large", std::string(2000, 'v')), "");
  for (std::uint32_t id = 0; id < kReads; ++id) {
    owner.send({.type = support::kRead, .req_id = id, .tx_id = 0, .payload = zstrings({"/large"})});
  }
  support::wait_until_asleep(pid());
  EXPECT_THAT(live_update(requester, vxenstored_binary(), {"-t", "1"}), HasSubstr("out: true"));
  EXPECT_EQ(program(), oxenstored());
  std::thread reader([&] {
    // Delay: simulates a slow reader, for which the update must wait.
    std::this_thread::sleep_for(300ms);
    for (std::uint32_t id = 0; id < kReads; ++id) {
      const Frame reply = owner.reply();
      ASSERT_EQ(reply.req_id, id);
      ASSERT_EQ(reply.payload.size(), 2000U);
    }
  });
  swap({"-t", "20"});
  reader.join();
  EXPECT_EQ(read(owner, "/half"), "whole");
}

// oxenstored does not save a stub domain's target in its dump.
TEST_F(FromOxenstored, H13_StubDomainBlocksUpdateAndIsReported) {
  FakeGuest stub = guest(3);
  FakeGuest target = guest(4);
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kSetTarget, zstrings({"3", "4"})).error(), "");
  EXPECT_THAT(live_update(dom0, vxenstored_binary(), {"-t", "1"}), HasSubstr("D3: 0 tx"));
  EXPECT_EQ(program(), oxenstored());
  machine().destroy(3);
  EXPECT_TRUE(support::eventually([&] { return read(dom0, "/local/domain/3") == "ENOENT"; }));
  swap();
  EXPECT_EQ(write(target, "x", "1"), "");
}

TEST_F(FromOxenstored, H13_MaliciousGuestCannotPreventSwap) {
  FakeGuest dom3 = guest(3);
  WireClient dom0 = client();
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"@no path\n", "t"})).error(), "");
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({std::string(3900, 'w'), "t"})).error(), "");
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"good", "\n,watch,3,"})).error(), "");
  ASSERT_EQ(dom3.drain().size(), 3U);
  ASSERT_EQ(write(dom3, "n", "\nstore,2f,6e33,"), "");
  ASSERT_EQ(dom3.call(support::kSetPerms, zstrings({"n", "n3", "r-1", "b99999", "r0"})).error(),
            "");
  swap();
  EXPECT_EQ(read(dom3, "n"), "\nstore,2f,6e33,");
  EXPECT_EQ(dom3.call(support::kGetPerms, zstrings({"n"})).payload, zstrings({"n3", "r0"}));
  ASSERT_EQ(write(dom0, "/local/domain/3/good", "1"), "");
  EXPECT_THAT(dom3.drain(50ms), ElementsAre(Event{"good", "\n,watch,3,"}));
}

TEST_F(FromOxenstored, H13_PreservesQuotasAndLargeDirectoryReplies) {
  WireClient dom0 = client();
  for (int i = 0; i < 120; ++i) {
    ASSERT_EQ(write(dom0, "/vm/" + std::to_string(i) + std::string(36, 'u'), ""), "");
  }
  std::ofstream(dir() + "/oxenstored.conf", std::ios::app) << "quota-maxentity = 1500\n";
  swap();
  EXPECT_GT(dom0.call(support::kDirectory, zstrings({"/vm"})).payload.size(), 4096U);
  EXPECT_STREQ(dom0.call(support::kGetQuota, zstrings({"nodes"})).payload.c_str(), "1500");
  EXPECT_TRUE(wait_for_log("quota-maxentity = 1500"));
}

// C xenstored's binary stands in for xapi's own oxenstored, which Debian does not package.
TEST_F(FromOxenstored, H13_NoLargeRepliesAfterADaemonWithDirectoryPart) {
  WireClient dom0 = client();
  for (int i = 0; i < 120; ++i) {
    ASSERT_EQ(write(dom0, "/vm/" + std::to_string(i) + std::string(36, 'u'), ""), "");
  }
  ASSERT_EQ(write(dom0, "/tool/xenstored", support::xen_program("xenstored")), "");
  swap();
  EXPECT_EQ(dom0.call(support::kDirectory, zstrings({"/vm"})).error(), "E2BIG");
}

TEST_F(FromOxenstored, H13_PreservesDisabledQuotas) {
  WireClient dom0 = client();
  std::ofstream(dir() + "/oxenstored.conf", std::ios::app)
      << "quota-activate = false\nquota-maxrequests = -1\n";
  swap();
  for (const char* name : {"nodes", "watches", "node-size", "transaction-requests"})
    EXPECT_STREQ(dom0.call(support::kGetQuota, zstrings({name})).payload.c_str(), "0") << name;
  EXPECT_STREQ(dom0.call(support::kGetQuota, zstrings({"transactions"})).payload.c_str(), "64");
}

// --- Refused updates ---------------------------------------------------------

TEST_F(FromOxenstored, H13_FailedProbeLeavesOxenstoredRunning) {
  WireClient conn = client();
  ASSERT_EQ(write(conn, "/a", "1"), "");
  WireClient requester = client();
  // Hold the lock to simulate another daemon that is using the journal directory.
  ASSERT_TRUE(process::prepare_journal_directory(dir() + "/.vxenstored/journal"));
  {
    const auto lock = process::FileLock::acquire(dir() + "/.vxenstored/journal/.lock", "lock");
    ASSERT_TRUE(lock.has_value());
    EXPECT_THAT(live_update(requester, vxenstored_binary()), HasSubstr("exited with code 1"));
  }
  EXPECT_EQ(program(), oxenstored());
  EXPECT_EQ(read(conn, "/a"), "1");
  swap();
  EXPECT_EQ(read(conn, "/a"), "1");
}

// oxenstored's trial run of the new binary (the probe) succeeds, but the takeover then fails.
TEST_F(FromOxenstored, H13_FailedTakeoverResumesOxenstored) {
  FakeGuest dom3 = guest(3);
  WireClient conn = client();
  ASSERT_EQ(write(conn, "/a", "1"), "");
  ASSERT_EQ(conn.call(support::kWatch, zstrings({"/a", "t"})).error(), "");
  ASSERT_EQ(conn.drain().size(), 1U);
  const auto tx = begin(conn);
  WireClient requester = client();
  ASSERT_EQ(control(requester, {"-f", vxenstored_binary()}), "OK");
  ASSERT_EQ(control(requester, {"-s", "-t", "20"}), "BUSY");
  ASSERT_TRUE(process::prepare_journal_directory(dir() + "/.vxenstored/journal"));
  auto lock =
      std::make_optional(process::FileLock::acquire(dir() + "/.vxenstored/journal/.lock", "lock"));
  ASSERT_TRUE(lock->has_value());
  ASSERT_EQ(end(conn, tx), "");
  std::string reply_text = "BUSY";
  while (reply_text == "BUSY") reply_text = control(requester, {"-s", "-t", "20"});
  EXPECT_THAT(reply_text, HasSubstr("journal"));
  EXPECT_EQ(read(conn, "/a"), "1");
  EXPECT_EQ(program(), oxenstored());
  EXPECT_EQ(write(dom3, "x", "1"), "");
  ASSERT_EQ(write(conn, "/a", "2"), "");
  EXPECT_THAT(conn.drain(), ElementsAre(Event{"/a", "t"}));
  lock.reset();
  swap();
  EXPECT_EQ(read(dom3, "x"), "1");
}

// --- Under load --------------------------------------------------------------

TEST_F(FromOxenstored, H13_EveryRequestGetsOneReplyUnderLoad) {
  constexpr std::uint32_t kClients = 6;
  constexpr std::uint32_t kGuests = 3;
  std::vector<FakeGuest> guests;
  for (std::uint32_t i = 0; i < kGuests; ++i) guests.push_back(guest(20 + i));
  std::vector<WireClient> clients;
  for (std::uint32_t i = 0; i < kClients; ++i) clients.push_back(client());
  std::atomic<bool> done = false;
  std::atomic<std::uint64_t> rounds = 0;
  std::vector<std::string> errors(kClients + kGuests);
  std::vector<std::thread> threads;
  const auto run_client = [&](FrameClient& conn, std::size_t number) {
    const std::string prefix =
        number < kClients ? "/load/" + std::to_string(number) + "/" : "load/";
    try {
      const auto check = [&](bool ok, const char* what) {
        if (!ok) throw support::WireError(what);
      };
      check(conn.call(support::kWatch, zstrings({prefix + "n", "t"})).error().empty(), "WATCH");
      (void)conn.drain();
      for (std::uint32_t n = 1; !done; ++n, ++rounds) {
        const std::string value = std::to_string(n);
        check(write(conn, prefix + "n", value).empty(), "WRITE");
        check(read(conn, prefix + "n") == value, "READ");
        // Each write must produce exactly one event. Only one event is pending at a time, so none
        // is dropped.
        check(conn.drain(1ms) == std::vector{Event{prefix + "n", "t"}}, "WATCH_EVENT");
        const auto tx = begin(conn);
        check(write(conn, prefix + "tx", value, tx).empty(), "WRITE in a transaction");
        const std::string end_result = end(conn, tx);
        check(end_result.empty() || end_result == "EAGAIN", "TRANSACTION_END");
        check(!end_result.empty() || read(conn, prefix + "tx") == value, "READ after a commit");
      }
    } catch (const std::exception& error) {
      errors[number] = error.what();
    }
  };
  for (std::size_t i = 0; i < kClients; ++i)
    threads.emplace_back(run_client, std::ref(clients[i]), i);
  for (std::size_t i = 0; i < kGuests; ++i) {
    threads.emplace_back(run_client, std::ref(guests[i]), kClients + i);
  }
  EXPECT_TRUE(support::eventually([&] { return rounds > 100; }));
  swap({"-t", "30"});
  const auto before = rounds.load();
  EXPECT_TRUE(support::eventually([&] { return rounds > before + 100; }));
  done = true;
  for (auto& thread : threads) thread.join();
  EXPECT_THAT(errors, testing::Each(""));
}

}  // namespace
}  // namespace vxs::test
