// Typical troubleshooting tasks on the recorded host. Each must take a single command.
#include <gmock/gmock.h>

#include <algorithm>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sstream>
#include <string>
#include <vector>

#include "tests/integration/scenario/recorded.hh"
#include "tests/support/requests.hh"

namespace vxs::scenario {
namespace {

using testing::ContainsRegex;
using testing::HasSubstr;
using testing::Not;

/// Runs vxs, checks its exit code and returns its standard output.
std::string vxs_output(const std::vector<std::string>& arguments, int exit_code = 0) {
  const test::VxsResult outcome = recorded_host().vxs(arguments);
  EXPECT_EQ(outcome.exit_code, exit_code) << outcome.out << outcome.err;
  return outcome.out;
}

std::vector<std::string> split_lines(const std::string& text) {
  std::vector<std::string> lines;
  std::istringstream stream(text);
  for (std::string line; std::getline(stream, line);) lines.push_back(line);
  return lines;
}

/// Returns the newest commit that `vxs log` finds with `arguments`.
nlohmann::json newest_commit(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), {"--json", "log", "-n", "1"});
  return nlohmann::json::parse(vxs_output(arguments), nullptr, false);
}

TEST(Investigation, LogShowsWriterOfBridgeNode) {
  const std::string out = vxs_output({"log", "-n", "1", "/local/domain/0/backend/vif/1/0/bridge"});
  EXPECT_THAT(out, HasSubstr("netadmin"));
  EXPECT_THAT(out, HasSubstr("xenbr0→xenbr7"));
}

TEST(Investigation, WhyShowsDeviceStepDurations) {
  const std::string out = vxs_output({"why", "web1", "vif 0"});
  EXPECT_THAT(out, HasSubstr("vif0: connected after "));
  EXPECT_THAT(out, ContainsRegex("[0-9:.]+ +\\+[0-9.]+ m?s +frontend +Connected"));
}

TEST(Investigation, ConflictsShowsCauseOfFailedTransaction) {
  const std::string out = vxs_output({"log", "--failed"});
  EXPECT_THAT(out, HasSubstr("xenopsd"));
  EXPECT_THAT(out, HasSubstr("READ /tool/pool/master conflicts with #"));
  EXPECT_THAT(out, HasSubstr(" by xl["));
  EXPECT_THAT(vxs_output({"show", std::to_string(std::stoull(out))}),
              HasSubstr("  write /tool/pool/master host1→host2"));
}

TEST(Investigation, DiffComparesSuccessfulAndFailedStart) {
  const std::string out = vxs_output({"diff", "--starts", "web1", "bridge1"});
  EXPECT_THAT(out, HasSubstr("/bridge: xenbr0 → vmnet7\n"));
  EXPECT_THAT(out, HasSubstr("/hotplug-status: connected → error\n"));
  for (const char* const unchanged_key :
       {"ring-ref", "event-channel", "frontend", "domid", "/name"}) {
    EXPECT_THAT(out,
                Not(HasSubstr("~ /local/domain/0/backend/vif/4/0/" + std::string(unchanged_key))));
  }
  EXPECT_EQ(split_lines(vxs_output({"diff", "--starts", "web2", "again1"})).size(), 2U)
      << "both starts succeeded";
}

TEST(Investigation, AtShowsTreeAtGivenTime) {
  const auto removal = newest_commit({"--by", "cleanup"});
  const std::string time = removal["time"];
  EXPECT_THAT(vxs_output({"ls", "--at", time, "/tool"}), Not(HasSubstr("backup")));
  const std::int64_t seq = removal["seq"];
  EXPECT_THAT(vxs_output({"ls", "--at", std::to_string(seq - 1), "/tool"}),
              HasSubstr(" last = \"monday\""));
}

TEST(Investigation, RestoreRecreatesSubtreeWithPermissions) {
  const std::int64_t seq = newest_commit({"--by", "cleanup"})["seq"];
  const std::vector<std::string> command{"restore", "/tool/backup", "--at",
                                         std::to_string(seq - 1)};
  const std::string day_path = "/tool/backup/next/day";
  EXPECT_THAT(vxs_output(command), HasSubstr("+ " + day_path + " = monday (n0,r1)\n"));
  support::FrameClient& admin = recorded_host().admin();
  EXPECT_EQ(support::read(admin, day_path), "ENOENT") << "the default is a dry run";
  std::vector<std::string> apply = command;
  apply.emplace_back("--apply");
  (void)vxs_output(apply);
  EXPECT_EQ(support::read(admin, day_path), "monday");
  EXPECT_EQ(admin.call(support::kGetPerms, support::zstrings({day_path})).payload,
            support::zstrings({"n0", "r1"}));
  EXPECT_EQ(vxs_output(apply), "") << "a second restore changes nothing";
}

TEST(Investigation, TopReportsBusiestWriter) {
  const auto lines = split_lines(vxs_output({"top", "clients"}));
  ASSERT_GT(lines.size(), 2U);
  EXPECT_THAT(lines[2], ContainsRegex("20[0-9] +[12][0-9]  web2 \\(dom3\\) +web2:data/load$"));
  const auto by_path = split_lines(vxs_output({"top", "paths"}));
  EXPECT_THAT(by_path.at(2), HasSubstr("web2:data/load"));
  const std::size_t column = by_path.at(1).find("TOP CLIENT");
  EXPECT_THAT(by_path.back(), HasSubstr("(domain events and internal commits)"));
  for (std::size_t i = 2; i + 1 < by_path.size(); ++i) {
    EXPECT_EQ(by_path[i].find_first_not_of(' ', column - 2), column) << by_path[i];
  }
}

TEST(Investigation, LogShowsCrashTimeAndPrecedingChange) {
  const auto lines = split_lines(vxs_output({"log", "--vm", "later1"}));
  const auto crash = std::ranges::find_if(
      lines, [](const std::string& line) { return line.ends_with("shutdown crash"); });
  ASSERT_NE(crash, lines.end());
  EXPECT_THAT(*crash, ContainsRegex("[0-9:]+\\.[0-9]+ "));
  ASSERT_NE(crash + 1, lines.end());
  EXPECT_THAT(*(crash + 1), HasSubstr("later1"));
}

TEST(Investigation, WhyReportsReusedDomid) {
  EXPECT_THAT(vxs_output({"why", "reused1"}, 1),
              ContainsRegex("^reused1 .*earlier[ \n]+dom.*\nStarted "));
}

TEST(Investigation, VmsListsOrphanedNodes) {
  const std::string out = vxs_output({"vms", "--orphans"});
  EXPECT_THAT(out, ContainsRegex("earlier1 \\(dom12\\) .*destroyed, [0-9]+ orphaned nodes"));
  EXPECT_THAT(out, HasSubstr("\n    /local/domain/0/backend/vbd/12 "));
  EXPECT_THAT(out, Not(HasSubstr("web1 (dom1)")));
  EXPECT_THAT(out, Not(HasSubstr("stopped1")));
}

TEST(Investigation, LogShowsPermissionChange) {
  const std::string out = vxs_output({"log", "--op", "perms", "-n", "1", "web2:data"});
  EXPECT_THAT(out, HasSubstr("tidy: perms /local/domain/3/data n0"));
}

TEST(Investigation, LogFiltersByCommand) {
  const auto lines = split_lines(vxs_output({"log", "--by", "fix-perms"}));
  EXPECT_EQ(lines.size(), 2U);
  for (const std::string& line : lines) EXPECT_THAT(line, HasSubstr("fix-perms: perms "));
}

TEST(Investigation, LogFindsFirstUseOfValue) {
  const auto lines = split_lines(vxs_output({"log", "--value", "xenbr7"}));
  ASSERT_FALSE(lines.empty());
  EXPECT_THAT(lines.back(), HasSubstr("netadmin"));
}

TEST(Investigation, GitBisectFindsBreakingCommit) {
  const std::string clone = recorded_host().dir() + "/clone";
  const std::string history = recorded_host().history();
  const std::string path = vxs_output({"path", "/local/domain/0/backend/vif/1/0/bridge"});
  const std::int64_t good =
      newest_commit({"/local/domain/0/backend/vif/1/0/hotplug-status"})["seq"];
  support::Command command;
  command.argv = {"/bin/sh",
                  "-e",
                  "-c",
                  "git clone -q --mirror \"$1\" \"$2\" && cd \"$2\" && export GIT_DIR=.\n"
                  "git bisect start --no-checkout --first-parent main \"$4\"\n"
                  "git bisect run sh -c \"git show BISECT_HEAD:$3 | grep -q xenbr0\"\n"
                  "git log -1 --format=%s refs/bisect/bad > found",
                  "sh",
                  history,
                  clone,
                  path.substr(0, path.find('\n')),
                  newest_commit({"--until", std::to_string(good)})["commit"]};
  command.output = "/dev/null";
  support::ChildProcess git(command);
  EXPECT_EQ(git.wait(support::kDefaultTimeout), 0);
  std::ifstream found(clone + "/found");
  std::string subject;
  std::getline(found, subject);
  EXPECT_THAT(subject, HasSubstr("netadmin: write"));
}

}  // namespace
}  // namespace vxs::scenario
