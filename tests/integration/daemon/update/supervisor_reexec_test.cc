// A package upgrade also replaces the supervisor binary. After a live update, the running
// supervisor must re-execute the new one.
//
// IDs such as H7 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

#include "tests/integration/daemon/update/update_fixture.hh"
#include "tests/support/processes.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;

/// Runs vxenstored in daemon mode, where the supervisor and the daemon use the same binary.
class SupervisorReexec : public testing::Test {
 protected:
  SupervisorReexec() {
    install();
    support::Command command;
    command.argv = {program_, "--pid-file", dir_.path() + "/pid", "--xen", "off"};
    command.env["XENSTORED_RUNDIR"] = dir_.path();
    command.unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"};
    support::ChildProcess launcher(command);
    EXPECT_EQ(launcher.wait(kDefaultTimeout), 0);
  }
  ~SupervisorReexec() override {
    const pid_t supervisor_pid = pid();
    ::kill(supervisor_pid, SIGTERM);
    EXPECT_TRUE(eventually([&] { return support::has_exited(supervisor_pid); }));
  }

  /// Replaces the binary by renaming a new file over it, as a package manager does.
  void install() const {
    fs::copy_file(std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored",
                  program_ + ".new");
    fs::rename(program_ + ".new", program_);
    fs::copy_file(std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored-history",
                  program_ + "-history", fs::copy_options::skip_existing);
  }
  [[nodiscard]] pid_t pid() const {
    pid_t supervisor = 0;
    std::ifstream(dir_.path() + "/pid") >> supervisor;
    return supervisor;
  }
  [[nodiscard]] bool runs_installed_binary(pid_t process) const {
    std::error_code ignored;
    return fs::read_symlink("/proc/" + std::to_string(process) + "/exe", ignored) == program_;
  }
  [[nodiscard]] WireClient client() const { return WireClient(dir_.path() + "/socket"); }
  static std::string write(WireClient& client, const std::string& value) {
    return client.call(support::kWrite, zstrings({"/a"}) + value).error();
  }

  support::TempDir dir_{support::scratch_parent()};
  const std::string program_ = dir_.path() + "/vxenstored";
};

TEST_F(SupervisorReexec, H7_SupervisorSwitchesToInstalledBinary) {
  const pid_t before = pid();
  WireClient old_client = client();
  ASSERT_EQ(old_client.call(support::kWatch, zstrings({"/a", "t"})).error(), "");
  ASSERT_EQ(old_client.drain().size(), 1U);
  install();
  ASSERT_FALSE(runs_installed_binary(before));
  UpdateCommand update(dir_.path(), {program_});
  ASSERT_EQ(update.wait(), 0) << update.output();
  EXPECT_TRUE(eventually([&] { return runs_installed_binary(before); }));
  WireClient new_client = client();
  EXPECT_EQ(write(new_client, "1"), "");
  EXPECT_EQ(old_client.drain().size(), 1U);
  EXPECT_EQ(pid(), before);

  // The new supervisor holds all the descriptors of the old one, so clients survive a daemon crash.
  const pid_t daemon = support::daemon_of(before);
  ASSERT_GT(daemon, 0);
  ASSERT_EQ(::kill(daemon, SIGKILL), 0);
  EXPECT_EQ(write(new_client, "2"), "");
  EXPECT_EQ(old_client.drain().size(), 1U);
}

// Regression test: the new supervisor ran the binary on its command line instead of the updated
// one.
TEST_F(SupervisorReexec, Bug_NewSupervisorRestartsUpdatedBinary) {
  const std::string next = dir_.path() + "/next";
  fs::copy_file(program_, next);
  install();
  UpdateCommand update(dir_.path(), {next});
  ASSERT_EQ(update.wait(), 0) << update.output();
  ASSERT_TRUE(eventually([&] { return runs_installed_binary(pid()); }));
  WireClient writer = client();
  ASSERT_EQ(write(writer, "1"), "");
  const auto daemon = [supervisor = pid()] { return support::daemon_of(supervisor); };
  const pid_t first = daemon();
  ASSERT_GT(first, 0);
  ASSERT_EQ(::kill(first, SIGKILL), 0);
  EXPECT_EQ(write(writer, "2"), "");
  EXPECT_EQ(fs::read_symlink("/proc/" + std::to_string(daemon()) + "/exe"), next);
}

}  // namespace
}  // namespace vxs::test
