// Tests of terminal output: colours, the pager and escaping.

#include <gmock/gmock.h>

#include <csignal>

#include "tests/integration/tools/vxs/fixture.hh"

namespace vxs::test {
namespace {

using testing::HasSubstr;
using testing::Not;

class TerminalTest : public SampleTest {
 protected:
  VxsResult on_terminal(std::vector<std::string> arguments,
                        std::map<std::string, std::string> variables = {}) {
    arguments.insert(arguments.begin(), {"--state-dir", dir_.path()});
    variables.merge(environment());
    return run_vxs_on_terminal(arguments, variables);
  }
};

TEST_F(TerminalTest, UsesColoursOnTerminal) {
  const VxsResult run = on_terminal({"log"});
  EXPECT_EQ(run.exit_code, 0);
  EXPECT_THAT(run.out, HasSubstr("\x1b[33m#11\x1b[0m"));
}

constexpr const char* kPrefixingPager = "sed 's/^/paged: /'";

TEST_F(TerminalTest, LongOutputGoesThroughThePager) {
  const VxsResult run = on_terminal({"log"}, {{"PAGER", kPrefixingPager}});
  EXPECT_EQ(run.exit_code, 0);
  EXPECT_THAT(run.out, testing::StartsWith("paged: "));
  EXPECT_THAT(run.out, HasSubstr("\x1b[33m")) << "the pager must not disable colours";
  const VxsResult preferred =
      on_terminal({"log"}, {{"PAGER", kPrefixingPager}, {"VXS_PAGER", "echo LESS=$LESS"}});
  EXPECT_EQ(preferred.out, "LESS=FRXK\r\n");
}

TEST_F(TerminalTest, PagerExpectsUtf8InAnyLocale) {
  std::map<std::string, std::string> variables{{"VXS_PAGER", "echo $LESSCHARSET $(locale charmap)"},
                                               {"LC_ALL", "C"}};
  EXPECT_EQ(on_terminal({"log"}, variables).out, "utf-8 UTF-8\r\n");
  variables["LC_ALL"] = "xx_XX.UTF-8";
  EXPECT_EQ(on_terminal({"log"}, variables).out, "utf-8 UTF-8\r\n");
  variables["LESSCHARSET"] = "latin1";
  EXPECT_EQ(on_terminal({"log"}, variables).out, "latin1 UTF-8\r\n");
}

TEST_F(TerminalTest, PagerIsSkippedWhenDisabledOrUnsuitable) {
  std::map<std::string, std::string> variables{{"PAGER", kPrefixingPager}};
  const std::string plain = on_terminal({"log"}).out;
  EXPECT_EQ(on_terminal({"--no-pager", "log"}, variables).out, plain);
  EXPECT_EQ(on_terminal({"log"}, {{"PAGER", kPrefixingPager}, {"VXS_PAGER", ""}}).out, plain);
  EXPECT_THAT(on_terminal({"path", "/"}, variables).out, Not(HasSubstr("paged")));
  // The invalid revision makes --follow exit. The error would be prefixed if a pager were in use.
  EXPECT_THAT(on_terminal({"log", "--follow", "--since", "soon"}, variables).out,
              testing::StartsWith("vxs: "));
  variables.merge(environment());
  EXPECT_EQ(run_vxs({"--state-dir", dir_.path(), "log"}, variables).out, vxs({"log"}).out);
}

TEST_F(TerminalTest, MissingPagerFallsBackToTheTerminal) {
  const std::string plain = on_terminal({"log"}).out;
  EXPECT_EQ(on_terminal({"log"}, {{"PAGER", "no-such-pager"}}).out, plain);
  EXPECT_THAT(on_terminal({"log"}, {{"PAGER", "no-such-pager -R"}}).out, testing::EndsWith(plain));
}

TEST_F(TerminalTest, PagerDoesNotChangeTheExitStatus) {
  EXPECT_EQ(on_terminal({"log"}, {{"PAGER", "false"}}).exit_code, 0) << "pager exits early";
  const VxsResult failed = on_terminal({"blame", "/missing"}, {{"PAGER", kPrefixingPager}});
  EXPECT_EQ(failed.exit_code, 1);
  EXPECT_THAT(failed.out, testing::StartsWith("paged: vxs: "));
}

TEST_F(TerminalTest, WaitsForThePagerEvenWhenInterrupted) {
  const std::string pager = "cat >/dev/null; kill -INT $PPID; sleep 0.2; echo pager exits";
  const VxsResult run = on_terminal({"log"}, {{"PAGER", pager}});
  EXPECT_EQ(run.exit_code, 128 + SIGINT);
  EXPECT_EQ(run.out, "pager exits\r\n");
}

TEST_F(TerminalTest, NoColorAndColorNeverDisableColours) {
  EXPECT_THAT(on_terminal({"log"}, {{"NO_COLOR", "1"}}).out, Not(HasSubstr("\x1b")));
  EXPECT_THAT(on_terminal({"log", "--color", "never"}).out, Not(HasSubstr("\x1b")));
  EXPECT_THAT(on_terminal({"log", "--color=always"}, {{"NO_COLOR", "1"}}).out,
              HasSubstr("\x1b[33m"));
}

TEST_F(TerminalTest, PipeGetsColoursOnlyWhenForced) {
  EXPECT_THAT(vxs({"log"}).out, Not(HasSubstr("\x1b")));
  EXPECT_THAT(vxs({"--color", "always", "log"}).out, HasSubstr("\x1b[33m"));
}

TEST_F(TerminalTest, GuestEscapeSequencesNeverReachTerminal) {
  for (const auto& arguments : std::vector<std::vector<std::string>>{{"log", "-p"},
                                                                     {"show", "5"},
                                                                     {"diff", "4", "5"},
                                                                     {"ls", "--at", "5", "/"},
                                                                     {"blame", "/local"}}) {
    const VxsResult run = on_terminal(arguments, {{"NO_COLOR", "1"}});
    EXPECT_EQ(run.exit_code, 0) << arguments[0];
    EXPECT_THAT(run.out, Not(HasSubstr("\x1b"))) << arguments[0];
  }
}

}  // namespace
}  // namespace vxs::test
