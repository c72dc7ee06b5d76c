// Tests of vxs run by an unprivileged user on a healthy host.
#include <gmock/gmock.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "tests/support/contents.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test {
namespace {

using testing::HasSubstr;
using testing::Not;
using Arguments = std::vector<std::string>;

constexpr const char* kRunAsRoot = "Permission denied\nhint: run as root";

class Unprivileged : public testing::Test {
 protected:
  void SetUp() override {
    support::require_other_users();
    // The build directory may be inaccessible to other users.
    std::filesystem::copy_file(vxs_binary(), scratch_.path() + "/vxs");
    set_mode(scratch_.path() + "/vxs", 0755);
    set_mode(scratch_.path(), 0777);
    set_mode(host_.dir(), 0755);
    ASSERT_TRUE(support::eventually(
        [&] { return std::filesystem::exists(host_.history_dir() + "/HEAD"); }));
  }
  static void set_mode(const std::string& path, mode_t mode) {
    ASSERT_EQ(::chmod(path.c_str(), mode), 0) << path;
  }
  /// Runs vxs as uid 65534. The result's `out` contains both stdout and stderr.
  [[nodiscard]] VxsResult vxs(const Arguments& arguments) const {
    support::Command command;
    command.argv = {"/usr/bin/setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                    scratch_.path() + "/vxs"};
    command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
    command.env = {{"XENSTORED_RUNDIR", host_.dir()}, {"XENSTORED_PATH", ""}};
    command.output = scratch_.path() + "/output";
    std::filesystem::remove(command.output);
    const auto status = support::ChildProcess(command).wait(support::kDefaultTimeout);
    return {.exit_code = status && WIFEXITED(*status) ? WEXITSTATUS(*status) : -1,
            .out = support::contents(command.output),
            .err = {}};
  }
  void expect_denied(const Arguments& arguments) const {
    SCOPED_TRACE(testing::PrintToString(arguments));
    const VxsResult run = vxs(arguments);
    EXPECT_EQ(run.exit_code, 3) << run.out;
    EXPECT_THAT(run.out, HasSubstr(kRunAsRoot));
    EXPECT_THAT(run.out,
                Not(testing::ContainsRegex("systemctl|start vxenstored|no daemon|vxenstored_up")));
  }
  void expect_all_commands_denied() const {
    const std::string file = scratch_.path() + "/file";
    const std::vector<Arguments> commands{{"status"},
                                          {"status", "--all"},
                                          {"status", "--json"},
                                          {"metrics"},
                                          {"metrics", "--listen", "127.0.0.1:9817"},
                                          {"why", "web1"},
                                          {"vms"},
                                          {"log"},
                                          {"show", "1"},
                                          {"ls", "/"},
                                          {"diff", "1", "2"},
                                          {"top"},
                                          {"restore", "/tool", "--at", "1"},
                                          {"wait", "/"},
                                          {"watches", "/"},
                                          {"blame", "/"},
                                          {"log", "--failed"},
                                          {"path", "/"},
                                          {"quota"},
                                          {"fsck"},
                                          {"export", file},
                                          {"import", file},
                                          {"status", "--history"},
                                          {"pin", "add", "name"},
                                          {"pin", "rm", "name"},
                                          {"pin", "list"},
                                          {"redact", "--yes", "/secret"},
                                          {"report", "-o", file},
                                          {"web"}};
    for (const Arguments& command : commands) expect_denied(command);
    EXPECT_FALSE(std::filesystem::exists(file));
  }

  support::TempDir scratch_;
  support::VxenstoredProcess host_;
};

TEST_F(Unprivileged, EachCommandReportsThePermissionError) { expect_all_commands_denied(); }

TEST_F(Unprivileged, EachCommandReportsAnInaccessibleRunDirectory) {
  set_mode(host_.dir(), 0700);
  expect_all_commands_denied();
}

TEST_F(Unprivileged, UnreadableConfigurationIsPermissionError) {
  const std::string config = scratch_.path() + "/config.toml";
  std::ofstream(config) << "\n";
  set_mode(config, 0600);
  expect_denied({"--config", config, "status"});
}

TEST_F(Unprivileged, SocketAccessAloneGivesIncompleteStatus) {
  set_mode(host_.socket_path(), 0666);
  expect_denied({"status"});
  EXPECT_THAT(vxs({"status"}).out, Not(HasSubstr("No problems found.")));
  const VxsResult metrics = vxs({"metrics"});
  EXPECT_THAT(metrics.out, HasSubstr("\nvxenstored_up 1\n"));
  EXPECT_THAT(metrics.out, HasSubstr(kRunAsRoot));
  EXPECT_THAT(metrics.out, Not(HasSubstr("vxenstored_history_bytes")));
}

TEST_F(Unprivileged, FsckDoesNotMistakeInaccessibleFilesForDamageOrAbsence) {
  ASSERT_EQ(host_.terminate(), 0);
  set_mode(host_.journal_dir(), 0755);
  expect_denied({"fsck"});  // The journal files are unreadable.
  for (const auto& file : std::filesystem::directory_iterator(host_.journal_dir())) {
    set_mode(file.path(), 0644);
  }
  expect_denied({"fsck"});  // The history is unreadable.
}

}  // namespace
}  // namespace vxs::test
