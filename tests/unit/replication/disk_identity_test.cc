// Tests disk_identity() against directories that imitate the /sys and /proc of two hosts.
#include "replication/vms/disk_identity.hh"

#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>

#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

class HostFiles {
 public:
  explicit HostFiles(const std::string& mounts = "") {
    put("/proc/self/mountinfo",
        "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 0:5 / /dev rw - tmpfs tmpfs rw\n" + mounts);
  }
  void put(const std::string& path, const std::string& text) {
    std::ofstream(create_parent(path)) << text << '\n';
  }
  void link(const std::string& path, const std::string& target) {
    std::filesystem::create_symlink(target, create_parent(path));
  }
  std::string identity(const replication::DiskNodes& disk) const {
    return replication::disk_identity(disk, root_.path()).value_or("none");
  }

 private:
  std::filesystem::path create_parent(const std::string& path) {
    std::filesystem::path file = root_.path() + path;
    std::filesystem::create_directories(file.parent_path());
    return file;
  }
  support::TempDir root_;
};

TEST(DiskIdentity, BlockDevicesAreIdentifiedByUuidOrWwidAndNotByPath) {
  HostFiles a, b;
  a.put("/sys/dev/block/253:16/dm/uuid", "LVM-local-a");
  b.put("/sys/dev/block/253:16/dm/uuid", "LVM-local-b");
  EXPECT_EQ(a.identity({"/dev/vg0/swap", "fd:10"}), "dm:LVM-local-a");
  EXPECT_EQ(b.identity({"/dev/vg0/swap", "fd:10"}), "dm:LVM-local-b");
  a.put("/sys/dev/block/8:16/device/wwid", "naa.6001");
  b.put("/sys/dev/block/8:32/device/wwid", "naa.6001");
  EXPECT_EQ(a.identity({"/dev/sdb", "8:10"}), "wwid:naa.6001");
  EXPECT_EQ(b.identity({"/dev/sdc", "8:20"}), "wwid:naa.6001");
  a.put("/sys/dev/block/8:16/sdb2/partition", "2");
  a.link("/sys/dev/block/8:18", "8:16/sdb2");
  EXPECT_EQ(a.identity({"/dev/sdb2", "8:12"}), "wwid:naa.6001-part2");
  EXPECT_EQ(a.identity({"/dev/drbd0", "93:0"}), "path:/dev/drbd0");
  // A driver domain's device numbers and files are not ours.
  EXPECT_EQ(a.identity({"/srv/x", "fd:10", true}), "path:/srv/x");
}

TEST(DiskIdentity, FilesAreIdentifiedByTheirFileSystem) {
  HostFiles a(
      "3 1 0:40 / /mnt/my\\040vms rw shared:1 - nfs4 nas:/export rw\n"
      "4 1 253:3 / /cluster rw - ocfs2 /dev/dm-3 rw\n");
  HostFiles b("3 1 0:41 /web /vms rw - nfs nas:/export/ rw\n");
  EXPECT_EQ(a.identity({"qcow2:/mnt/my vms/web/1.img"}), "file:nas:/export/web/1.img");
  EXPECT_EQ(b.identity({"/vms//1.img", "7:0"}), "file:nas:/export/web/1.img");
  EXPECT_EQ(b.identity({"aio:/vms2/1.img"}), "none");
  b.link("/var/images", "../vms");
  EXPECT_EQ(b.identity({"/var/images/1.img", "7:0"}), "file:nas:/export/web/1.img");
  b.link("/loop", "/loop");
  EXPECT_EQ(b.identity({"/loop/1.img"}), "none");
  a.put("/sys/dev/block/253:3/dm/uuid", "mpath-36001");
  EXPECT_EQ(a.identity({"aio:/cluster/1.img"}), "dm:mpath-36001/1.img");
  EXPECT_EQ(a.identity({"aio:"}), "none");
}

TEST(DiskIdentity, OtherTargetsAndLongPathsAreHashed) {
  const HostFiles a, b;
  const std::string identity = a.identity({"aio:rbd:pool/web:key=secret"});
  EXPECT_THAT(identity, testing::MatchesRegex("hash:[0-9a-f]{16}"));
  EXPECT_EQ(b.identity({"aio:rbd:pool/web:key=secret"}), identity);
  EXPECT_NE(b.identity({"aio:rbd:pool/db:key=secret"}), identity);
  EXPECT_THAT(a.identity({"/dev/" + std::string(300, 'x')}), testing::StartsWith("hash:"));
}

}  // namespace
}  // namespace vxs::test
