// Tests VM starts that succeed, including unusual ones. The diagnosis must not report a failure.
#include <gtest/gtest.h>

#include "tests/store/diagnosis/story.hh"

namespace vxs::diagnosis {
namespace {

/// Returns each device's outcome, such as "vif0 connected, xvda not needed", followed by the cause
/// of failure if there is one.
std::string outcome(Story& story) {
  const Diagnosis diagnosis = story.diagnose();
  std::string text;
  for (const Device& device : diagnosis.devices) {
    constexpr const char* kWords[]{" connected", " removed", " not needed", " failed"};
    text += (text.empty() ? "" : ", ") + device.name() +
            kWords[static_cast<std::size_t>(device.outcome)];
  }
  if (diagnosis.cause) text += "; " + diagnosis.cause->device + ": " + diagnosis.cause->text;
  return text;
}

TEST(HealthyStart, DiskAndNetworkConnect) {
  Story story;
  story.create().add_vbd().connect_vbd().add_vif().connect_vif();
  EXPECT_EQ(outcome(story), "xvda connected, vif0 connected");
}

TEST(HealthyStart, GuestClosesDevicesOnShutdown) {
  Story story;
  story.create().add_vif().connect_vif().after(100);
  story.front("5").back("5").front("6").back("6").after(1);
  story.shut_down(Shutdown::kOrderly, "poweroff").destroy();
  EXPECT_EQ(outcome(story), "vif0 connected");
}

TEST(HealthyStart, LaterCrashIsNotStartFailure) {
  Story story;
  story.create().add_vif().connect_vif().after(36).shut_down(Shutdown::kCrash, "crash");
  story.after(1).destroy();
  EXPECT_EQ(outcome(story), "vif0 connected");
}

// The Windows PV drivers behave like this.
TEST(HealthyStart, DriverClosesBeforeConnecting) {
  Story story;
  story.create().add_vif().back("2").hotplug("connected").after(20);
  story.front("5").back("5").front("6").back("6").front("1").back("2").front("4").back("4");
  EXPECT_EQ(outcome(story), "vif0 connected");
}

TEST(HealthyStart, UnpluggedDeviceIsNotFailure) {
  Story story;
  story.create().add_vif().connect_vif().after(50).take_away("vif/0", "vif/5/0").after(100);
  EXPECT_EQ(outcome(story), "vif0 removed");
}

TEST(HealthyStart, RepluggedDeviceIsEvaluatedAgain) {
  Story story;
  story.create().add_vif().back("2").hotplug("error", "no bridge");
  story.take_away("vif/0", "vif/5/0").after(30).add_vif().connect_vif();
  EXPECT_EQ(outcome(story), "vif0 connected");
}

TEST(HealthyStart, HvmCdromAndKeyboardAreOptional) {
  Story story;
  story.create().write("/libxl/5/type", "hvm").add_vbd().connect_vbd();
  story.add_device("vbd", 51728, "qdisk")
      .write("/local/domain/5/device/vbd/51728/device-type", "cdrom");
  story.back("2", "qdisk/5/51728").add_device("vkbd", 0, "vkbd").back("2", "vkbd/5/0");
  story.after(400);
  EXPECT_EQ(outcome(story), "xvda connected, xvdb not needed, vkbd0 not needed");
}

TEST(HealthyStart, PrimaryConsoleHasNoHandshake) {
  Story story;
  story.create().write("/local/domain/0/backend/console/5/0/frontend", "/local/domain/5/console");
  story.write("/local/domain/0/backend/console/5/0/state", "1").add_vif().connect_vif();
  EXPECT_EQ(outcome(story), "vif0 connected");
}

TEST(HealthyStart, ErrorIsIgnoredIfDeviceConnects) {
  Story story;
  story.create().add_vif().back("2").by("dom5", 5);
  story.write("/local/domain/5/error/device/vif/0/error", "2 reading feature-x");
  story.hotplug("connected").front("4").back("4");
  EXPECT_EQ(outcome(story), "vif0 connected");
}

TEST(HealthyStart, OrphanedNodesReplacedByToolstackAreIgnored) {
  Story story;
  story.create().add_vif().connect_vif().released().next_life();
  story.by(kXl).remove("/local/domain/5").remove("/local/domain/0/backend/vif/5/0");
  story.create().add_vif().connect_vif();
  EXPECT_EQ(outcome(story), "vif0 connected");
}

TEST(HealthyStart, GuestCreatedDirectoriesAreNotDevices) {
  Story story;
  story.create().add_vif().connect_vif().by("dom5", 5);
  story.write("/local/domain/5/device/nonsense/1/state", "1").after(1000);
  EXPECT_EQ(outcome(story), "vif0 connected");
}

TEST(HealthyStart, OtherGuestCannotImpersonateBackend) {
  Story story(3);
  const std::string front = "/local/domain/3/device/vkbd/0";
  const std::string back = "/local/domain/0/backend/vkbd/3/0";
  story.write(front + "/backend", back).write(front + "/state", "1");
  story.write(back + "/frontend", front).write(back + "/state", "1");
  story.introduce();
  const std::string forged = "backend/vkbd/3/0";
  story.by("dom5", 5).write("/local/domain/5/error/" + forged + "/error", "22 no such device");
  EXPECT_EQ(story.after(1000).diagnose().devices.at(0).steps.size(), 1U);
  story.by("dom5", 5).write("/local/domain/5/" + forged + "/frontend", front);
  EXPECT_EQ(story.after(1000).diagnose().devices.at(0).steps.size(), 1U)
      << "another guest must not be accepted as the backend";
  EXPECT_EQ(outcome(story), "vkbd0 not needed");
}

// Squashed commits truncate long values.
TEST(HealthyStart, FrontendPathMayBeTruncated) {
  Story story;
  const std::string front = "/local/domain/5/device/vbd/51712";
  const std::string back = "/local/domain/0/backend/qdisk/5/51712";
  story.create()
      .add_device("vbd", 51712, "qdisk")
      .write(back + "/frontend", front.substr(0, 30) + "…");
  story.after(1).write(back + "/state", "2").front("4", "vbd/51712");
  story.by("qemu[9]").write(back + "/state", "4").after(1000);
  EXPECT_EQ(outcome(story), "xvda connected");
}

TEST(HealthyStart, IntroductionIsNotRequiredWithoutXen) {
  Story story;
  story.life.has_records = false;
  story.write("/local/domain/5/name", "web1").add_vif().back("2").hotplug("connected");
  story.by("guest[99]").write("/local/domain/5/device/vif/0/state", "4").back("4").after(100);
  EXPECT_EQ(outcome(story), "vif0 connected");
}

TEST(HealthyStart, VmWithoutDevices) {
  Story story;
  story.create().after(1000);
  EXPECT_EQ(outcome(story), "");
}

}  // namespace
}  // namespace vxs::diagnosis
