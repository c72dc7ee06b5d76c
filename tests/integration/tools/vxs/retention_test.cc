// Tests of `vxs status --history` on a history that has reached its size limit.
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <filesystem>
#include <fstream>

#include "store/history/reader/disk_usage.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/history/unknown_layout.hh"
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
    arguments.insert(arguments.begin(), {"--state-dir", scratch.path(), "--repository", repository,
                                         "--config", config});
    return test::run_vxs(arguments);
  }
  json retention_json() {
    const test::VxsResult run = vxs({"--json", "status", "--history"});
    EXPECT_EQ(run.exit_code, 0) << run.err;
    return json::parse(run.out);
  }

  std::string config = scratch.path() + "/vxenstored.toml";
};

TEST_F(VxsRetentionTest, ReportsReachHolesAndPins) {
  write(20);
  const auto head = store::ObjectId::from_hex(git_ok(repository, "rev-parse main").substr(0, 40));
  ASSERT_TRUE(writer->pin("early", head.value()));
  write(4000);
  const json report = retention_json();
  EXPECT_EQ(report["max_size_bytes"], 64U << 20U);
  EXPECT_GT(report["size_bytes"], 1U << 20U);
  EXPECT_LE(report["size_bytes"], 2U << 20U);
  EXPECT_EQ(std::string(report["since"]).substr(0, 19),
            lines(log("--format=%aI main")).back().substr(0, 19));
  EXPECT_THAT(std::string(report["epochs"][0]["since"]), testing::StartsWith(kStartTimePrefix));
  EXPECT_EQ(report["epochs"][0]["pins"], json::array({"early"}));
  EXPECT_EQ(report["epochs"][1]["follows_hole"], true);
  EXPECT_THAT(vxs({"status", "--history"}).out,
              testing::ContainsRegex("max-size 64 MiB.*\npinned .*: early\nmissing .*max-size"));
  EXPECT_THAT(test::run_vxs({"--state-dir", scratch.path(), "--config", config, "status"}).out,
              testing::ContainsRegex("retention +[0-9]+ years now; .* at the current rate"));
  EXPECT_THAT(vxs({"fsck"}).out, HasSubstr("no problems found"));
  std::filesystem::remove(repository + "/shallow");
  EXPECT_THAT(vxs({"fsck"}).out, HasSubstr("shallow lacks the boundary"));
}

TEST_F(VxsRetentionTest, ProjectionMatchesActualReachAndFollowsCurrentRate) {
  const auto now_us = [this] { return scenario.records().back().commit.time_us; };
  const auto measure = [&] { return store::reader::measure_history(repository, now_us()).value(); };
  const auto projected_days = [&] {
    return project_retention(measure(), {.max_size = 2U << 20U}).value().days;
  };
  write(1000);
  const double projected = projected_days();
  write(4000);
  EXPECT_NEAR(static_cast<double>(now_us() - measure().since_us) / 86'400e6, projected,
              projected / 5);
  scenario.time_step_us /= 4;
  write(800);
  EXPECT_NEAR(projected_days(), projected / 4, projected / 20);
}

TEST(RetentionProjection, UsesTightestLimitAndExcludesPinnedEpochs) {
  using Limit = store::reader::Projection::Limit;
  store::reader::HistoryUsage usage{
      .epochs = {{.epoch = {}, .bytes = 200}}, .bytes = 200, .bytes_per_day = 10};
  const auto project = [&usage](const store::reader::RetentionLimits& limits) {
    const auto projection = project_retention(usage, limits).value();
    return std::pair(projection.days, projection.limit);
  };
  EXPECT_FALSE(project_retention(usage, {}));
  EXPECT_EQ(project({800, 0, 10'000}), std::pair(70.0, Limit::kMaxSize));
  EXPECT_EQ(project({800, 86'400, 10'000}), std::pair(1.0, Limit::kMaxAge));
  EXPECT_EQ(project({800, 0, -120}), std::pair(7.0, Limit::kDiskSpace));
  usage.epochs[0].pins = {"kept"};
  EXPECT_EQ(project({.max_size = 800}), std::pair(50.0, Limit::kMaxSize));
}

TEST_F(VxsRetentionTest, CommandsRefuseLayoutVersion3) {
  repository = scratch.path() + "/old.git";
  ASSERT_NO_FATAL_FAILURE(make_layout3_repository(repository));
  for (const std::vector<std::string>& command :
       {std::vector<std::string>{"log"}, {"status", "--history"}, {"fsck"}}) {
    const test::VxsResult run = vxs(command);
    EXPECT_NE(run.exit_code, 0) << command[0];
    EXPECT_THAT(run.err, HasSubstr("unsupported history layout version 3")) << command[0];
  }
}

TEST_F(VxsRetentionTest, FailsOnClone) {
  write(20);
  const std::string copy = scratch.path() + "/copy.git";
  git_ok(repository, "clone -q --mirror . " + copy);
  repository = copy;
  const test::VxsResult run = vxs({"status", "--history"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.err, HasSubstr("it is a clone"));
}

}  // namespace
}  // namespace vxs::history_test
