// Tests that a takeover that fails, however late, gives the host back to the stock daemon.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "daemon/process/crash_record.hh"
#include "daemon/server/common/peer.hh"
#include "tests/integration/daemon/update/swap/crash_points_fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/xen_program.hh"

namespace vxs::test {
namespace {

using support::Event;
using support::FakeGuest;
using support::WireClient;
using support::zstrings;
using testing::ElementsAre;
using testing::HasSubstr;

enum class LateFault { kHang, kException };

/// Returns a script that runs vxenstored, whose daemons fail just before they are ready.
/// They have then attached the rings, bound VIRQ_DOM_EXC and restored the clients.
std::string failing_vxenstored(StockHost& host, LateFault fault) {
  host.expect_crashes();
  const std::string dir = host.dir();
  std::ofstream(dir + "/fault") << (fault == LateFault::kException ? "throw" : "");
  const std::string script = dir + "/failing-vxenstored";
  std::ofstream(script) << "#!/bin/sh\nexport HANG_BEFORE_READY=" << dir << "/fault\n"
                        << "export LD_PRELOAD=$LD_PRELOAD:"
                        << support::helper_path("libhang_before_ready.so") << "\nexec "
                        << StockHost::vxenstored_binary() << " \"$@\"\n";
  std::filesystem::permissions(script, std::filesystem::perms::owner_all);
  return script;
}

class FailedTakeover : public SwapCrashPoints {
 protected:
  /// Attempts a hot swap to `file` while requests are in flight, and checks that C xenstored
  /// resumes with all its duties. Returns the reason that vxenstored has left.
  std::string attempt(const std::string& file, const std::string& command_line = "") {
    WireClient requester = client();
    FakeGuest short_lived = guest(5);
    EXPECT_EQ(requester.call(support::kWatch, zstrings({"@releaseDomain", "r"})).error(), "");
    (void)requester.drain();
    start_requests();
    EXPECT_EQ(control(requester, {"-f", file}), "OK");
    if (!command_line.empty()) {
      EXPECT_EQ(control(requester, {"-c", command_line}), "OK");
    }
    EXPECT_EQ(control(requester, {"-s"}), "OK");
    EXPECT_EQ(program(), stock_binary());
    EXPECT_THAT(support::children_of(pid()), testing::IsEmpty());
    EXPECT_EQ(read(requester, "/data"), value_) << "the reply should be sent only once";
    expect_clients_unaffected();
    EXPECT_EQ(guest_->page().get(support::GuestPage::kFeatures) & daemon::kFeatureReconnect, 0U);

    machine().destroy(5);
    requester.wait_for_event();
    EXPECT_THAT(requester.drain(), ElementsAre(Event{"@releaseDomain", "r"}));
    FakeGuest newcomer = guest(6);
    EXPECT_EQ(write(newcomer, "name", "six"), "");
    return support::contents(dir() + "/takeover-error");
  }
};

TEST_F(FailedTakeover, H7_UnknownOption) {
  EXPECT_THAT(attempt(vxenstored_binary(), "-N --no-such-option"), HasSubstr("no-such-option"));
}

TEST_F(FailedTakeover, H7_InvalidConfigurationFile) {
  std::ofstream(dir() + "/toml") << "not toml";
  EXPECT_THAT(attempt(vxenstored_binary(), "-N --config " + dir() + "/toml"), HasSubstr("/toml"));
}

TEST_F(FailedTakeover, H7_UnusableJournalDirectory) {
  std::ofstream(dir() + "/file") << "";
  EXPECT_THAT(attempt(vxenstored_binary(), "-N --journal-dir " + dir() + "/file/journal"),
              HasSubstr("/file"));
}

TEST_F(FailedTakeover, H7_XenIsOff) {
  EXPECT_THAT(attempt(vxenstored_binary(), "-N --xen off"), HasSubstr("'xen' is off"));
}

TEST_F(FailedTakeover, H7_AnotherSocket) {
  std::ofstream(dir() + "/toml") << "socket = '" << dir() << "/other'";
  EXPECT_THAT(attempt(vxenstored_binary(), "-N --config " + dir() + "/toml"),
              HasSubstr("socket path mismatch"));
}

TEST_F(FailedTakeover, H7_DaemonFailsAtEveryStart) {
  EXPECT_THAT(attempt(failing_vxenstored(host(), LateFault::kException)),
              HasSubstr("the daemon did not become ready (exit status 1)"));
  EXPECT_EQ(std::stoi(support::contents(dir() + "/stock.pid")), pid());

  std::filesystem::remove(dir() + "/fault");
  swap_to(vxenstored_binary());
  EXPECT_EQ(read(*guest_, "round"), value_);
}

TEST_F(FailedTakeover, H7_CrashesAreReportedOnlyIfTheTakeoverSucceeds) {
  const std::string record = process::crash_record_path(host().socket_path());
  attempt(failing_vxenstored(host(), LateFault::kException));
  EXPECT_FALSE(std::filesystem::exists(record));

  const std::size_t earlier_output = output().size();
  WireClient requester = client();
  request_update(requester, failing_vxenstored(host(), LateFault::kHang));
  ASSERT_TRUE(wait_for_log(dir() + "/fault", earlier_output));
  std::filesystem::remove(dir() + "/fault");
  ASSERT_EQ(::kill(daemon_pid(), SIGKILL), 0);
  WireClient late = client();
  ASSERT_EQ(read(late, "/"), "");
  ASSERT_EQ(program(), vxenstored_exe());
  EXPECT_THAT(support::contents(record), HasSubstr("SIGKILL"));
}

TEST_F(FailedTakeover, H7_SurvivesLogRotationBeforeTheSupervisorRuns) {
  const std::string pipe = dir() + "/pipe";
  ASSERT_EQ(::mkfifo(pipe.c_str(), 0600), 0);
  std::jthread logrotate([&] {
    // This waits until vxenstored reads its configuration, and holds it there.
    const std::ofstream writer(pipe);
    for (const int signal : {SIGHUP, SIGUSR1}) EXPECT_EQ(::kill(pid(), signal), 0);
  });
  EXPECT_THAT(attempt(vxenstored_binary(), "-N --config " + pipe), HasSubstr("it is a pipe"));
}

TEST_F(FailedTakeover, H7_WhileAVmIsBeingCreated) {
  machine().create_domain(9);
  const std::string node = "/local/domain/9/data";
  ASSERT_EQ(write(*writer_, node, "nine"), "");
  ASSERT_EQ(writer_->call(support::kSetPerms, zstrings({node, "n9", "r3"})).error(), "");
  ASSERT_EQ(write(*writer_, node + "/child", "inherits the owner"), "");
  attempt(vxenstored_binary(), "-N --no-such-option");
  EXPECT_EQ(read(*guest_, node), "nine");
  EXPECT_EQ(read(*writer_, node + "/child"), "inherits the owner");
  EXPECT_EQ(writer_->call(support::kGetPerms, zstrings({node})).payload, zstrings({"n0", "r3"}));
}

TEST_F(FailedTakeover, H7_DaemonHangs) {
  EXPECT_THAT(attempt(failing_vxenstored(host(), LateFault::kHang), "-N -w update=2"),
              testing::AnyOf(HasSubstr("not responding"), HasSubstr("did not finish in time")));
}

TEST_F(FailedTakeover, H7_ClientThatConnectsMeanwhileIsServed) {
  WireClient requester = client();
  request_update(requester, failing_vxenstored(host(), LateFault::kHang));
  ASSERT_TRUE(wait_for_log(dir() + "/fault"));
  WireClient early = client();
  early.send({.type = support::kRead, .req_id = 9, .tx_id = 0, .payload = zstrings({"/"})});
  std::ofstream(dir() + "/fault") << "throw";
  ASSERT_EQ(::kill(daemon_pid(), SIGKILL), 0);
  EXPECT_EQ(early.reply().req_id, 9U);
  EXPECT_EQ(program(), stock_binary());
}

TEST_F(FailedTakeover, H7_KeepsThePortOfAGuestThatReopenedItsChannel) {
  FakeGuest hostile = guest(7);
  ASSERT_EQ(write(hostile, "x", "1"), "");
  auto& xen = machine().machine();
  const auto local_port = xen.port_status(7, hostile.port())->remote_port;
  ASSERT_TRUE(xen.close_port(7, hostile.port()));
  ASSERT_EQ(xen.alloc_store_port(7).value_or(0), hostile.port());
  attempt(failing_vxenstored(host(), LateFault::kException));
  // C xenstored unbinds this number when dom7 ends, so it must not have gone to another guest.
  EXPECT_EQ(xen.port_status(0, local_port)->remote_domid, 7U);
}

TEST_F(FailedTakeover, H7_LaterStartDoesNotServeTheStaleState) {
  attempt(failing_vxenstored(host(), LateFault::kException));
  kill_and_wait(pid());
  EXPECT_EQ(read_after_restart(dir()), "ENOENT");
}

TEST_F(FailedTakeover, H7_ResumesTheDaemonThatEnableHasNamed) {
  const std::string elsewhere = dir() + "/xenstored-elsewhere";
  std::filesystem::copy_file(stock_binary(), elsewhere);
  std::filesystem::remove(dir() + "/previous-daemon");
  std::filesystem::create_symlink(elsewhere, dir() + "/previous-daemon");
  WireClient requester = client();
  ASSERT_EQ(live_update(requester, failing_vxenstored(host(), LateFault::kException)), "OK");
  EXPECT_EQ(program(), std::filesystem::canonical(elsewhere).string());
}

TEST_F(FailedTakeover, H7_FindsTheInstalledDaemonWithoutALink) {
  support::require_installed_xen_utils();
  ASSERT_TRUE(std::filesystem::remove(dir() + "/previous-daemon"));
  EXPECT_THAT(attempt(vxenstored_binary(), "-N --no-such-option"), HasSubstr("no-such-option"));
}

TEST_F(FailedTakeover, H7_NeverGoesBackOnceReady) {
  swap_to_vxenstored();
  for (int i = 0; i < 8; ++i) {
    ASSERT_EQ(write(*writer_, "/count", std::to_string(i)), "");
    kill_and_wait(daemon_pid());
    ASSERT_EQ(read(*writer_, "/count"), std::to_string(i));
  }
  EXPECT_EQ(program(), vxenstored_exe());
}

class FailedTakeoverFromOxenstored : public SwapFixture {
 protected:
  FailedTakeoverFromOxenstored() : SwapFixture(StockHost::Kind::kOxenstored) {}
};

TEST_F(FailedTakeoverFromOxenstored, H13_DaemonFailsAtEveryStart) {
  const std::string oxenstored = program();
  FakeGuest dom3 = guest(3);
  FakeGuest short_lived = guest(5);
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kWatch, zstrings({"@releaseDomain", "r"})).error(), "");
  ASSERT_EQ(dom0.drain().size(), 1U);
  WireClient requester = client();
  EXPECT_THAT(live_update(requester, failing_vxenstored(host(), LateFault::kException)),
              HasSubstr("the daemon did not become ready"));
  EXPECT_EQ(write(dom3, "x", "1"), "");
  EXPECT_EQ(program(), oxenstored);
  machine().destroy(5);
  dom0.wait_for_event();
  FakeGuest newcomer = guest(6);
  EXPECT_EQ(write(newcomer, "name", "six"), "");

  std::filesystem::remove(dir() + "/fault");
  ASSERT_EQ(live_update(requester, vxenstored_binary()), "OK");
  EXPECT_EQ(read(dom3, "x"), "1");
}

}  // namespace
}  // namespace vxs::test
