// Tests of signals and `vxs stop` outside vxenstored.service, and of the status afterwards.
#include <gmock/gmock.h>

#include <csignal>
#include <filesystem>
#include <string>
#include <vector>

#include "daemon/process/crash_record.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"
#include "tools/vxs/health/restart_advice.hh"

namespace vxs::test {
namespace {

using testing::HasSubstr;

class StopTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(is_served()); }
  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& args) const {
    return run_vxs(args, {{"XENSTORED_RUNDIR", host_.dir()}});
  }
  [[nodiscard]] bool is_served() {
    return client_.call(support::kRead, support::zstrings({"/"})).error().empty();
  }
  [[nodiscard]] bool reports_disconnect() const {
    return vxs({"status", "--json"}).out.find("clients-disconnected") != std::string::npos;
  }

  support::VxenstoredProcess host_;
  support::WireClient client_{host_.socket_path()};
};

TEST_F(StopTest, I9_DaemonIgnoresPlainKill) {
  const pid_t daemon = host_.daemon_pid();
  for (const int number : {SIGTERM, SIGINT}) {
    ASSERT_EQ(::kill(daemon, number), 0);
    const std::string message = "ignoring signal " + std::to_string(number);
    ASSERT_TRUE(
        support::eventually([&] { return host_.output().find(message) != std::string::npos; }));
    EXPECT_TRUE(is_served());
  }
  EXPECT_EQ(host_.daemon_pid(), daemon);
}

TEST_F(StopTest, PendingKillDoesNotHideSupervisorsSignal) {
  host_.stop_daemon();
  ASSERT_EQ(::kill(host_.daemon_pid(), SIGTERM), 0);
  host_.supervisor().signal(SIGTERM);
  support::wait_until_asleep(host_.supervisor_pid());
  host_.resume_daemon();
  EXPECT_EQ(host_.supervisor().wait(support::kDefaultTimeout), 0);
  EXPECT_TRUE(reports_disconnect());
}

TEST_F(StopTest, DisconnectIsReportedUntilRecordIsRemoved) {
  ASSERT_EQ(vxs({"stop"}).exit_code, 0);
  EXPECT_EQ(host_.supervisor().wait(support::kDefaultTimeout), 0);
  EXPECT_THAT(vxs({"stop"}).err, HasSubstr("cannot connect"));
  host_.restart();
  EXPECT_TRUE(reports_disconnect());
  ASSERT_TRUE(std::filesystem::remove(process::disconnect_record_path(host_.socket_path())));
  ASSERT_EQ(vxs({"stop"}).exit_code, 0);
  EXPECT_FALSE(reports_disconnect()) << "the second stop had no clients";
}

TEST_F(StopTest, StopsUnsupervisedDaemon) {
  host_.kill_supervisor();
  EXPECT_THAT(vxs({"status", "--json"}).out, HasSubstr("'vxs stop'"));
  EXPECT_FALSE(reports_disconnect());
  ASSERT_EQ(vxs({"stop"}).exit_code, 0);
  EXPECT_TRUE(reports_disconnect());
}

TEST_F(StopTest, KillOfBothProcessesIsReportedAsDisconnect) {
  host_.restart();
  EXPECT_TRUE(reports_disconnect());
  EXPECT_THAT(vxs({"status"}).out, testing::StartsWith("! Socket clients were disconnected"));
}

TEST_F(StopTest, RefusesOptionsThatSelectAnotherStore) {
  for (const char* option : {"--state-dir", "--repository"})
    EXPECT_EQ(vxs({option, host_.dir() + "/other", "stop"}).exit_code, 2);
  EXPECT_TRUE(is_served());
  EXPECT_EQ(vxs({"--state-dir", host_.state_dir(), "stop"}).exit_code, 0);
}

TEST(RestartAdviceTest, FitsLauncherAndToolstack) {
  const auto expect = [](const std::vector<std::string>& paths, const char* start,
                         const char* clients) {
    const support::TempDir root;
    for (const auto& path : paths) std::filesystem::create_directories(root.path() + path);
    EXPECT_THAT(tools::find_restart_advice("/run/xenstored/socket", root.path()),
                testing::FieldsAre(HasSubstr(start), HasSubstr(clients)));
    EXPECT_THAT(tools::find_restart_advice("/private/socket", root.path()).start_daemon,
                HasSubstr("usual command line"));
  };
  const std::string systemd = "/run/systemd/system", debian = "/etc/init.d/xen";
  const std::string launcher = "/etc/xen/scripts/launch-xenstore";
  const std::string unit = "/etc/systemd/system/multi-user.target.wants/vxenstored.service";
  expect({systemd, debian, launcher, unit}, "'systemctl start vxenstored'",
         "'systemctl restart xen'");
  expect({systemd, debian, launcher}, "'systemctl restart xen'", "'xl destroy'");
  expect({debian, systemd + "/vxenstored.service"}, "start vxenstored'", "restart xen'");
  expect({debian, launcher}, "'/etc/init.d/xen start'", "'/etc/init.d/xen restart'");
  expect({systemd, launcher, unit}, "'systemctl start vxenstored'", "restart xenconsoled'");
  expect({systemd, launcher, "/etc/xensource-inventory"}, "launch-xenstore'",
         "'xe-toolstack-restart'");
}

}  // namespace
}  // namespace vxs::test
