// vxs retention on a history that has its size.
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <filesystem>
#include <fstream>

#include "tests/store/history/history_fixture.hh"
#include "tests/tools/run_vxs.hh"

namespace vxs::history_test {
namespace {

using nlohmann::json;
using testing::HasSubstr;

constexpr const char* kBegin = "2023-11-14T22:";  // of a scenario

class VxsRetentionTest : public HistoryFixture {
 protected:
  VxsRetentionTest() {
    adjust = [](store::HistoryOptions& options) { options.size = 2U << 20U; };
    reopen();
    scenario.keep_versions = false;
    scenario.time_step_us = 20'000'000;
    std::ofstream(config) << "[history]\nsize = \"64M\"\n";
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

TEST_F(VxsRetentionTest, SaysSinceWhenEachPartIsThereAndHowLongItWillBe) {
  write(4000);
  const json all = told();
  EXPECT_EQ(all["size"], 64U << 20U);
  const std::string changes = all["changes"]["since"];
  const std::string minutes = all["minutes"]["since"];
  const std::string hours = all["hours"]["since"];
  EXPECT_GT(changes, minutes);
  EXPECT_THAT(hours, testing::StartsWith(kBegin));
  for (const char* part : {"changes", "minutes", "hours"}) {
    SCOPED_TRACE(part);
    EXPECT_GT(all[part]["bytes"], 0);
    EXPECT_GT(all[part]["bytes_a_day"], 0);
    EXPECT_GT(all[part]["expected_days"], 1);
  }
  // The oldest epoch begins after the end of one that went.
  std::string epoch = git_ok(
      repository, "for-each-ref refs/epochs --sort=committerdate --count=1 --format='%(refname)'");
  if (epoch.ends_with('\n')) epoch.pop_back();
  const std::string oldest = git_ok(
      repository,
      "log --first-parent --format='%aI %(trailers:key=Previous-Epoch,valueonly,separator=)' " +
          epoch + " | awk 'NF == 2 { print first; exit } { first = $1 }'");
  EXPECT_EQ(changes.substr(0, 16), oldest.substr(0, 16));
  const std::string text = vxs({"retention"}).out;
  EXPECT_THAT(text, HasSubstr("each change"));
  EXPECT_THAT(text, HasSubstr("The history may take 67.1 MB"));
}

TEST_F(VxsRetentionTest, WhatAnEarlierVersionWroteIsAsOldAsIsKnown) {
  write(200);
  std::filesystem::remove(repository + "/vxenstored/stretches");
  reopen();
  const json all = told();
  const std::string end = git_ok(repository,
                                 "for-each-ref refs/epochs --sort=committerdate --count=1 "
                                 "--format='%(committerdate:iso-strict)'");
  EXPECT_EQ(std::string(all["changes"]["since"]).substr(0, 16), end.substr(0, 16));
}

TEST_F(VxsRetentionTest, ACopyDoesNotKnow) {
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
