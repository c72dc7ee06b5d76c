// Tests of `vxs retention` on a history that has reached its size limit.
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <filesystem>
#include <fstream>

#include "tests/store/history/history_fixture.hh"
#include "tests/store/history/layout1_repository.hh"
#include "tests/tools/run_vxs.hh"

namespace vxs::history_test {
namespace {

using nlohmann::json;
using testing::HasSubstr;

constexpr const char* kBegin = "2023-11-14T22:";  // The hour in which a Scenario starts.

class VxsRetentionTest : public HistoryFixture {
 protected:
  VxsRetentionTest() {
    adjust = [](store::HistoryOptions& options) { options.size = 2U << 20U; };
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
  test::Outcome vxs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository, "--config", config});
    return test::run_vxs(arguments);
  }
  json told() {
    const test::Outcome run = vxs({"--json", "retention"});
    EXPECT_EQ(run.exit_code, 0) << run.err;
    return json::parse(run.out);
  }

  std::string config = scratch.path() + "/vxenstored.toml";
};

TEST_F(VxsRetentionTest, ReportsAgeAndProjectionPerResolution) {
  write(4000);
  const json all = told();
  EXPECT_EQ(all["max_size_bytes"], 64U << 20U);
  const std::string changes = all["full"]["since"];
  const std::string minutes = all["rollup_1m"]["since"];
  const std::string hours = all["rollup_1h"]["since"];
  EXPECT_GT(changes, minutes);
  EXPECT_THAT(hours, testing::StartsWith(kBegin));
  for (const char* part : {"full", "rollup_1m", "rollup_1h"}) {
    SCOPED_TRACE(part);
    EXPECT_GT(all[part]["size_bytes"], 0);
    EXPECT_GT(all[part]["growth_bytes_per_day"], 0);
    EXPECT_GT(all[part]["projected_days"], 1);
  }
  // The oldest remaining epoch starts right after the end of an expired one.
  std::string epoch = git_ok(
      repository, "for-each-ref refs/epochs --sort=committerdate --count=1 --format='%(refname)'");
  if (epoch.ends_with('\n')) epoch.pop_back();
  const std::string oldest = git_ok(
      repository,
      "log --first-parent --format='%aI %(trailers:key=Previous-Epoch,valueonly,separator=)' " +
          epoch + " | awk 'NF == 2 { print first; exit } { first = $1 }'");
  EXPECT_EQ(changes.substr(0, 16), oldest.substr(0, 16));
  const std::string text = vxs({"retention"}).out;
  EXPECT_THAT(text, HasSubstr("every change"));
  EXPECT_THAT(text, HasSubstr("The history is limited to 64 MiB"));
}

TEST_F(VxsRetentionTest, EstimatesAgeWhenPackGroupTimesAreMissing) {
  write(200);
  std::filesystem::remove(repository + "/vxenstored/pack-groups");
  reopen();
  const json all = told();
  const std::string end = git_ok(repository,
                                 "for-each-ref refs/epochs --sort=committerdate --count=1 "
                                 "--format='%(committerdate:iso-strict)'");
  EXPECT_EQ(std::string(all["full"]["since"]).substr(0, 16), end.substr(0, 16));
}

TEST_F(VxsRetentionTest, CommandsRefuseLayoutVersion1) {
  repository = scratch.path() + "/old.git";
  ASSERT_NO_FATAL_FAILURE(make_layout1_repository(repository));
  for (const char* command : {"log", "retention", "fsck"}) {
    const test::Outcome run = vxs({command});
    EXPECT_NE(run.exit_code, 0) << command;
    EXPECT_THAT(run.err, HasSubstr("unsupported history layout version 1")) << command;
  }
}

TEST_F(VxsRetentionTest, FailsOnClone) {
  write(20);
  const std::string copy = scratch.path() + "/copy.git";
  git_ok(repository, "clone -q --mirror . " + copy);
  repository = copy;
  const test::Outcome run = vxs({"retention"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.err, HasSubstr("it is a clone"));
}

}  // namespace
}  // namespace vxs::history_test
