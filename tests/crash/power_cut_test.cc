// Simulates power cuts by running the daemon on a loop-mounted ext4 image and inspecting a snapshot
// of that image. Unlike tests with a fake Env, this covers the order in which the kernel writes
// back unsynced data.
#include <gtest/gtest.h>
#include <signal.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include "store/history/format/newest_seq.hh"
#include "store/history/writer/history_options.hh"
#include "store/history/writer/history_writer.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/ext4_disk.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;
using support::Ext4Disk;
using support::VxenstoredProcess;
using support::WireClient;
using support::zstrings;

std::string read_image_file(const std::string& file) {
  std::string bytes(fs::file_size(file), '\0');
  std::ifstream(file, std::ios::binary)
      .read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  return bytes;
}

class PowerCut : public testing::Test {
 protected:
  void SetUp() override {
    Ext4Disk::require_support();
    Ext4Disk::create_image(image_, 64);
  }

  // Takes a point-in-time snapshot of the image by rereading it until two reads are identical.
  void snapshot_disk(VxenstoredProcess& daemon) {
    ASSERT_EQ(::kill(daemon.daemon_pid(), SIGSTOP), 0);
    std::string before;
    std::string current = read_image_file(image_);
    do {
      before = std::move(current);
      current = read_image_file(image_);
    } while (before != current);
    ASSERT_EQ(::kill(daemon.daemon_pid(), SIGCONT), 0);
    std::ofstream(snapshot_, std::ios::binary | std::ios::trunc) << current;
  }

  support::TempDir dir_{support::scratch_parent()};
  std::string image_ = dir_.path() + "/disk";
  std::string snapshot_ = dir_.path() + "/copy";
};

// Regression test: the history was not synced, so a power
// cut left an invalid repository, in which HEAD and the packs of the last 30 s were empty files.
TEST_F(PowerCut, Bug_HistoryStaysValidAndKeepsPublishedCommits) {
  const Ext4Disk disk(image_, dir_.path() + "/mounted");
  VxenstoredProcess daemon({.parent_dir = dir_.path() + "/mounted"});
  WireClient client(daemon.socket_path());
  for (int cut = 0; cut < 4; ++cut) {
    SCOPED_TRACE(cut);
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(700);
    std::uint64_t seq = 0;
    ASSERT_TRUE(support::eventually([&] {
      EXPECT_EQ(client.call(support::kWrite, zstrings({"/a"}) + "v").error(), "");
      seq = status_number(client, "history-seq");
      return seq != 0 && std::chrono::steady_clock::now() >= deadline;
    }));
    snapshot_disk(daemon);
    const Ext4Disk snapshot_mount(snapshot_, dir_.path() + "/snapshot");
    const std::string repository = dir_.path() + "/snapshot/" +
                                   fs::path(daemon.dir()).filename().string() +
                                   "/state/history.git";
    EXPECT_EQ(fsck(repository), "");
    const auto env = make_posix_env();
    const auto newest = store::newest_history_seq(*env, repository);
    ASSERT_TRUE(newest) << newest.error().message;
    EXPECT_GE(*newest, seq);
    EXPECT_TRUE(store::open_history_writer(
        *env, {.repository = repository, .host = "host", .boot_id = "boot", .version = "0"}));
  }
}

// A host without Xen restores its tree from the history, with every write up to the last
// publication. No commit disappears from `main`.
TEST_F(PowerCut, PublishedWritesSurviveReboot) {
  const Ext4Disk disk(image_, dir_.path() + "/mounted");
  const std::string boot_id_file = dir_.path() + "/boot";
  std::ofstream(boot_id_file) << "boot-1\n";
  const std::string library = support::helper_path("libother_boot.so");
  VxenstoredProcess daemon({.env = {{"LD_PRELOAD", library}, {"FAKE_BOOT_ID_FILE", boot_id_file}},
                            .parent_dir = dir_.path() + "/mounted"});
  for (int cut = 0; cut < 3; ++cut) {
    SCOPED_TRACE(cut);
    WireClient client(daemon.socket_path());
    const auto write_for = [&](const std::string& root, std::chrono::milliseconds duration) {
      const auto deadline = std::chrono::steady_clock::now() + duration;
      // A fast machine would fill the disk, which pauses the history.
      for (int i = 0; i == 0 || (i < 1000 && std::chrono::steady_clock::now() < deadline); ++i) {
        const std::string path = root + "/" + std::to_string(cut) + "/" + std::to_string(i % 50);
        ASSERT_EQ(client.call(support::kWrite, zstrings({path}) + std::to_string(i)).error(), "");
      }
    };
    write_for("/published", std::chrono::milliseconds(300));
    // A ref becomes visible shortly before its directory is synced. The daemon only advances
    // history-seq after the sync.
    const auto seq = status_number(client, "seq");
    ASSERT_TRUE(support::eventually([&] { return status_number(client, "history-seq") >= seq; }))
        << daemon.output();
    const std::string head = main_head(daemon.history_dir());
    write_for("/recent", std::chrono::milliseconds(300));
    snapshot_disk(daemon);
    const StoreDump before = dump_store(client, "/published");

    std::ofstream(boot_id_file) << "boot-2\n";
    const Ext4Disk snapshot_mount(snapshot_, dir_.path() + "/snapshot");
    const std::string snapshot_dir =
        dir_.path() + "/snapshot/" + fs::path(daemon.dir()).filename().string();
    VxenstoredProcess next({.args = {"--state-dir", snapshot_dir + "/state"},
                            .env = {{"LD_PRELOAD", library}, {"FAKE_BOOT_ID_FILE", boot_id_file}}});
    WireClient new_client(next.socket_path());
    ASSERT_EQ(status_value(new_client, "boot-id"), "boot-2")
        << "libother_boot.so was not preloaded";
    EXPECT_EQ(difference(before, dump_store(new_client, "/published"), false), "");
    EXPECT_EQ(next.terminate(), 0);
    EXPECT_EQ(fsck(snapshot_dir + "/state/history.git"), "");
    EXPECT_TRUE(history_commits(snapshot_dir + "/state/history.git").contains(head));
    std::ofstream(boot_id_file) << "boot-1\n";
  }
}

}  // namespace
}  // namespace vxs::test
