// Tests VMs that work, including unusual ones. The diagnosis must not raise a false alarm.
#include <gmock/gmock.h>

#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

namespace vxs::diagnosis {
namespace {

/// Returns the verdict and each device's outcome.
std::string state_of(Scenario& vm) { return vm.result() + ": " + vm.outcomes(); }

Scenario& start_qemu(Scenario& vm) {
  return vm.by("qemu-system-i38[50]").write("/local/domain/0/device-model/5/state", "running");
}

TEST(HealthyVm, DiskAndNetworkConnect) {
  Scenario vm;
  EXPECT_EQ(state_of(vm.run()), "healthy: xvda connected, vif0 connected");
  EXPECT_EQ(vm.diagnose().phase, Phase::kRunning);
}

TEST(HealthyVm, GuestClosesDevicesOnShutdown) {
  Scenario vm;
  vm.create().add_vif().connect_vif().after(100);
  vm.frontend_state("5").backend_state("5").frontend_state("6").backend_state("6").after(1);
  EXPECT_EQ(state_of(vm.shut_down("poweroff").destroy()), "healthy: vif0 connected");
  EXPECT_EQ(vm.diagnose().operations.size(), 2U) << "closing a device is not a reconnection";
}

TEST(HealthyVm, DestroyedWhileBooting) {
  for (const char* const toolstack : {"xl[1]", "libvirtd[1]"}) {
    Scenario vm;
    vm.toolstack = toolstack;
    vm.create().add_vif().ready_vif().after(100);
    if (vm.toolstack == "xl[1]") vm.toolstack = "xl[2]";
    EXPECT_EQ(state_of(vm.destroy()), "healthy: vif0 not_reached") << toolstack;
  }
}

TEST(HealthyVm, BootLoaderUsesConsoleBeforeDomainIsBuilt) {
  Scenario vm;
  vm.write("name", "web1")
      .after(0.1)
      .write("console/tty", "/dev/pts/1")
      .after(5)
      .write("domid", "5");
  vm.add_vbd().ready_vbd().by(kXl).remove("console").write("console/ring-ref", "1");
  EXPECT_EQ(state_of(vm.connect_vbd().after(600)), "healthy: xvda connected");
  EXPECT_EQ(vm.diagnose().phase, Phase::kRunning);
}

// The Windows PV drivers behave like this.
TEST(HealthyVm, DriverClosesBeforeConnecting) {
  Scenario vm;
  vm.create("hvm").add_vif().ready_vif().after(20);
  for (const char* const state : {"5", "6"}) {
    EXPECT_EQ(vm.frontend_state(state).result(), "in_progress vif0 waiting");
    EXPECT_EQ(vm.backend_state(state).result(), "in_progress vif0 waiting");
  }
  vm.frontend_state("1").backend_state("2").frontend_state("4").backend_state("4");
  EXPECT_EQ(state_of(vm), "healthy: vif0 connected");
}

TEST(HealthyVm, UnpluggedDeviceIsNotFailure) {
  Scenario vm;
  vm.create().add_vif().connect_vif().after(50).remove_device("vif/0", "vif/5/0").after(100);
  EXPECT_EQ(state_of(vm), "healthy: vif0 removed");
}

TEST(HealthyVm, RepluggedDeviceIsEvaluatedAgain) {
  Scenario vm;
  vm.create().add_vif().backend_state("2").hotplug("error", "no bridge");
  vm.remove_device("vif/0", "vif/5/0").after(30).add_vif().connect_vif();
  EXPECT_EQ(state_of(vm), "healthy: vif0 connected");
}

TEST(HealthyVm, HvmCdDriveAndKeyboardAreOptional) {
  Scenario vm;
  vm.create("hvm")
      .add_vbd()
      .add_device("vbd", 51728, "qdisk")
      .write("device/vbd/51728/device-type", "cdrom");
  start_qemu(vm.add_device("vkbd", 0, "vkbd")).backend_state("2", "qdisk/5/51728").connect_vbd();
  EXPECT_EQ(state_of(vm), "healthy: xvda connected, xvdb not_needed, vkbd0 not_needed");
}

TEST(HealthyVm, HvmGuestWithoutPvDrivers) {
  Scenario vm;
  start_qemu(vm.create("hvm").add_vbd().ready_vbd()).add_vif().ready_vif();
  EXPECT_EQ(vm.after(10).result(), "in_progress waiting");
  EXPECT_EQ(state_of(vm.after(86'400)), "healthy: xvda not_needed, vif0 not_needed");
  EXPECT_EQ(vm.shut_down("poweroff").destroy().result(), "healthy");
}

TEST(HealthyVm, HvmGuestWithAgentAndEmulatedNetworkCardNeverFails) {
  Scenario vm;
  start_qemu(vm.create("hvm").add_vbd())
      .add_vif()
      .ready_vif()
      .connect_vbd()
      .by_guest()
      .write("data/updated", "1");
  for (int i = 0; i < 600; ++i) ASSERT_NE(vm.after(1).diagnose().verdict(), Verdict::kFailed) << i;
  EXPECT_EQ(state_of(vm), "healthy: xvda connected, vif0 not_needed");
}

TEST(HealthyVm, HvmGuestUsesPvDiskOnlyInFirmware) {
  for (const char* const last_state : {"6", "1"}) {
    Scenario vm;
    start_qemu(vm.create("hvm").add_vbd()).connect_vbd().after(5);
    vm.frontend_state("6", "vbd/51712").backend_state("6", "vbd/5/51712");
    if (last_state[0] == '1') vm.frontend_state("1", "vbd/51712").backend_state("2", "vbd/5/51712");
    EXPECT_EQ(vm.after(90).result(), "in_progress xvda waiting") << last_state;
    EXPECT_EQ(state_of(vm.after(3600)), "healthy: xvda not_needed") << last_state;
  }
}

TEST(HealthyVm, Dom0lessGuestHasNoConsoleAndNoDevices) {
  Scenario vm;
  vm.by("init-dom0less[70]")
      .write("name", "rtos")
      .write("domid", "5")
      .event("introduced")
      .after(600);
  EXPECT_EQ(state_of(vm), "healthy: ");
}

TEST(HealthyVm, ErrorsAndRefusalsAreHarmlessIfDeviceConnects) {
  Scenario vm;
  vm.create().add_vif().refuse({"WRITE", "E2BIG", "/local/domain/5/data/x", "node-size", 2048});
  vm.by_guest().write("error/device/vif/0/error", "2 reading feature-x");
  EXPECT_EQ(state_of(vm.connect_vif()), "healthy: vif0 connected");
  EXPECT_THAT(vm.diagnose().notes,
              testing::UnorderedElementsAre(testing::HasSubstr("2 reading feature-x"),
                                            testing::HasSubstr("node-size")));
}

TEST(HealthyVm, OrphanedNodesReplacedByToolstackAreIgnored) {
  Scenario vm;
  vm.create().add_vif().connect_vif().release().next_instance();
  vm.create().remove("/local/domain/0/backend/vif/5/0").add_vif().connect_vif();
  EXPECT_EQ(state_of(vm), "healthy: vif0 connected");
}

TEST(HealthyVm, GuestCreatedDirectoriesAreNotDevices) {
  Scenario vm;
  vm.create().add_vif().connect_vif().by_guest().write("device/vif/1/state", "1").after(1000);
  EXPECT_EQ(state_of(vm), "healthy: vif0 connected");
}

TEST(HealthyVm, OtherGuestCannotImpersonateBackend) {
  Scenario vm;
  vm.create().add_vif().ready_vif().by("dom9", 9);
  vm.write("/local/domain/9/error/backend/vif/5/0/error", "22 no such device");
  vm.write("/local/domain/9/backend/vif/5/0/hotplug-error", "forged")
      .write("/local/domain/9/backend/vif/5/1/state", "1");
  EXPECT_EQ(state_of(vm), "in_progress waiting: vif0 waiting");
}

TEST(HealthyVm, DriverDomainMayStopAfterItsClient) {
  Scenario vm;
  vm.create().use_driver_domain().add_vif().connect_vif().after(600).shut_down("poweroff");
  EXPECT_EQ(vm.event("shutdown poweroff", 1).destroy().result(), "healthy");
}

TEST(HealthyVm, IntroductionIsNotRequiredWithoutXen) {
  Scenario vm;
  vm.write("name", "web1").add_vif().ready_vif();
  vm.by("guest[99]").write("device/vif/0/state", "4").backend_state("4").after(100);
  EXPECT_EQ(state_of(vm), "healthy: vif0 connected");
}

TEST(HealthyVm, RestrictedQemuDoesNotReportItsState) {
  for (const bool has_vif : {false, true}) {
    Scenario vm;
    vm.create("hvm")
        .add_vbd()
        .ready_vbd()
        .by(kXl)
        .write("/local/domain/0/device-model/5", "")
        .after(1);
    if (has_vif) vm.add_vif().ready_vif();
    for (int i = 0; i < 200; ++i)
      ASSERT_NE(vm.after(1).diagnose().verdict(), Verdict::kFailed) << i;
    EXPECT_EQ(vm.result(), "healthy");
  }
}

TEST(HealthyVm, GrubUsesDiskWithoutConnectingIt) {
  Scenario vm;
  vm.create().add_vbd().ready_vbd().add_vif().ready_vif();
  vm.frontend_state("3", "vbd/51712").backend_state("4", "vbd/5/51712");
  EXPECT_EQ(vm.after(200).result(), "in_progress xvda waiting");
  EXPECT_EQ(vm.after(3600).result(), "unknown xvda guest_silent");
  EXPECT_THAT(vm.text(), testing::HasSubstr("in its boot loader"));
  vm.frontend_state("6", "vbd/51712").backend_state("6", "vbd/5/51712");
  EXPECT_EQ(vm.frontend_state("1", "vbd/51712").after(5).diagnose().verdict(),
            Verdict::kInProgress);
  EXPECT_EQ(vm.connect_vbd().connect_vif().result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, testing::IsEmpty());
}

TEST(HealthyVm, XapiPowersOffVmWhoseQemuWritesNoState) {
  Scenario vm;
  vm.toolstack = "socket-9";
  vm.by(vm.toolstack).write("action-request", "poweroff").create("hvm");
  vm.write("/local/domain/0/device-model/5", "").after(1).remove("action-request");
  EXPECT_EQ(vm.after(57).destroy().result(), "healthy");
}

TEST(HealthyVm, ImmediateTeardownByDaemonProvesNoFailure) {
  Scenario vm;
  vm.toolstack = "libvirtd[300]";
  EXPECT_EQ(vm.create().add_vif().ready_vif().after(0.2).destroy().result(),
            "unknown toolstack_aborted");
}

TEST(HealthyVm, ReadOnlyShutdownNodeIsNoted) {
  using protocol::Access;
  Scenario vm;
  vm.run().set_permissions("control/shutdown", {{0, Access::kNone, 0}, {5, Access::kRead, 7}});
  EXPECT_THAT(vm.diagnose().notes, testing::ElementsAre(testing::HasSubstr("control/shutdown")));
}

TEST(HealthyVm, ApplianceIsDestroyedByTheDaemonThatCreatedIt) {
  Scenario vm;
  vm.toolstack = "xenopsd-xc[5]";
  vm.create("hvm").add_vbd().ready_vbd().add_vif().ready_vif().after(86'400);
  EXPECT_EQ(vm.remove_device("vif/0", "vif/5/0").destroy().result(), "healthy");
}

TEST(HealthyVm, GuestShutsDownOnRequestWithoutClosingDevices) {
  Scenario vm;
  vm.run()
      .by("xl[9]")
      .write("control/shutdown", "poweroff")
      .by_guest()
      .write("control/shutdown", "");
  EXPECT_EQ(vm.shut_down("unknown").destroy().result(), "healthy");
}

TEST(HealthyVm, DriverDomainMayStopJustBeforeItsClient) {
  Scenario vm;
  vm.create().use_driver_domain().add_vif().connect_vif().after(600).backend_state("5").event(
      "shutdown poweroff", 1);
  EXPECT_EQ(vm.after(20).shut_down("poweroff").destroy().result(), "healthy");
}

}  // namespace
}  // namespace vxs::diagnosis
