// Tests that CommandNameReader never returns a stale name, and that ScriptNames cannot hang.
#include "daemon/process/peer_process.hh"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>

#include "tests/support/child_process.hh"
#include "tests/support/eventually.hh"
#include "tests/support/temp_dir.hh"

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

TEST(ScriptNames, SurvivesProcessWhoseArgumentsBlock) {
  const support::TempDir directory;
  const std::filesystem::path proc = directory.path();
  for (const char* pid : {"1", "2"}) std::filesystem::create_directory(proc / pid);
  ASSERT_EQ(::mkfifo((proc / "1/cmdline").c_str(), 0600), 0);
  std::ofstream(proc / "2/cmdline") << "sh" << '\0' << "/etc/backup" << '\0' << "secret";
  ScriptNames names(proc.string());
  EXPECT_EQ(names.resolve(1, "sh"), "sh");
  EXPECT_EQ(names.resolve(2, "sh"), "sh") << "must not start a second thread";
  const Descriptor writer(::open((proc / "1/cmdline").c_str(), O_RDWR | O_CLOEXEC));
  EXPECT_TRUE(support::eventually([&] { return names.resolve(2, "sh") == "backup"; }));
}

TEST(ScriptNames, ReusesANameOnlyWithinTheCallersMaximumAge) {
  const support::TempDir directory;
  const std::filesystem::path proc = directory.path();
  std::filesystem::create_directory(proc / "1");
  std::ofstream(proc / "1/cmdline") << "sh" << '\0' << "/etc/backup";
  ScriptNames names(proc.string());
  ASSERT_TRUE(support::eventually([&] { return names.resolve(1, "sh") == "backup"; }));
  std::ofstream(proc / "1/cmdline") << "sh" << '\0' << "/etc/restore";
  EXPECT_EQ(names.resolve(1, "sh", std::chrono::hours(1)), "backup");
  EXPECT_TRUE(support::eventually([&] { return names.resolve(1, "sh") == "restore"; }));
}

TEST(CallingProcess, IsTheParentAndIsUnknownAfterAnExit) {
  support::ChildProcess child = start_shell();
  const pid_t pid = child.pid();
  ScriptNames names;
  const CallingProcess caller = find_calling_process(pid, names);
  EXPECT_EQ(caller.command, ::getpid() == 1 ? "" : read_command_name(::getpid()));
  child.kill9();
  EXPECT_EQ(find_calling_process(pid, names).command, "");
}

}  // namespace
}  // namespace vxs::process
