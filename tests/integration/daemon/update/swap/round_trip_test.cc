// Tests that swap from C xenstored to this build and back, and check the replies and watch events
// that clients and guests receive (H4..H7).
//
// IDs such as H7 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <thread>

#include "tests/integration/daemon/update/swap/swap_fixture.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/xen_program.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::Event;
using support::FakeGuest;
using support::Frame;
using support::FrameClient;
using support::WireClient;
using support::zstrings;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

class SwapRoundTrip : public SwapFixture {
 protected:
  static std::uint32_t begin(FrameClient& client) {
    return static_cast<std::uint32_t>(
        std::stoul(client.call(support::kTransactionStart, zstrings({""})).payload));
  }
  static std::string end(FrameClient& client, std::uint32_t tx) {
    return client.call(support::kTransactionEnd, zstrings({"T"}), tx).error();
  }
  // Waits until vxenstored holds back new transactions, after a `live-update -s` that was sent
  // without waiting for the reply.
  [[nodiscard]] bool wait_for_update_start() const {
    return wait_for_log("holding back new transactions");
  }
};

TEST_F(SwapRoundTrip, RollbackServesUntilTheHistoryHasTheAcknowledgedWrites) {
  swap_to_vxenstored();
  WireClient conn = client();
  ASSERT_TRUE(
      support::eventually([&] { return status_value(conn, "history-lag-records") == "0"; }));
  const std::string repository = status_value(conn, "history-repository");
  const auto history = static_cast<pid_t>(status_number(conn, "history-pid"));
  support::stop_process(history);
  ASSERT_EQ(write(conn, "/before", "1"), "");
  WireClient requester = client();
  ASSERT_EQ(control(requester, {"-f", stock_binary()}), "OK");
  requester.send({.type = support::kControl,
                  .req_id = 0,
                  .tx_id = 0,
                  .payload = zstrings({"live-update", "-s"})});
  ASSERT_TRUE(wait_for_log("(not vxenstored)"));
  const std::uint32_t tx = begin(conn);
  ASSERT_EQ(write(conn, "/meanwhile", "1", tx), "");
  ASSERT_EQ(end(conn, tx), "");
  ASSERT_NE(program(), stock_binary());
  ASSERT_EQ(::kill(history, SIGCONT), 0);
  ASSERT_EQ(requester.reply().payload, zstrings({"OK"}));
  EXPECT_EQ(program(), stock_binary());
  EXPECT_THAT(history_test::git_ok(repository, "ls-tree main"),
              testing::AllOf(HasSubstr("before"), HasSubstr("meanwhile")));
}

TEST_F(SwapRoundTrip, H7_PreservesPidConnectionsAndNodes) {
  WireClient conn = client();
  WireClient watcher = client();
  const pid_t before = pid();
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"/n", "t"})).error(), "");
  (void)watcher.drain();
  for (int round = 0; round < 3; ++round) {
    const std::string name = "/n/" + std::to_string(round);
    swap_to_vxenstored();
    ASSERT_EQ(write(conn, name, "ours"), "");
    ASSERT_EQ(conn.call(support::kSetPerms, zstrings({name, "n0", "r3"})).error(), "");
    EXPECT_THAT(watcher.drain(20ms), ElementsAre(Event{name, "t"}, Event{name, "t"}));
    swap_to_stock();
    EXPECT_EQ(read(conn, name), "ours");
    EXPECT_EQ(conn.call(support::kGetPerms, zstrings({name})).payload, zstrings({"n0", "r3"}));
    ASSERT_EQ(write(conn, name + "/s", "stock"), "");
    EXPECT_THAT(watcher.drain(20ms), ElementsAre(Event{name + "/s", "t"}));
  }
  EXPECT_EQ(pid(), before);
  EXPECT_EQ(read(conn, "/n/0/s"), "stock");
  EXPECT_FALSE(std::filesystem::exists(dir() + "/state_dump"));
  std::ifstream file(dir() + "/stock.pid");
  pid_t pid_in_file = 0;
  file >> pid_in_file;
  EXPECT_EQ(pid_in_file, before);
}

TEST_F(SwapRoundTrip, H9_CompletesPartialRequest) {
  swap_to_vxenstored();
  const std::string frame = support::encode(
      {.type = support::kWrite, .req_id = 7, .tx_id = 0, .payload = zstrings({"/half"}) + "whole"});
  std::vector<WireClient> clients;
  const std::vector<std::size_t> cuts{1, 15, 17, frame.size() - 1};
  for (const std::size_t cut : cuts) {
    clients.push_back(client());
    clients.back().send_bytes(std::string_view(frame).substr(0, cut));
    clients.back().wait_until_consumed();
  }
  swap_to_stock();
  for (std::size_t i = 0; i < cuts.size(); ++i) {
    clients[i].send_bytes(std::string_view(frame).substr(cuts[i]));
    EXPECT_EQ(clients[i].reply().req_id, 7U);
    EXPECT_EQ(read(clients[i], "/half"), "whole");
  }
}

// C xenstored executes complete requests from a state stream in reverse order, which must not
// reorder the replies.
TEST_F(SwapRoundTrip, DeliversUnreadRepliesIntactAndInOrder) {
  swap_to_vxenstored();
  WireClient slow_reader = client();
  const std::string value(3000, 'v');
  ASSERT_EQ(write(slow_reader, "/big", value), "");
  ASSERT_EQ(slow_reader.call(support::kWatch, zstrings({"/e", "t"})).error(), "");
  constexpr std::uint32_t kRequests = 400;
  for (std::uint32_t i = 1; i <= kRequests; ++i) {
    slow_reader.send(
        {.type = support::kRead, .req_id = 1000 + i, .tx_id = 0, .payload = zstrings({"/big"})});
  }
  WireClient writer = client();
  for (int i = 0; i < 20; ++i) ASSERT_EQ(write(writer, "/e/" + std::to_string(i), "x"), "");
  // C xenstored blocks on a client that does not read, so read from another thread.
  std::thread reader([&, vxenstored = program()] {
    EXPECT_TRUE(support::eventually([&] { return program() != vxenstored; }));
    for (std::uint32_t i = 1; i <= kRequests; ++i) {
      const Frame reply = slow_reader.reply();
      ASSERT_EQ(reply.req_id, 1000 + i);
      ASSERT_EQ(reply.payload, value);
    }
  });
  swap_to_stock();
  reader.join();
  auto events = slow_reader.drain(50ms);
  ASSERT_EQ(events.size(), 21U);
  for (int i = 0; i < 20; ++i) {
    EXPECT_EQ(events[static_cast<std::size_t>(i) + 1].path, "/e/" + std::to_string(i));
  }
}

TEST_F(SwapRoundTrip, H5_WaitsForAndReportsLongTransactions) {
  swap_to_vxenstored();
  WireClient owner = client();
  const auto tx = begin(owner);
  WireClient requester = client();
  EXPECT_THAT(live_update(requester, stock_binary(), {"-t", "1"}),
              HasSubstr("Domains with long running transactions:\nDomain 0: "));
  EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
  EXPECT_EQ(write(owner, "/t", "1", tx), "");
  EXPECT_EQ(end(owner, tx), "");
  swap_to_stock({"-t", "1"});
  EXPECT_EQ(read(owner, "/t"), "1");
}

// Regression test: a binary that could not take over was executed anyway and exited immediately,
// which closed all connections.
TEST_F(SwapRoundTrip, Bug_H4_RejectsBinaryThatCannotTakeOver) {
  swap_to_vxenstored();
  WireClient requester = client();
  for (const std::string& file : {support::xen_program("oxenstored"), std::string("/bin/true")}) {
    EXPECT_THAT(live_update(requester, file),
                HasSubstr("The file is not a xenstored binary that can take over"));
    EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
  }
  EXPECT_EQ(write(requester, "/t", "1"), "");
  swap_to_stock();
  EXPECT_EQ(read(requester, "/t"), "1");
}

// Regression test: scripts were accepted without validation. Debian's /usr/sbin/oxenstored, a
// wrapper that starts the program of the same name, left the host without xenstore.
TEST_F(SwapRoundTrip, Bug_H4_RejectsScriptAndSuggestsBinary) {
  support::require_installed_xen_utils();
  swap_to_vxenstored();
  WireClient requester = client();
  ASSERT_EQ(write(requester, "/t", "1"), "");
  for (const std::string file : {"/usr/sbin/oxenstored", "/usr/sbin/xenstored"}) {
    for (const std::vector<std::string>& start_args :
         {std::vector<std::string>{}, {"-F"}, {"-v", "2"}}) {
      EXPECT_THAT(live_update(requester, file, start_args),
                  testing::AllOf(HasSubstr("wrapper scripts are not supported"),
                                 HasSubstr("matching the running Xen version: " + stock_binary())));
      EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
    }
  }
  swap_to_stock();
  EXPECT_EQ(read(requester, "/t"), "1");
}

TEST_F(SwapRoundTrip, H4_RejectsFileReplacedWhileWaitingForTransactions) {
  swap_to_vxenstored();
  const std::string file = dir() + "/xenstored";
  const std::string other = dir() + "/oxenstored";
  std::filesystem::copy_file(stock_binary(), file);
  std::filesystem::copy_file(support::xen_program("oxenstored"), other);
  WireClient owner = client();
  const auto tx = begin(owner);
  WireClient requester = client();
  ASSERT_EQ(control(requester, {"-f", file}), "OK");
  requester.send({.type = support::kControl,
                  .req_id = 3,
                  .tx_id = 0,
                  .payload = zstrings({"live-update", "-s", "-t", "30"})});
  ASSERT_TRUE(wait_for_update_start());
  std::filesystem::rename(other, file);
  EXPECT_EQ(end(owner, tx), "");
  EXPECT_THAT(requester.reply().payload, HasSubstr("The file has changed"));
  EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
  swap_to_stock();
}

TEST_F(SwapRoundTrip, H5_ForcedUpdateDropsTransactions) {
  swap_to_vxenstored();
  WireClient owner = client();
  const auto tx = begin(owner);
  ASSERT_EQ(write(owner, "/t", "1", tx), "");
  swap_to_stock({"-t", "1", "-F"});
  EXPECT_EQ(end(owner, tx), "ENOENT");
  EXPECT_EQ(read(owner, "/t"), "ENOENT");
}

TEST_F(SwapRoundTrip, H6_DefersNewTransactionsUntilAfterUpdate) {
  swap_to_vxenstored();
  WireClient owner = client();
  WireClient other = client();
  const auto tx = begin(owner);
  WireClient requester = client();
  ASSERT_EQ(control(requester, {"-f", stock_binary()}), "OK");
  const std::string payload = zstrings({"live-update", "-s", "-t", "30"});
  requester.send({.type = support::kControl, .req_id = 3, .tx_id = 0, .payload = payload});
  ASSERT_TRUE(wait_for_update_start());
  other.send(
      {.type = support::kTransactionStart, .req_id = 9, .tx_id = 0, .payload = zstrings({""})});
  EXPECT_FALSE(other.receive(200ms).has_value());
  EXPECT_EQ(write(owner, "/t", "1", tx), "") << "an open transaction should not be blocked";
  const auto second = begin(owner);
  EXPECT_EQ(end(owner, second), "");
  EXPECT_EQ(end(owner, tx), "");
  EXPECT_EQ(requester.reply().req_id, 3U);
  EXPECT_EQ(program(), stock_binary());
  const Frame reply = other.reply();
  EXPECT_EQ(reply.req_id, 9U);
  ASSERT_EQ(reply.type, static_cast<std::uint32_t>(support::kTransactionStart));
  const auto delayed_tx = static_cast<std::uint32_t>(std::stoul(reply.payload));
  EXPECT_EQ(write(other, "/late", "1", delayed_tx), "");
  EXPECT_EQ(end(other, delayed_tx), "");
  EXPECT_EQ(read(owner, "/t"), "1");
}

TEST_F(SwapRoundTrip, H4_AbortedUpdateResumesDeferredTransactions) {
  swap_to_vxenstored();
  WireClient owner = client();
  WireClient other = client();
  const auto tx = begin(owner);
  {
    WireClient requester = client();
    ASSERT_EQ(control(requester, {"-f", stock_binary()}), "OK");
    const std::string payload = zstrings({"live-update", "-s", "-t", "30"});
    requester.send({.type = support::kControl, .req_id = 3, .tx_id = 0, .payload = payload});
    ASSERT_TRUE(wait_for_update_start());
    other.send(
        {.type = support::kTransactionStart, .req_id = 9, .tx_id = 0, .payload = zstrings({""})});
    EXPECT_FALSE(other.receive(100ms).has_value());
  }  // Closing the connection aborts the update.
  EXPECT_EQ(other.reply().req_id, 9U);
  EXPECT_EQ(end(owner, tx), "");
  EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
}

TEST_F(SwapRoundTrip, PreservesGuestRings) {
  FakeGuest kernel(machine().machine(), 0);
  FakeGuest dom3 = guest(3);
  FakeGuest dom7 = guest(7);
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"device", "d"})).error(), "");
  (void)dom3.drain();
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kWatch, zstrings({"@releaseDomain", "r"})).error(), "");
  (void)dom0.drain();
  for (int round = 0; round < 2; ++round) {
    for (const bool to_vxenstored : {true, false}) {
      to_vxenstored ? swap_to_vxenstored() : swap_to_stock();
      const std::string value = std::to_string(round) + (to_vxenstored ? " ours" : " stock");
      ASSERT_EQ(write(dom3, "name", value), "");
      EXPECT_EQ(read(kernel, "/local/domain/3/name"), value);
      EXPECT_EQ(read(dom7, "/local/domain/3/name"), "EACCES");
      ASSERT_EQ(write(dom0, "/local/domain/3/device/vif", value), "");
      EXPECT_THAT(dom3.drain(50ms), ElementsAre(Event{"device/vif", "d"}));
      EXPECT_THAT(dom0.drain(), IsEmpty()) << "no domain was destroyed";
    }
  }
  machine().destroy(7);
  EXPECT_TRUE(machine().wait_until_gone(7));
  dom0.wait_for_event();
  EXPECT_THAT(dom0.drain(100ms), ElementsAre(Event{"@releaseDomain", "r"}));
}

/// Returns whether C xenstored supports feature requests, which Xen 4.21 added together with stream
/// version 2.
bool has_features(WireClient stock) { return !stock.call(support::kGetFeature, "").is_error(); }

// C xenstored exits if it is given a stream version that it does not support.
TEST_F(SwapRoundTrip, H4_RejectsUnsupportedStreamVersion) {
  const char* const next_version = has_features(client()) ? "3" : "2";
  swap_to_vxenstored();
  WireClient conn = client();
  ASSERT_EQ(write(conn, "/a", "1"), "");
  for (const char* version : {"0", next_version, "4", "garbage"}) {
    WireClient requester = client();
    EXPECT_EQ(live_update(requester, stock_binary(), {"-v", version}),
              "Migration stream version not supported.");
  }
  EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
  EXPECT_EQ(read(conn, "/a"), "1");
  swap_to_stock({"-v", "1"});
  EXPECT_EQ(read(conn, "/a"), "1");
}

// dom0's kernel relays requests for clients that cannot open the socket (A24), which may include
// xenstore-control.
TEST_F(SwapRoundTrip, H4_A24_Dom0KernelRingCanRequestBothSwaps) {
  FakeGuest kernel(machine().machine(), 0);
  FakeGuest dom3 = guest(3);
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(live_update(kernel, vxenstored_binary()), "OK");
    EXPECT_EQ(write(kernel, "/a", "ours"), "");
    EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
    EXPECT_EQ(live_update(kernel, stock_binary()), "OK");
    EXPECT_EQ(read(kernel, "/a"), "ours");
    EXPECT_EQ(program(), stock_binary());
    EXPECT_FALSE(kernel.receive(20ms).has_value()) << "unexpected extra reply";
    EXPECT_EQ(write(dom3, "x", "1"), "");
  }
}

TEST_F(SwapRoundTrip, H5_RejectsRequesterWithOpenTransaction) {
  swap_to_vxenstored();
  FakeGuest kernel(machine().machine(), 0);
  WireClient socket = client();
  for (FrameClient* conn : std::initializer_list<FrameClient*>{&kernel, &socket}) {
    const auto tx = begin(*conn);
    EXPECT_THAT(live_update(*conn, stock_binary()), HasSubstr("has an open transaction"));
    EXPECT_EQ(end(*conn, tx), "");
  }
  EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
  EXPECT_EQ(live_update(kernel, stock_binary()), "OK");
}

TEST_F(SwapRoundTrip, H8_LogsUntransferredStateByConnectionAndDomain) {
  const std::size_t dom0_warnings = has_features(client()) ? 1 : 0;
  swap_to_vxenstored();
  WireClient dom0 = client();
  for (const char* const domid : {"4", "5"}) {
    machine().create_domain(static_cast<std::uint32_t>(std::stoul(domid)));
    ASSERT_EQ(dom0.call(support::kSetFeature, zstrings({domid, "6"})).error(), "");
  }
  FakeGuest dom4(machine().machine(), 4);
  ASSERT_EQ(dom0.call(support::kIntroduce, dom4.introduce_payload()).payload, zstrings({"OK"}));
  ASSERT_EQ(dom0.call(support::kWatch, zstrings({"/tool", "dom0", "2"})).error(), "");
  FakeGuest dom3 = guest(3);
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"device", "d", "1"})).error(), "");
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"device", "deep"})).error(), "");
  (void)dom3.drain();
  ASSERT_EQ(dom0.call(support::kSetQuota, zstrings({"3", "nodes", "7"})).error(), "");
  ASSERT_EQ(dom0.call(support::kControl, zstrings({"quota", "set", "watches", "50"})).error(), "");
  swap_to_stock();
  std::vector<std::string> lines;
  std::istringstream log_stream(output());
  for (std::string line; std::getline(log_stream, line);) {
    const auto pos = line.find("live update: not transferred: ");
    if (pos != std::string::npos) lines.push_back(line.substr(line.find("not transferred: ")));
  }
  EXPECT_EQ(std::erase_if(lines,
                          [](const auto& line) {
                            return line.starts_with("not transferred: dom0: the feature setting");
                          }),
            dom0_warnings);
  EXPECT_THAT(
      lines,
      testing::UnorderedElementsAre(
          testing::MatchesRegex("not transferred: dom3, connection [0-9]+: the watch on "
                                "/local/domain/3/device \\(token d\\) loses its depth limit "
                                "\\(1\\) and will fire at any depth"),
          testing::MatchesRegex("not transferred: connection [0-9]+: the watch on /tool \\(token "
                                "dom0\\) loses its depth limit \\(2\\) and will fire at any depth"),
          "not transferred: dom3: the quota nodes = 7 requires C xenstored 4.22 or later",
          "not transferred: dom4: the feature setting (6) is lost",
          "not transferred: dom5: feature and quota settings are lost because the domain has no "
          "ring "
          "and owns no nodes"));
  EXPECT_THAT(output(), HasSubstr(", not transferred: " + std::to_string(5 + dom0_warnings) + ")"));
  // Check that the watch has indeed lost its depth.
  ASSERT_EQ(write(dom0, "/local/domain/3/device/vif/0", ""), "");
  EXPECT_THAT(dom3.drain(50ms), testing::UnorderedElementsAre(Event{"device/vif/0", "d"},
                                                              Event{"device/vif/0", "deep"}));
}

TEST_F(SwapRoundTrip, H10_GuestsKeepTheirCapacityUnderCXenstored) {
  support::reserve_shared_memory();
  swap_to_vxenstored();
  WireClient dom0 = client();
  FakeGuest dom3 = guest(3);
  FakeGuest dom4 = guest(4);
  ASSERT_EQ(dom0.call(support::kControl, zstrings({"quota", "set", "transactions", "70"})).error(),
            "");
  ASSERT_EQ(dom0.call(support::kSetQuota, zstrings({"4", "watches", "600"})).error(), "");
  ASSERT_EQ(write(dom0, "/shared", ""), "");
  ASSERT_EQ(dom0.call(support::kSetPerms, zstrings({"/shared", "n0", "b3"})).error(), "");
  const auto key = [](int i) { return "/shared/" + std::string(32, 'u') + std::to_string(i); };
  const auto watch = [&](int i) {
    return dom4.call(support::kWatch, zstrings({"w", std::to_string(i)})).error();
  };
  // These exceed C xenstored's defaults for nodes, memory, node-size and watches.
  for (int i = 0; i < 1400; ++i) ASSERT_EQ(write(dom3, key(i), std::string(2000, 'v')), "");
  for (int i = 0; i < 599; ++i) ASSERT_EQ(watch(i), "");
  swap_to_stock();
  EXPECT_EQ(write(dom3, key(1400), "v"), "");
  EXPECT_EQ(watch(599), "");
  for (int i = 0; i < 70; ++i)
    ASSERT_EQ(dom3.call(support::kTransactionStart, zstrings({""})).error(), "");
  EXPECT_THAT(output(), HasSubstr("the watches quota of all guests to 600, which dom4 needs"));
  EXPECT_THAT(output(), testing::ContainsRegex("the node-size quota .* which dom3 needs"));
}

TEST_F(SwapRoundTrip, LaterStartDoesNotRecoverHandedOverState) {
  swap_to_vxenstored();
  WireClient conn = client();
  ASSERT_EQ(write(conn, "/old", "1"), "");
  swap_to_stock();
  swap_to_vxenstored();
  EXPECT_EQ(read(conn, "/old"), "1");
  ASSERT_EQ(write(conn, "/newer", "1"), "");
  swap_to_stock();
  ASSERT_EQ(::kill(pid(), SIGKILL), 0);
  support::Command command;
  command.argv = {vxenstored_binary(), "-N", "--xen", "off"};
  command.env = {{"XENSTORED_RUNDIR", dir()}};
  command.output = dir() + "/restart-output";
  command.is_group = true;
  support::ChildProcess restarted(command);
  support::wait_for_daemon_ready(restarted, dir() + "/socket", command.output,
                                 support::kDefaultTimeout);
  WireClient new_conn = client();
  EXPECT_EQ(read(new_conn, "/old"), "ENOENT");
  EXPECT_EQ(read(new_conn, "/tool/xenstored"), "");
  restarted.signal(SIGTERM);
  EXPECT_TRUE(restarted.wait(support::kDefaultTimeout).has_value());
}

TEST_F(SwapRoundTrip, ExecFailureIsReportedAndServiceResumes) {
  swap_to_vxenstored();
  const std::string garbage = dir() + "/garbage";
  std::ofstream(garbage) << "\x7f"
                            "ELF invalid header, and state_dump";
  std::filesystem::permissions(garbage, std::filesystem::perms::owner_all);
  WireClient conn = client();
  ASSERT_EQ(write(conn, "/a", "1"), "");
  WireClient requester = client();
  EXPECT_EQ(live_update(requester, garbage), "Error activating new binary.");
  EXPECT_EQ(read(conn, "/a"), "1");
  EXPECT_EQ(write(conn, "/a", "2"), "");
  // The checkpoint staged for the handover must not be mistaken for one that crashed the daemon.
  EXPECT_THAT(output(), Not(HasSubstr("crashed while writing a checkpoint")));
  swap_to_stock();
  EXPECT_EQ(read(conn, "/a"), "2");
}

}  // namespace
}  // namespace vxs::test
