// Tests `--xen auto` on a host where the Xen kernel modules are not loaded.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <string>

#include "tests/support/small_mount.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs {
namespace {

using testing::HasSubstr;
using testing::ThrowsMessage;

class HostWithoutModules : public testing::Test {
 protected:
  void write(const std::string& name, const std::string& text) const {
    std::filesystem::create_directories("/sys/hypervisor");
    std::ofstream("/sys/hypervisor/" + name) << text;
  }
  static void start(const std::string& xen) {
    const support::VxenstoredProcess daemon({.args = {"--xen", xen}, .parent_dir = "/dev/shm"});
  }

  const test::SmallMount sys_{"/sys", 1U << 20};
};

// Serving only sockets would leave guests without Xenstore, with a log message as the only warning.
TEST_F(HostWithoutModules, Bug_XenHostRefusesToStartAndListsMissingModules) {
  write("type", "xen\n");
  write("uuid", "00000000-0000-0000-0000-000000000000\n");
  EXPECT_THAT([] { start("auto"); }, ThrowsMessage<std::runtime_error>(HasSubstr("xen-evtchn")));
  EXPECT_NO_THROW(start("off"));
}

TEST_F(HostWithoutModules, XenGuestServesSockets) {
  write("type", "xen\n");
  write("uuid", "6a1f2c9e-9a4b-4a55-8b52-0b8b5d9d3c11\n");
  EXPECT_NO_THROW(start("auto"));
}

TEST_F(HostWithoutModules, OtherHypervisorServesSockets) {
  write("type", "kvm\n");
  EXPECT_NO_THROW(start("auto"));
}

}  // namespace
}  // namespace vxs
