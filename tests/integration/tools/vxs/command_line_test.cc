// Tests of command-line parsing: help, usage errors, global options and exit codes.

#include <gmock/gmock.h>

#include <sys/wait.h>
#include <algorithm>
#include <fstream>

#include <cstdlib>

#include "store/base/version.hh"
#include "tests/integration/tools/vxs/fixture.hh"
#include "tools/vxs/web/listen.hh"

namespace vxs::test {
namespace {

using testing::HasSubstr;

using CommandLineTest = SampleTest;

TEST_F(CommandLineTest, HelpAndVersionSucceed) {
  const VxsResult help = vxs({"--help"});
  EXPECT_EQ(help.exit_code, 0);
  EXPECT_THAT(help.out, HasSubstr("blame"));
  EXPECT_EQ(vxs({"log", "--help"}).exit_code, 0);
  const VxsResult version = vxs({"--version"});
  EXPECT_EQ(version.exit_code, 0);
  EXPECT_EQ(version.out, "vxs " + std::string(vxs::version()) + "\n");
}

TEST_F(CommandLineTest, UsageErrorsExitWithCode2) {
  for (const auto& arguments : std::vector<std::vector<std::string>>{{},
                                                                     {"nonsense"},
                                                                     {"log", "--nonsense"},
                                                                     {"show", "1", "2"},
                                                                     {"ls", "--raw", "/"},
                                                                     {"read"},
                                                                     {"diff"},
                                                                     {"diff", "--starts", "1"},
                                                                     {"blame"},
                                                                     {"path"},
                                                                     {"log", "--since", "soon"},
                                                                     {"log", "--vm", "x@"},
                                                                     {"log", "/a//b"},
                                                                     {"--color", "blue", "log"}}) {
    const VxsResult run = vxs(arguments);
    EXPECT_EQ(run.exit_code, 2) << testing::PrintToString(arguments) << run.err;
    EXPECT_THAT(run.err, testing::StartsWith("vxs: "));
    EXPECT_THAT(run.err, HasSubstr("\nUsage: vxs "));
    EXPECT_EQ(run.out, "");
  }
}

TEST_F(CommandLineTest, HelpAndVersionAreAlsoCommands) {
  const VxsResult without_arguments = run_vxs({});
  EXPECT_EQ(without_arguments.exit_code, 0);
  EXPECT_LT(std::ranges::count(without_arguments.out, '\n'), 23) << "it must fit a terminal";
  EXPECT_THAT(without_arguments.out, testing::AllOf(HasSubstr("vms, why"), HasSubstr("version")));
  EXPECT_EQ(vxs({"--help"}).out, vxs({"help"}).out);
  EXPECT_EQ(vxs({"help", "log"}).out, vxs({"log", "--help"}).out);
  EXPECT_THAT(vxs({"help", "pin", "add"}).out,
              HasSubstr("Usage: vxs pin add [OPTIONS] NAME [REV]"));
  EXPECT_EQ(vxs({"version"}).out, vxs({"--version"}).out);
}

TEST_F(CommandLineTest, UsageErrorsShowCauseAndUsageLine) {
  struct Case {
    std::vector<std::string> arguments;
    std::string message, usage;
  };
  const std::vector<Case> cases{
      {{"lgo"}, "unknown command 'lgo'; did you mean 'log'?", "[OPTIONS] COMMAND"},
      {{"lgo", "--help"}, "unknown command 'lgo'; did you mean 'log'?", "[OPTIONS] COMMAND"},
      {{"help", "blaem"}, "unknown command 'blaem'; did you mean 'blame'?", "[OPTIONS] COMMAND"},
      {{"list"}, "unknown command 'list'; did you mean 'vms'?", "[OPTIONS] COMMAND"},
      {{"nonsense"}, "unknown command 'nonsense'", "[OPTIONS] COMMAND"},
      {{"pin", "name"}, "unknown command 'pin name'", "pin add"},
      {{"pin", "rm"}, "missing argument NAME", "pin rm"},
      {{"top", "--sinse=1h"}, "unknown option '--sinse'; did you mean '--since'?", "top"},
      {{"--all", "status"}, "option '--all' must follow 'status'", "status"},
      {{"top", "--since"}, "option --since requires a value", "top"},
      {{"top", "-n", "x"}, "invalid value 'x' for --limit: expected a non-negative integer", "top"},
      {{"top", "--color", "x"},
       "invalid value 'x' for --color: expected one of auto, always, never",
       "top"},
      {{"export", "--version", "1", "file"}, "unexpected argument 'file'", "export"},
      {{"path", "/a", "/b"}, "unexpected argument '/b'", "path"},
      {{"restore", "/a"}, "missing option --at REV", "restore [OPTIONS] --at REV PATH"},
      {{"restore", "/a", "--at", "1", "--apply", "--dry-run"},
       "--apply cannot be combined with --dry-run",
       "restore"},
      {{"wait", "/", "--timeout", "x"},
       "invalid timeout 'x': expected a duration such as 10s or 2m30s",
       "wait"},
  };
  for (const auto& [arguments, message, usage] : cases) {
    const VxsResult run = vxs(arguments);
    EXPECT_EQ(run.exit_code, 2) << message;
    EXPECT_THAT(run.err, testing::StartsWith("vxs: " + message + "\nUsage: vxs " + usage));
  }
}

TEST_F(CommandLineTest, SuggestsTheTableOfAMisplacedConfigurationKey) {
  const std::string file = dir_.path() + "/misplaced.toml";
  std::ofstream(file) << "max-size = '1G'\n";
  EXPECT_THAT(vxs({"--config", file, "log"}).err, HasSubstr("did you mean 'history.max-size'?"));
  std::ofstream(file) << "[history]\nlog-level = 'debug'\n";
  EXPECT_THAT(vxs({"--config", file, "log"}).err, HasSubstr("'log-level', before the first table"));
}

TEST_F(CommandLineTest, WebListensOnLoopbackByDefault) {
  // The port is busy, so the command exits and reports the address that it tried.
  const auto busy = web::listen_on("127.0.0.1:0");
  ASSERT_TRUE(busy);
  const std::string port = std::to_string(busy->port);
  for (const std::string host : {"", ":", "localhost:"}) {
    const VxsResult run = vxs({"web", "--listen", host + port});
    EXPECT_THAT(run.err, HasSubstr("cannot listen on 127.0.0.1:" + port));
    EXPECT_EQ(run.exit_code, 3);
  }
}

TEST_F(CommandLineTest, GlobalOptionsWorkAfterTheCommand) {
  const VxsResult after =
      run_vxs({"log", "--json", "--no-pager", "--state-dir", dir_.path()}, environment());
  EXPECT_EQ(after.exit_code, 0) << after.err;
  EXPECT_EQ(after.out, vxs({"--json", "log"}).out);
  EXPECT_EQ(run_vxs({"pin", "list", "--state-dir", dir_.path()}, environment()).exit_code, 0);
}

TEST_F(CommandLineTest, MissingRepositoryExitsWithCode3) {
  for (const auto& arguments : std::vector<std::vector<std::string>>{{"log"},
                                                                     {"show", "1"},
                                                                     {"ls", "/"},
                                                                     {"diff", "1", "2"},
                                                                     {"blame", "/"},
                                                                     {"log", "--failed"},
                                                                     {"vms"},
                                                                     {"top"},
                                                                     {"wait", "/"},
                                                                     {"watches", "/"},
                                                                     {"restore", "/", "--at", "1"},
                                                                     {"path", "/"},
                                                                     {"status"},
                                                                     {"quota"},
                                                                     {"fsck"}}) {
    std::vector<std::string> full_arguments{"--state-dir", dir_.path() + "/none"};
    full_arguments.insert(full_arguments.end(), arguments.begin(), arguments.end());
    EXPECT_EQ(run_vxs(full_arguments, environment()).exit_code, 3) << arguments[0];
  }
}

TEST_F(CommandLineTest, LocatesStateDirectoryLikeDaemon) {
  const std::string state = dir_.path() + "/run/state";
  ASSERT_EQ(std::system(
                ("mkdir -p " + dir_.path() + "/run && ln -s " + dir_.path() + " " + state).c_str()),
            0);
  EXPECT_EQ(run_vxs({"show", "3"}, environment()).exit_code, 0);
  const std::string config = dir_.path() + "/config.toml";
  ASSERT_EQ(std::system(("echo 'state-dir = \"" + dir_.path() + "\"' > " + config).c_str()), 0);
  EXPECT_EQ(
      run_vxs({"--config", config, "show", "3"}, {{"XENSTORED_RUNDIR", "/nonexistent"}}).exit_code,
      0);
  EXPECT_EQ(
      run_vxs({"--config", dir_.path() + "/missing.toml", "show", "3"}, environment()).exit_code,
      2);
}

TEST_F(CommandLineTest, ReadsCloneWithoutStateDirectory) {
  const std::string clone = dir_.path() + "/clone.git";
  ASSERT_EQ(std::system("git --version >/dev/null"), 0) << "git is required (apt install git)";
  ASSERT_EQ(std::system(("GIT_DEFAULT_REF_FORMAT=files git clone -q --mirror " +
                         repository_.path() + " " + clone)
                            .c_str()),
            0);
  EXPECT_EQ(run_vxs({"--repository", clone, "log"}, {}).out, vxs({"log"}).out);
  EXPECT_EQ(run_vxs({"--repository", clone, "log", "--failed"}, {}).out,
            vxs({"log", "--failed"}).out);
}

TEST_F(CommandLineTest, RejectsValuesThatWouldBeIgnored) {
  EXPECT_THAT(vxs({"log", "-n", "-1"}).err, HasSubstr("expected a non-negative integer"));
  EXPECT_THAT(vxs({"log", "--since", ""}).err, HasSubstr("invalid value '' for --since"));
  EXPECT_THAT(vxs({"--json", "version"}).err, HasSubstr("does not support --json"));
  EXPECT_EQ(vxs({"--json", "metrics"}).exit_code, 2);
}

TEST_F(CommandLineTest, AcceptsAliases) {
  EXPECT_EQ(vxs({"log", "-r"}).out, vxs({"log", "--reverse"}).out);
  EXPECT_EQ(vxs({"log", "--author", "dom5"}).out, vxs({"log", "--by", "dom5"}).out);
  EXPECT_THAT(vxs({"log", "--color"}).out, HasSubstr("\x1b[33m"));
  EXPECT_THAT(vxs({"--color", "log"}).out, HasSubstr("\x1b[33m"));
}

TEST_F(CommandLineTest, FailsIfStandardOutputIsFull) {
  for (const std::string command : {"log", "--help"}) {
    const std::string line =
        vxs_binary() + " --state-dir " + dir_.path() + ' ' + command + " >/dev/full 2>&1";
    const int status = std::system(line.c_str());
    EXPECT_EQ(WEXITSTATUS(status), 3) << command;
  }
}

TEST_F(CommandLineTest, GrepRejectsOnlyDangerousPatterns) {
  for (const std::string& pattern : std::vector<std::string>{
           "(|)(\\1\\1)*", std::string(15000, '('), std::string(30, '(') + std::string(30, ')'),
           "((a{255}){255}){255}", "a" + std::string(30, '+')}) {
    EXPECT_THAT(vxs({"log", "--grep", pattern}).err, HasSubstr("invalid regular expression for"));
  }
  EXPECT_EQ(vxs({"log", "--grep", "([[:alpha:]\\1]{1,20}/)+example"}).exit_code, 0);
}

TEST_F(CommandLineTest, ErrorsNameTheCauseAndARemedy) {
  EXPECT_THAT(vxs({"--repository", dir_.path(), "log"}).err,
              HasSubstr("it is a directory, but not a history"));
  EXPECT_THAT(vxs({"show", "9999"}).err, HasSubstr("the history ends at #11"));
  EXPECT_THAT(vxs({"ls", "--at", "2001-01-01", "/"}).err, HasSubstr("use 1 or a later revision"));
  EXPECT_THAT(vxs({"web", "--listen", "99999"}).err, HasSubstr("address '99999'"));
  EXPECT_THAT(vxs({"redact"}).err, HasSubstr("or --yes to delete history"));
}

TEST_F(CommandLineTest, DiffFromBeforeTheHistoryStartsAtTheOldestCommit) {
  const VxsResult run = vxs({"diff", "2001-01-01", "now"});
  EXPECT_EQ(run.out, vxs({"diff", "1", "now"}).out);
  EXPECT_THAT(run.err, HasSubstr("warning: '2001-01-01' is older than the history"));
}

}  // namespace
}  // namespace vxs::test
