// Tests of `vxs retention` on a history that has reached its size limit.
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <filesystem>
#include <fstream>

#include "tests/support/history/history_fixture.hh"
#include "tests/support/history/layout1_repository.hh"
#include "tests/support/run_vxs.hh"

namespace vxs::history_test {
namespace {

using nlohmann::json;
using testing::HasSubstr;

constexpr const char* kStartTimePrefix = "2023-11-14T22:";  // The hour in which a Scenario starts.

class VxsRetentionTest : public HistoryFixture {
 protected:
  VxsRetentionTest() {
    adjust_options = [](store::HistoryOptions& options) { options.max_size = 2U << 20U; };
    reopen();
    scenario.keep_versions = false;
    scenario.time_step_us = 20'000'000;
    std::ofstream(config) << "[history]\nmax-size = \"64M\"\n";
  }
  void write(int changes) {
    for (int i = 0; i < changes; ++i) {
      scenario.write("/tool/key" + std::to_string(i % 40), std::to_string(i), 0);
      if (i % 20 == 19) flush();
    }
  }
  test::VxsResult vxs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository, "--config", config});
    return test::run_vxs(arguments);
  }
  json retention_json() {
    const test::VxsResult run = vxs({"--json", "retention"});
    EXPECT_EQ(run.exit_code, 0) << run.err;
    return json::parse(run.out);
  }

  std::string config = scratch.path() + "/vxenstored.toml";
};

TEST_F(VxsRetentionTest, ReportsAgeAndProjectionPerResolution) {
  write(4000);
  const json report = retention_json();
  EXPECT_EQ(report["max_size_bytes"], 64U << 20U);
  const std::string full_since = report["full"]["since"];
  const std::string rollup_1m_since = report["rollup_1m"]["since"];
  const std::string rollup_1h_since = report["rollup_1h"]["since"];
  EXPECT_GT(full_since, rollup_1m_since);
  EXPECT_THAT(rollup_1h_since, testing::StartsWith(kStartTimePrefix));
  for (const char* resolution : {"full", "rollup_1m", "rollup_1h"}) {
    SCOPED_TRACE(resolution);
    EXPECT_GT(report[resolution]["size_bytes"], 0);
    EXPECT_GT(report[resolution]["growth_bytes_per_day"], 0);
    EXPECT_GT(report[resolution]["projected_days"], 1);
  }
  // The oldest remaining epoch starts right after the end of an expired one.
  std::string epoch = git_ok(
      repository, "for-each-ref refs/epochs --sort=committerdate --count=1 --format='%(refname)'");
  if (epoch.ends_with('\n')) epoch.pop_back();
  const std::string oldest = git_ok(
      repository,
      "log --first-parent --format='%aI %(trailers:key=Previous-Epoch,valueonly,separator=)' " +
          epoch + " | awk 'NF == 2 { print first; exit } { first = $1 }'");
  EXPECT_EQ(full_since.substr(0, 16), oldest.substr(0, 16));
  const std::string text = vxs({"retention"}).out;
  EXPECT_THAT(text, HasSubstr("every change"));
  EXPECT_THAT(text, HasSubstr("The history is limited to 64 MiB"));
}

TEST_F(VxsRetentionTest, EstimatesAgeWhenPackGroupTimesAreMissing) {
  write(200);
  std::filesystem::remove(repository + "/vxenstored/pack-groups");
  reopen();
  const json report = retention_json();
  const std::string end = git_ok(repository,
                                 "for-each-ref refs/epochs --sort=committerdate --count=1 "
                                 "--format='%(committerdate:iso-strict)'");
  EXPECT_EQ(std::string(report["full"]["since"]).substr(0, 16), end.substr(0, 16));
}

TEST_F(VxsRetentionTest, CommandsRefuseLayoutVersion1) {
  repository = scratch.path() + "/old.git";
  ASSERT_NO_FATAL_FAILURE(make_layout1_repository(repository));
  for (const char* command : {"log", "retention", "fsck"}) {
    const test::VxsResult run = vxs({command});
    EXPECT_NE(run.exit_code, 0) << command;
    EXPECT_THAT(run.err, HasSubstr("unsupported history layout version 1")) << command;
  }
}

TEST_F(VxsRetentionTest, FailsOnClone) {
  write(20);
  const std::string copy = scratch.path() + "/copy.git";
  git_ok(repository, "clone -q --mirror . " + copy);
  repository = copy;
  const test::VxsResult run = vxs({"retention"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.err, HasSubstr("it is a clone"));
}

}  // namespace
}  // namespace vxs::history_test
