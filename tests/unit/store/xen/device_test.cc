#include "store/xen/device.hh"

#include <gtest/gtest.h>

namespace vxs::xen {
namespace {

std::string disk_name(std::uint32_t number) { return device_name("vbd", std::to_string(number)); }

TEST(DeviceName, JoinsTypeAndId) {
  EXPECT_EQ(device_name("vif", "0"), "vif0");
  EXPECT_EQ(device_name("vif", "51712"), "vif51712");
  EXPECT_EQ(device_name("9pfs", "1"), "9pfs1");
  EXPECT_EQ(device_name("other3", "7"), "other3/7");
  EXPECT_EQ(device_name("vbd3", "7"), "vbd7");
  EXPECT_EQ(device_name("vif", "x"), "vif/x");
}

TEST(DeviceName, DecodesAllDiskTypes) {
  for (const char* type : {"vbd", "qdisk", "vbd3", "tap"}) {
    EXPECT_EQ(device_name(type, "51712"), "xvda") << type;
  }
}

TEST(DeviceName, FollowsXenVbdInterface) {
  EXPECT_EQ(disk_name(202 << 8 | 1 << 4 | 2), "xvdb2");
  EXPECT_EQ(disk_name(202 << 8 | 15 << 4 | 15), "xvdp15");
  EXPECT_EQ(disk_name(1 << 28 | 16), "xvda16");
  EXPECT_EQ(disk_name(1 << 28 | 25 << 8), "xvdz");
  EXPECT_EQ(disk_name(1 << 28 | 26 << 8), "xvdaa");
  EXPECT_EQ(disk_name(1 << 28 | 536 << 8 | 37), "xvdtq37");
  EXPECT_EQ(disk_name(8 << 8 | 1 << 4 | 3), "sdb3");
  EXPECT_EQ(disk_name(768), "hda");
  EXPECT_EQ(disk_name(832), "hdb");
  EXPECT_EQ(disk_name(5632 + 2), "hdc2");
  EXPECT_EQ(disk_name(5696 + 63), "hdd63");
}

TEST(DeviceName, KeepsReservedAndMalformedDiskNumbers) {
  EXPECT_EQ(disk_name(1), "vbd1");
  EXPECT_EQ(disk_name(3 << 8 | 128), "vbd896");
  EXPECT_EQ(disk_name(2 << 28), "vbd536870912");
  EXPECT_EQ(device_name("vbd", "051712"), "vbd051712");
  EXPECT_EQ(device_name("vbd", "99999999999"), "vbd99999999999");
}

TEST(MatchDevice, AcceptsNetworkInterfaceNames) {
  for (const char* input : {"vif0", "vif 0", "vif/0", "vif8.0", "eth0", "vif", "0"}) {
    EXPECT_EQ(match_device(input, 8, "vif", "0"), DeviceMatch::kExact) << input;
  }
  for (const char* input : {"vif1", "vif9.0", "vif8.1", "eth1", "vbd", "xvda", "d0", ""}) {
    EXPECT_EQ(match_device(input, 8, "vif", "0"), DeviceMatch::kNone) << input;
  }
  EXPECT_EQ(match_device("eth0", 8, "vkbd", "0"), DeviceMatch::kNone);
}

TEST(MatchDevice, AcceptsDiskNames) {
  for (const char* input : {"xvda", "d0", "d0p0", "vbd 51712", "vbd", "51712"}) {
    EXPECT_EQ(match_device(input, 8, "vbd", "51712"), DeviceMatch::kExact) << input;
  }
  for (const char* input : {"xvdb", "xvda1", "d1", "d0p1", "hdb", "xvd"}) {
    EXPECT_EQ(match_device(input, 8, "vbd", "51712"), DeviceMatch::kNone) << input;
  }
  EXPECT_EQ(match_device("d1p2", 8, "vbd", "51730"), DeviceMatch::kExact);
  EXPECT_EQ(match_device("hda", 8, "vbd", "768"), DeviceMatch::kExact);
  EXPECT_EQ(match_device("sda", 8, "vbd", "2048"), DeviceMatch::kExact);
}

TEST(MatchDevice, RanksAnotherDiskPrefixLower) {
  EXPECT_EQ(match_device("xvda", 8, "vbd", "768"), DeviceMatch::kSameDiskNumber);
  EXPECT_EQ(match_device("d0", 8, "vbd", "768"), DeviceMatch::kSameDiskNumber);
  EXPECT_EQ(match_device("sda", 8, "vbd", "51712"), DeviceMatch::kSameDiskNumber);
}

}  // namespace
}  // namespace vxs::xen
