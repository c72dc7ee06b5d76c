// Tests VM starts that succeed, including unusual ones. The diagnosis must not report a failure.
#include <gtest/gtest.h>

#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

namespace vxs::diagnosis {
namespace {

/// Returns each device's outcome, such as "vif0 connected, xvda not needed", followed by the cause
/// of failure if there is one.
std::string outcome(Scenario& scenario) {
  const Diagnosis diagnosis = scenario.diagnose();
  std::string text;
  for (const Device& device : diagnosis.devices) {
    constexpr const char* kOutcomeNames[]{" connected", " removed", " not needed", " failed"};
    text += (text.empty() ? "" : ", ") + device.name() +
            kOutcomeNames[static_cast<std::size_t>(device.outcome)];
  }
  if (diagnosis.cause) text += "; " + diagnosis.cause->device + ": " + diagnosis.cause->text;
  return text;
}

TEST(HealthyStart, DiskAndNetworkConnect) {
  Scenario scenario;
  scenario.create().add_vbd().connect_vbd().add_vif().connect_vif();
  EXPECT_EQ(outcome(scenario), "xvda connected, vif0 connected");
}

TEST(HealthyStart, GuestClosesDevicesOnShutdown) {
  Scenario scenario;
  scenario.create().add_vif().connect_vif().after(100);
  scenario.frontend_state("5").backend_state("5").frontend_state("6").backend_state("6").after(1);
  scenario.shut_down(Shutdown::kClean, "poweroff").destroy();
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

TEST(HealthyStart, LaterCrashIsNotStartFailure) {
  Scenario scenario;
  scenario.create().add_vif().connect_vif().after(36).shut_down(Shutdown::kCrash, "crash");
  scenario.after(1).destroy();
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

// The Windows PV drivers behave like this.
TEST(HealthyStart, DriverClosesBeforeConnecting) {
  Scenario scenario;
  scenario.create().add_vif().backend_state("2").hotplug("connected").after(20);
  scenario.frontend_state("5")
      .backend_state("5")
      .frontend_state("6")
      .backend_state("6")
      .frontend_state("1")
      .backend_state("2")
      .frontend_state("4")
      .backend_state("4");
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

TEST(HealthyStart, UnpluggedDeviceIsNotFailure) {
  Scenario scenario;
  scenario.create().add_vif().connect_vif().after(50).remove_device("vif/0", "vif/5/0").after(100);
  EXPECT_EQ(outcome(scenario), "vif0 removed");
}

TEST(HealthyStart, RepluggedDeviceIsEvaluatedAgain) {
  Scenario scenario;
  scenario.create().add_vif().backend_state("2").hotplug("error", "no bridge");
  scenario.remove_device("vif/0", "vif/5/0").after(30).add_vif().connect_vif();
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

TEST(HealthyStart, HvmCdromAndKeyboardAreOptional) {
  Scenario scenario;
  scenario.create().write("/libxl/5/type", "hvm").add_vbd().connect_vbd();
  scenario.add_device("vbd", 51728, "qdisk")
      .write("/local/domain/5/device/vbd/51728/device-type", "cdrom");
  scenario.backend_state("2", "qdisk/5/51728")
      .add_device("vkbd", 0, "vkbd")
      .backend_state("2", "vkbd/5/0");
  scenario.after(400);
  EXPECT_EQ(outcome(scenario), "xvda connected, xvdb not needed, vkbd0 not needed");
}

TEST(HealthyStart, PrimaryConsoleHasNoHandshake) {
  Scenario scenario;
  scenario.create().write("/local/domain/0/backend/console/5/0/frontend",
                          "/local/domain/5/console");
  scenario.write("/local/domain/0/backend/console/5/0/state", "1").add_vif().connect_vif();
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

TEST(HealthyStart, ErrorIsIgnoredIfDeviceConnects) {
  Scenario scenario;
  scenario.create().add_vif().backend_state("2").by("dom5", 5);
  scenario.write("/local/domain/5/error/device/vif/0/error", "2 reading feature-x");
  scenario.hotplug("connected").frontend_state("4").backend_state("4");
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

TEST(HealthyStart, OrphanedNodesReplacedByToolstackAreIgnored) {
  Scenario scenario;
  scenario.create().add_vif().connect_vif().release().next_instance();
  scenario.by(kXl).remove("/local/domain/5").remove("/local/domain/0/backend/vif/5/0");
  scenario.create().add_vif().connect_vif();
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

TEST(HealthyStart, GuestCreatedDirectoriesAreNotDevices) {
  Scenario scenario;
  scenario.create().add_vif().connect_vif().by("dom5", 5);
  scenario.write("/local/domain/5/device/nonsense/1/state", "1").after(1000);
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

TEST(HealthyStart, OtherGuestCannotImpersonateBackend) {
  Scenario scenario(3);
  const std::string front = "/local/domain/3/device/vkbd/0";
  const std::string back = "/local/domain/0/backend/vkbd/3/0";
  scenario.write(front + "/backend", back).write(front + "/state", "1");
  scenario.write(back + "/frontend", front).write(back + "/state", "1");
  scenario.introduce();
  const std::string forged = "backend/vkbd/3/0";
  scenario.by("dom5", 5).write("/local/domain/5/error/" + forged + "/error", "22 no such device");
  EXPECT_EQ(scenario.after(1000).diagnose().devices.at(0).steps.size(), 1U);
  scenario.by("dom5", 5).write("/local/domain/5/" + forged + "/frontend", front);
  EXPECT_EQ(scenario.after(1000).diagnose().devices.at(0).steps.size(), 1U)
      << "another guest must not be accepted as the backend";
  EXPECT_EQ(outcome(scenario), "vkbd0 not needed");
}

// Squashed commits truncate long values.
TEST(HealthyStart, FrontendPathMayBeTruncated) {
  Scenario scenario;
  const std::string front = "/local/domain/5/device/vbd/51712";
  const std::string back = "/local/domain/0/backend/qdisk/5/51712";
  scenario.create()
      .add_device("vbd", 51712, "qdisk")
      .write(back + "/frontend", front.substr(0, 30) + "…");
  scenario.after(1).write(back + "/state", "2").frontend_state("4", "vbd/51712");
  scenario.by("qemu[9]").write(back + "/state", "4").after(1000);
  EXPECT_EQ(outcome(scenario), "xvda connected");
}

TEST(HealthyStart, IntroductionIsNotRequiredWithoutXen) {
  Scenario scenario;
  scenario.instance.has_domain_events = false;
  scenario.write("/local/domain/5/name", "web1").add_vif().backend_state("2").hotplug("connected");
  scenario.by("guest[99]")
      .write("/local/domain/5/device/vif/0/state", "4")
      .backend_state("4")
      .after(100);
  EXPECT_EQ(outcome(scenario), "vif0 connected");
}

TEST(HealthyStart, VmWithoutDevices) {
  Scenario scenario;
  scenario.create().after(1000);
  EXPECT_EQ(outcome(scenario), "");
}

}  // namespace
}  // namespace vxs::diagnosis
