// Tests that CommandNameReader never returns a stale name.
#include "daemon/process/peer_process.hh"

#include <gtest/gtest.h>
#include <unistd.h>

#include <csignal>

#include "tests/support/child_process.hh"
#include "tests/support/eventually.hh"

namespace vxs::process {
namespace {

/// Starts a shell that stops itself, and executes `tail` when it is continued.
support::ChildProcess start_shell() {
  support::Command command;
  command.argv = {"/bin/sh", "-c", "kill -STOP $$; exec tail -f /dev/null"};
  return support::ChildProcess(command);
}

TEST(CommandNameReader, FollowsExecAndExit) {
  support::ChildProcess child = start_shell();
  const pid_t pid = child.pid();
  CommandNameReader names;
  ASSERT_TRUE(support::eventually([&] { return read_command_name(pid) == "sh"; }));
  EXPECT_EQ(names.read(pid), "sh");
  ASSERT_TRUE(support::eventually([&] {
    child.signal(SIGCONT);
    return read_command_name(pid) == "tail";
  }));
  EXPECT_EQ(names.read(pid), "tail");
  child.kill9();
  EXPECT_EQ(names.read(pid), "");
}

TEST(CommandNameReader, AlternatesBetweenProcesses) {
  const support::ChildProcess child = start_shell();
  CommandNameReader names;
  ASSERT_TRUE(support::eventually([&] { return names.read(child.pid()) == "sh"; }));
  EXPECT_EQ(names.read(::getpid()), read_command_name(::getpid()));
  EXPECT_EQ(names.read(child.pid()), "sh");
}

}  // namespace
}  // namespace vxs::process
