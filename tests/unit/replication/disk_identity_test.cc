// Tests disk identities against directories that imitate the /sys and /proc of two hosts.
#include "replication/locks/disk_identity.hh"

#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

using replication::identify_disk;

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
  EXPECT_EQ(a.identity({"/dev/vg0/swap", "fd:10"}), "lvm-local-a");
  EXPECT_EQ(b.identity({"/dev/vg0/swap", "fd:10"}), "lvm-local-b");
  a.put("/sys/dev/block/8:16/device/wwid", "naa.6001");
  b.put("/sys/dev/block/8:32/device/wwid", "naa.6001");
  EXPECT_EQ(a.identity({"/dev/sdb", "8:10"}), "wwid-36001");
  EXPECT_EQ(b.identity({"/dev/sdc", "8:20"}), "wwid-36001");
  a.put("/sys/dev/block/8:16/sdb2/partition", "2");
  a.link("/sys/dev/block/8:18", "8:16/sdb2");
  EXPECT_EQ(a.identity({"/dev/sdb2", "8:12"}), "wwid-36001-part2");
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
  EXPECT_EQ(a.identity({"aio:/cluster/1.img"}), "file:wwid-36001/1.img");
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

// Returns the identity of the device at `device` in a sysfs tree with these files, or "none" if it
// only has a location.
std::string sysfs_identity(const std::map<std::string, std::string>& files,
                           const std::string& device = "") {
  HostFiles host;
  for (const auto& [name, value] : files) host.put("/sys/disk/" + name, value);
  host.link("/sys/dev/block/8:0", "../../disk/" + device);
  const std::string identity = host.identity({"/dev/sda", "8:0"});
  return identity.find(':') == std::string::npos ? identity : "none";
}

TEST(DiskIdentity, MultipathDeviceAndItsPathsAreOneDisk) {
  EXPECT_EQ(sysfs_identity({{"device/wwid", "naa.6001405abc"}}), "wwid-36001405abc");
  EXPECT_EQ(sysfs_identity({{"dm/uuid", "mpath-36001405abc"}}), "wwid-36001405abc");
  EXPECT_EQ(sysfs_identity({{"device/wwid", "eui.0025"}}), "wwid-20025");
  EXPECT_EQ(sysfs_identity({{"dm/uuid", "mpath-20025"}}), "wwid-20025");
  EXPECT_EQ(sysfs_identity({{"wwid", "eui.0025"}}), "wwid-eui-0025");
  EXPECT_EQ(sysfs_identity({{"dm/uuid", "mpath-eui.0025"}}), "wwid-eui-0025");
  EXPECT_EQ(sysfs_identity({{"device/wwid", "naa.60"}, {"sda2/partition", "2"}}, "sda2"),
            "wwid-360-part2");
  EXPECT_EQ(sysfs_identity({{"dm/uuid", "part2-mpath-360"}}), "wwid-360-part2");
}

TEST(DiskIdentity, UsesOnlyGloballyUniqueIdentifiers) {
  EXPECT_EQ(sysfs_identity({{"dm/uuid", "LVM-Vg0Lv1"}}), "lvm-Vg0Lv1");
  EXPECT_EQ(sysfs_identity({{"device/wwid", "t10.ATA     QEMU HARDDISK   QM00001"}}), "none");
  EXPECT_EQ(sysfs_identity({{"dm/uuid", "CRYPT-LUKS2-0123-local"}}), "none");
  EXPECT_EQ(sysfs_identity({{"dm/uuid", "LVM-../x"}}), "none");
  EXPECT_EQ(sysfs_identity({{"sda1/partition", "1"}}, "sda1"), "none");
}

TEST(DiskIdentity, NameAppliesToEveryPathOfTheDisk) {
  namespace fs = std::filesystem;
  const support::TempDir dir;
  const std::string image = dir.path() + "/image", names = dir.path() + "/disks";
  std::ofstream(image) << "data";
  fs::create_hard_link(image, image + "2");
  EXPECT_THAT(identify_disk(image, names).error().text(), testing::HasSubstr("ln -s"));
  fs::create_directory(names);
  fs::create_symlink("/missing", names + "/dangling");
  fs::create_symlink(image, names + "/web1");
  for (const std::string& path : {image, image + "2", names + "/web1"}) {
    EXPECT_EQ(identify_disk(path, names).value_or(""), "name-web1");
  }
  fs::create_symlink(image, names + "/web.1");
  EXPECT_THAT(identify_disk(image, names).error().text(), testing::HasSubstr("several names"));
  fs::remove(names + "/web1");
  EXPECT_THAT(identify_disk(image, names).error().text(), testing::HasSubstr("invalid disk name"));
}

TEST(DiskIdentity, VmListUsesTheNamesOfTheLocks) {
  HostFiles host("3 1 0:40 / /mnt rw - nfs4 nas:/export rw\n");
  host.link("/etc/vxenstored/disks/web1", "/mnt/web1.img");
  host.link("/etc/vxenstored/disks/db1", "/dev/drbd0");
  host.link("/images", "mnt");
  EXPECT_EQ(host.identity({"qcow2:/images/web1.img"}), "name-web1");
  EXPECT_EQ(host.identity({"/etc/vxenstored/disks/web1", "7:0"}), "name-web1");
  EXPECT_EQ(host.identity({"/dev/drbd0", "93:0"}), "name-db1");
  EXPECT_EQ(host.identity({.params = "/mnt/hard-link", .pool_disk = "name-web1"}), "name-web1");
}

TEST(DiskIdentity, LocalDisksWithOnlyASerialNumberDiffer) {
  HostFiles a, b;
  a.put("/sys/dev/block/8:0/device/wwid", "t10.ATA 1");
  b.put("/sys/dev/block/8:0/device/wwid", "t10.ATA 2");
  EXPECT_NE(a.identity({"/dev/sda", "8:0"}), b.identity({"/dev/sda", "8:0"}));
}

}  // namespace
}  // namespace vxs::test
