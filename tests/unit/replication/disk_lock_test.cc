// Tests the format of a disk lock, the rule that decides who may hold it, and disk identities.
#include "replication/locks/disk_lock.hh"

#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "protocol/wire.hh"
#include "replication/locks/disk_identity.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::replication {
namespace {

Holder holder_on(const std::string& host, const std::string& uuid = "u1") {
  return {.host = host, .boot_id = "b", .id = host + uuid, .uuid = uuid, .since = 1, .vm = "web 1"};
}

// Returns the host whose holder prevents the claim, or "" if the claim is granted.
std::string blocker(const Holders& holders, const Holder& claim, bool is_receiver) {
  const Holder* const conflict = find_conflict(holders, claim, is_receiver);
  return conflict == nullptr ? "" : conflict->host;
}

TEST(DiskLockRule, LockBelongsToOneHost) {
  EXPECT_EQ(blocker({}, holder_on("a"), false), "");
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("a", "u2"), false), "");
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("b", "u2"), false), "a");
}

TEST(DiskLockRule, SameNameAndUuidDoNotMakeAReceiver) {
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("b"), false), "a");
  // Nor may the sender's host start the VM again once the receiver has joined.
  EXPECT_EQ(blocker({holder_on("a"), holder_on("b")}, holder_on("a"), false), "b");
}

TEST(DiskLockRule, ReceiverSharesOnlyWithItsSender) {
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("b"), true), "");
  EXPECT_EQ(blocker({holder_on("a")}, holder_on("b", "u2"), true), "a");
  EXPECT_EQ(blocker({holder_on("a"), holder_on("a", "u2")}, holder_on("b"), true), "a");
  EXPECT_EQ(blocker({holder_on("a"), holder_on("b")}, holder_on("c"), true), "b");
}

TEST(DiskLockRule, LargestLockFitsInOneRequest) {
  const Holder largest{std::string(64, 'h'), std::string(36, 'b'),
                       std::string(32, 'i'), std::string(36, 'u'),
                       253'402'300'799,      std::string(kMaxVmNameBytes, 'v')};
  Holders holders;
  while (holders.size() < 100 && find_conflict(holders, largest, false) == nullptr) {
    holders.push_back(largest);
  }
  constexpr std::size_t kMaxPathBytes = 256;
  EXPECT_LT(format_holders(holders).size() + kMaxPathBytes, protocol::kMaxPayload);
}

TEST(DiskLockFormat, RoundTripsAndRejectsMalformedValues) {
  const Holders holders{holder_on("a"), holder_on("b")};
  EXPECT_EQ(parse_holders(format_holders(holders)), holders);
  EXPECT_EQ(parse_holders(""), Holders{});
  const std::string line = format_holder(holder_on("a"));
  for (const std::string& value :
       {std::string("garbage"), line + "\ngarbage", line + "\x1b[2J", line.substr(0, 20),
        std::string("host= boot=b id=i uuid=u since=1 vm=v"),
        std::string("host=a boot=b id=i uuid=u since=9223372036854775807 vm=v")}) {
    EXPECT_EQ(parse_holders(value), std::nullopt) << value;
  }
}

// Returns the identity of the device at `device` in a sysfs tree with these files, or "none".
std::string sysfs_identity(const std::map<std::string, std::string>& files,
                           const std::string& device = "") {
  const support::TempDir dir;
  for (const auto& [name, value] : files) {
    const std::filesystem::path path = dir.path() + "/" + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << value << '\n';
  }
  return hardware_identity(dir.path() + "/" + device).value_or("none");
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
  EXPECT_THAT(identify_disk(image, names).error().message, testing::HasSubstr("ln -s"));
  fs::create_directory(names);
  fs::create_symlink("/missing", names + "/dangling");
  fs::create_symlink(image, names + "/web1");
  for (const std::string& path : {image, image + "2", names + "/web1"}) {
    EXPECT_EQ(identify_disk(path, names).value_or(""), "name-web1");
  }
  fs::create_symlink(image, names + "/web.1");
  EXPECT_THAT(identify_disk(image, names).error().message, testing::HasSubstr("several names"));
  fs::remove(names + "/web1");
  EXPECT_THAT(identify_disk(image, names).error().message, testing::HasSubstr("invalid disk name"));
}

}  // namespace
}  // namespace vxs::replication
