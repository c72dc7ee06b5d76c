// The daemon must serve Xenstore even if the state directory cannot be created or written.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/mount.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>

#include "tests/support/prerequisites.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs {
namespace {

using support::WireClient;
using support::zstrings;
using testing::AllOf;
using testing::HasSubstr;

class NoStateDirectory : public testing::Test {
 protected:
  void expect_serves(const std::string& state, const std::vector<std::string>& extra_args = {}) {
    support::VxenstoredOptions options{.args = {"--state-dir", state}, .parent_dir = "/dev/shm"};
    options.args.insert(options.args.end(), extra_args.begin(), extra_args.end());
    support::VxenstoredProcess daemon(std::move(options));
    WireClient client(daemon.socket_path());
    EXPECT_EQ(client.call(support::kWrite, zstrings({"/a"}) + "1").error(), "");
    // The journal is not in the state directory, so the data survives a restart.
    daemon.restart();
    WireClient new_client(daemon.socket_path());
    EXPECT_EQ(new_client.call(support::kRead, zstrings({"/a"})).payload, "1");
    EXPECT_EQ(daemon.terminate(), 0);  // also flushes the asynchronous log
    if (extra_args.empty()) {
      EXPECT_THAT(daemon.output(),
                  AllOf(HasSubstr(state),
                        testing::ContainsRegex("history is disabled|cannot write history")));
    }
  }

  support::TempDir dir_{"/dev/shm"};
};

TEST_F(NoStateDirectory, Bug_ServesOnReadOnlyDisk) {
  const test::ReadOnlyBindMount read_only_mount(dir_.path());
  expect_serves(dir_.path() + "/state");
  expect_serves(dir_.path() + "/state", {"--history", "off"});
}

TEST_F(NoStateDirectory, Bug_ServesIfDirectoryIsNotWritable) {
  std::filesystem::create_directory(dir_.path() + "/state");
  const test::ReadOnlyBindMount read_only_mount(dir_.path());
  expect_serves(dir_.path() + "/state");
}

TEST_F(NoStateDirectory, Bug_ServesOnFullDisk) {
  support::require_mount_namespace();
  // Enough inodes for the directory, but not for a file inside it.
  ASSERT_EQ(::mount("vxs-test", dir_.path().c_str(), "tmpfs", 0, "nr_inodes=2"), 0);
  expect_serves(dir_.path() + "/state");
  ASSERT_EQ(::umount2(dir_.path().c_str(), MNT_DETACH), 0);
}

TEST_F(NoStateDirectory, Bug_ServesIfTraceFileCannotBeCreated) {
  const test::ReadOnlyBindMount read_only_mount(dir_.path());
  expect_serves(dir_.path() + "/state", {"--trace-file", dir_.path() + "/trace"});
}

TEST_F(NoStateDirectory, Bug_ServesIfPathIsRegularFile) {
  std::ofstream(dir_.path() + "/state") << "a file";
  expect_serves(dir_.path() + "/state");
}

}  // namespace
}  // namespace vxs
