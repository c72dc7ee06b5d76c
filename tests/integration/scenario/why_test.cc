// Checks that `vxs why` reports the correct cause for each failed start in the scenario, and no
// cause for a successful start.
#include <gmock/gmock.h>

#include <nlohmann/json.hpp>
#include <sstream>
#include <string>

#include "tests/integration/scenario/recorded.hh"
#include "tests/integration/scenario/starts.hh"

namespace vxs::scenario {
namespace {

using testing::ContainsRegex;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

class Why : public ::testing::Test {
 protected:
  static void check(const StartCase& start) {
    SCOPED_TRACE(start.vm);
    const test::VxsResult text = recorded_host().vxs({"why", start.vm});
    SCOPED_TRACE(text.out + text.err);
    const test::VxsResult outcome = recorded_host().vxs({"--json", "why", start.vm});
    const bool is_healthy = start.cause.empty();
    EXPECT_EQ(outcome.exit_code, is_healthy ? 0 : 1);
    EXPECT_EQ(text.exit_code, outcome.exit_code);
    const auto json = nlohmann::json::parse(outcome.out, nullptr, false);
    ASSERT_TRUE(json.is_object()) << outcome.out;
    EXPECT_EQ(json["vm"], start.vm);
    EXPECT_EQ(json["verdict"], is_healthy ? "healthy" : "failed");
    const std::string verdict = text.out.substr(0, text.out.find('\n'));
    EXPECT_THAT(verdict, StartsWith(start.vm + " (dom"));
    std::istringstream lines(text.out);
    for (std::string line; std::getline(lines, line);) EXPECT_LE(line.size(), 80U) << line;
    const std::size_t failed = text.out.find("FAILED");
    if (is_healthy) {
      EXPECT_TRUE(json["cause"].is_null());
      EXPECT_THAT(verdict, ContainsRegex("devices (had )?connected$"));
      EXPECT_EQ(failed, std::string::npos);
      return;
    }
    EXPECT_EQ(json["cause"]["kind"], start.cause);
    EXPECT_EQ(json["cause"]["device"],
              start.device.empty() ? nlohmann::json() : nlohmann::json(start.device));
    EXPECT_THAT(json["cause"]["message"].dump() + json["cause"]["hint"].dump(),
                HasSubstr(start.message_fragment));
    EXPECT_THAT(json["summary"].get<std::string>(), HasSubstr(start.device));
    EXPECT_EQ(failed == std::string::npos, start.device.empty());
    EXPECT_EQ(text.out.rfind("FAILED"), failed) << "only one device is marked as failed";
  }
};

TEST_F(Why, ReportsCauseOfEachFailedStart) {
  for (const StartCase& start : failing_starts()) check(start);
}

TEST_F(Why, ReportsNoStartFailureForHealthyStart) {
  for (const StartCase& start : healthy_starts()) check(start);
}

TEST_F(Why, ShowsStepsOfRequestedDevice) {
  const test::VxsResult outcome = recorded_host().vxs({"why", "slow1", "vif 0"});
  EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_NE(outcome.out.find("frontend  Connected"), std::string::npos) << outcome.out;
  EXPECT_NE(outcome.out.find("the median on this host is"), std::string::npos) << outcome.out;
  EXPECT_EQ(outcome.out.find("xvda"), std::string::npos) << outcome.out;
  EXPECT_EQ(recorded_host().vxs({"why", "slow1", "vif", "7"}).exit_code, 5);
}

TEST_F(Why, AcceptsXenDeviceNames) {
  const auto expect_only = [](const char* input, const char* shown, const char* hidden) {
    const test::VxsResult outcome = recorded_host().vxs({"why", "web1 (dom1)", input});
    EXPECT_EQ(outcome.exit_code, 0) << input << outcome.err;
    EXPECT_THAT(outcome.out, HasSubstr(shown)) << input;
    EXPECT_THAT(outcome.out, Not(HasSubstr(hidden))) << input;
  };
  for (const char* input : {"vif0", "vif 0", "vif1.0", "eth0", "vif"}) {
    expect_only(input, "vif0: connected", "xvda");
  }
  for (const char* input : {"xvda", "hda", "sda", "d0", "vbd 51712", "vbd"}) {
    expect_only(input, "xvda: connected", "vif0");
  }
}

TEST_F(Why, UnknownDeviceErrorListsDevices) {
  const test::VxsResult outcome = recorded_host().vxs({"why", "web1", "xvdb"});
  EXPECT_EQ(outcome.exit_code, 5);
  EXPECT_THAT(outcome.err, HasSubstr("cannot find device 'xvdb': web1 (dom1) has xvda, vif0\n"));
}

}  // namespace
}  // namespace vxs::scenario
