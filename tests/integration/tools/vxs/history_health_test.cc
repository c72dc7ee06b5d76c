// Tests what vxs reports if changes are missing from the history, or its disk does not respond.
#include <gmock/gmock.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "daemon/client/status.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::eventually;
using support::zstrings;
using testing::HasSubstr;

class HistoryHealth : public testing::Test {
 protected:
  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_.dir()}, {"XENSTORED_PATH", ""}});
  }
  void put(const std::string& path, const std::string& value) {
    ASSERT_EQ(support::write(client_, path, value), "");
  }
  client::Status status() {
    return client::parse_status(client_.call(support::kControl, zstrings({"vxs-status"})).payload);
  }
  /// Waits until the history is complete, and returns its newest sequence number.
  std::string sync() {
    EXPECT_TRUE(eventually([&] { return status().history_lag_records == 0; }));
    return std::to_string(status().history_seq.value_or(0));
  }
  void stop_history_process() {
    ASSERT_EQ(::kill(static_cast<pid_t>(status().history_pid.value()), SIGSTOP), 0);
  }
  void restart_with(const std::string& configuration) {
    ASSERT_EQ(daemon_.terminate(), 0);
    std::ofstream(daemon_.dir() + "/config") << configuration;
    daemon_.options().args = {"--config", daemon_.dir() + "/config"};
    daemon_.restart();
    client_ = support::WireClient(daemon_.socket_path());
  }

  support::VxenstoredProcess daemon_{{.parent_dir = "/dev/shm"}};
  support::WireClient client_{daemon_.socket_path()};
};

TEST_F(HistoryHealth, DisabledHistoryIsReported) {
  restart_with("[history]\nenabled = false\n");
  EXPECT_THAT(vxs({"status"}).out, HasSubstr("The history is disabled"));
}

TEST_F(HistoryHealth, LostRecordsAreReportedAcrossRestarts) {
  put("/tool/a", "1");
  restart_with("");
  sync();
  EXPECT_THAT(vxs({"metrics"}).out, HasSubstr(R"({problem="history-gap"} 0)"));
  stop_history_process();
  put("/tool/a", "2");
  daemon_.kill9();
  std::filesystem::remove_all(daemon_.journal_dir());
  daemon_.restart();
  restart_with("");
  sync();
  EXPECT_THAT(vxs({"status", "--json"}).out,
              testing::ContainsRegex("after a gap .#[0-9]+..#[0-9]+.: journal and checkpoints"));
  const std::string metrics = vxs({"metrics"}).out;
  EXPECT_THAT(metrics, HasSubstr(R"({problem="history-gap"} 1)"));
  EXPECT_THAT(metrics, HasSubstr("\nvxenstored_history_last_gap_timestamp_seconds 1"));
}

TEST_F(HistoryHealth, WhyJudgesAsOfLastRecordedMoment) {
  const auto as_of = [](const VxsResult& why) {
    return nlohmann::json::parse(why.out.substr(0, why.out.find('\n'))).at("as_of_time");
  };
  put("/local/domain/5/name", "web1");
  sync();
  const auto recorded =
      nlohmann::json::parse(vxs({"--json", "status"}).out).at("history").at("time");
  EXPECT_TRUE(eventually([&] {
    const VxsResult why = vxs({"--json", "why", "web1"});
    return as_of(why) > recorded && why.err.empty();
  }));
  stop_history_process();
  put("/local/domain/5/data/ready", "1");
  const VxsResult why = vxs({"--json", "why", "web1"});
  EXPECT_EQ(as_of(why), recorded);
  EXPECT_EQ(why.exit_code, 5);
  EXPECT_THAT(why.err, HasSubstr("recent changes may be missing"));
}

TEST_F(HistoryHealth, StatusAndMetricsReportHungStateDirectory) {
  support::require_fuse();
  // No process serves this FUSE mount, so every access blocks.
  const std::string script = R"(exec 3<>/dev/fuse
mount -i -c -n -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 hung "$1" || exit
"$0" --state-dir "$1" metrics > "$2/metrics" & "$0" --state-dir "$1" status; echo "exit $?"; wait)";
  support::Command command;
  command.argv = {"/usr/bin/unshare",
                  "-m",
                  "/usr/bin/env",
                  "XENSTORED_RUNDIR=" + daemon_.dir(),
                  "XENSTORED_PATH=",
                  "/bin/sh",
                  "-c",
                  script,
                  support::required_env("VXS_BUILD_DIR") + "/tools/vxs",
                  daemon_.state_dir(),
                  daemon_.dir()};
  command.output = daemon_.dir() + "/status";
  EXPECT_EQ(support::ChildProcess(command).wait(support::kDefaultTimeout), 0);
  EXPECT_THAT(support::contents(command.output),
              testing::ContainsRegex("! The filesystem of.*respond.*exit 1"));
  EXPECT_THAT(support::contents(daemon_.dir() + "/metrics"),
              HasSubstr(R"({problem="state-dir-unresponsive"} 1)"));
}

}  // namespace
}  // namespace vxs::test
