// Tests the diagnosis of devices that fail. It must name the root cause and not a consequence.
#include <gmock/gmock.h>

#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

namespace vxs::diagnosis {
namespace {

using testing::AllOf;
using testing::Contains;
using testing::HasSubstr;
using testing::Not;

constexpr const char* kVifBackendError = "/local/domain/0/error/backend/vif/5/0/error";

TEST(FailedDevice, HotplugErrorSurvivesTeardownAndSecondRunOfScript) {
  Scenario vm;
  vm.create().add_vbd().ready_vbd().add_vif().backend_state("2");
  vm.hotplug("error", "Could not find bridge device xenbr1").after(0.3);
  vm.remove_device("vbd/51712", "vbd/5/51712").request_detach("vif/5/0").after(7);
  vm.hotplug("error", "vif-bridge failed; error detected.").destroy();
  EXPECT_EQ(vm.result(), "failed vif0 hotplug_error");
  EXPECT_THAT(vm.text(),
              HasSubstr("vif-bridge failed on vif0: Could not find bridge device xenbr1"));
  EXPECT_EQ(vm.outcomes(), "xvda not_reached, vif0 failed");
}

TEST(FailedDevice, ScriptNeverReportsWhileGuestRuns) {
  Scenario vm;
  vm.create().add_vif().backend_state("2").after(3).frontend_state("4").after(100);
  EXPECT_EQ(vm.result(), "failed vif0 hotplug_silent");
}

TEST(FailedDevice, SilentScriptIsNotBlamedAndHasItsLogsNamed) {
  Scenario vm;
  vm.create().add_vif().backend_state("2").after(0.1).destroy();
  EXPECT_EQ(vm.result(), "failed vif0 hotplug_silent");
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("vif-bridge never reported on vif0, and xl[7963] gave up"),
                               HasSubstr("xl's output"), HasSubstr("xen-hotplug.log")));

  Scenario client;
  client.create().use_driver_domain().add_vif().backend_state("2").frontend_state("4").after(100);
  EXPECT_THAT(
      client.text(),
      AllOf(HasSubstr("in netvm (dom1) never reported"),
            HasSubstr("xldevd.log, /var/log/xen/xen-hotplug.log and the system log in netvm")));
}

TEST(FailedDevice, ToolstackIsNamedIfItReportsForTheScript) {
  Scenario vm;
  vm.create().add_vif().backend_state("2").by(kXl);
  vm.write("/local/domain/0/backend/vif/5/0/hotplug-error", "cannot execute");
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("xl[7963] reported that hotplug script vif-bridge failed"),
                               HasSubstr("xl's output")));
}

TEST(FailedDevice, AdviceShowsHowToSeeReadsOnlyIfTheyMayBeTheCause) {
  Scenario stalled;
  stalled.create().add_vif().ready_vif().frontend_state("6").after(600);
  EXPECT_THAT(stalled.text(), HasSubstr("'xenstore-control logfile /var/log/xen/store.pcapng'"));
  stalled.history.has_shutdown_events = false;
  EXPECT_THAT(stalled.text(), AllOf(HasSubstr("access-log-read-ops"), Not(HasSubstr("pcapng"))));

  Scenario explained;
  explained.create().add_vif().backend_state("2").hotplug("error", "no bridge");
  EXPECT_THAT(explained.text(), Not(HasSubstr("reads")));
  EXPECT_THAT(Scenario().run().shut_down("crash").text(), Not(HasSubstr("reads")));
}

TEST(FailedDevice, RunningScriptIsOnlyWait) {
  Scenario vm;
  const Diagnosis diagnosis = vm.create().add_vif().backend_state("2").after(3).diagnose();
  EXPECT_EQ(vm.result(), "in_progress vif0 waiting");
  EXPECT_EQ(diagnosis.cause(), nullptr);
  EXPECT_EQ(diagnosis.phase, Phase::kHotplugScript);
  ASSERT_TRUE(diagnosis.wait);
  EXPECT_EQ(diagnosis.wait->component, Component::kHotplugScript);
  EXPECT_EQ(diagnosis.vm.until_us - diagnosis.wait->since.time_us, 3'000'000);
}

TEST(FailedDevice, HotplugErrorIsReportedEvenIfBackendConnects) {
  Scenario vm;
  vm.create().add_vif().backend_state("2").frontend_state("4").backend_state("4");
  EXPECT_EQ(vm.hotplug("error", "no bridge").after(50).result(), "failed vif0 hotplug_error");
}

// The block script behaves like this if the image file is missing.
TEST(FailedDevice, BlockScriptSucceedsWithoutDisk) {
  Scenario vm;
  vm.create().add_vbd().backend_state("2", "vbd/5/51712").by("block[811]").after(0.1);
  vm.write("/local/domain/0/backend/vbd/5/51712/hotplug-status", "connected");
  vm.add_vif().ready_vif().after(3).frontend_state("3", "vbd/51712").after(400);
  EXPECT_EQ(vm.result(), "failed xvda image_missing");
  EXPECT_THAT(vm.text(), HasSubstr("/srv/web1.img"));
}

TEST(FailedDevice, BackendReportsError) {
  Scenario vm;
  vm.create().add_vif().ready_vif().after(1).frontend_state("4").by("dom0 kernel");
  vm.write(kVifBackendError, "12 mapping shared-frames 8/9 port tx 4");
  vm.backend_state("5").frontend_state("5").backend_state("6").frontend_state("6").after(1000);
  EXPECT_EQ(vm.result(), "failed vif0 backend_error");
  EXPECT_THAT(vm.text(), HasSubstr("12 mapping shared-frames 8/9 port tx 4 (ENOMEM)"));
}

TEST(FailedDevice, FatalBackendErrorStandsUntilANewHandshake) {
  Scenario vm;
  vm.create().add_vif().ready_vif().after(1).frontend_state("4").by("dom0 kernel");
  vm.write(kVifBackendError, "2 reading event-channel").backend_state("5").backend_state("4");
  EXPECT_EQ(vm.after(300).result(), "failed vif0 backend_error");
  vm.frontend_state("6").backend_state("5").backend_state("6").after(300);
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("failed to connect"), HasSubstr("event-channel")));
  vm.frontend_state("1").backend_state("2").frontend_state("4").backend_state("4");
  EXPECT_EQ(vm.result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, Contains(HasSubstr("vif0 failed earlier")));
}

TEST(FailedDevice, ErrorThatDoesNotCloseTheDeviceIsANote) {
  Scenario vm;
  vm.run().after(60).by("dom0 kernel").write(kVifBackendError, "22 reading rate");
  EXPECT_EQ(vm.result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, Contains(HasSubstr("22 reading rate")));
}

TEST(FailedDevice, BackendErrorOfUnknownAgeIsANote) {
  Scenario vm;
  vm.run().gap(60).write(kVifBackendError, "2 reading event-channel");
  EXPECT_EQ(vm.result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, Contains(HasSubstr("unknown age: 2 reading event-channel")));
}

TEST(FailedDevice, FrontendDriverNeverResponds) {
  Scenario vm;
  vm.create().add_vbd().add_vif().ready_vif().connect_vbd().after(30);
  EXPECT_EQ(vm.result(), "in_progress vif0 waiting");
  EXPECT_EQ(vm.after(150).result(), "unknown vif0 frontend_timeout")
      << "it may be waiting at a prompt";
  EXPECT_EQ(vm.after(150).result(), "failed vif0 frontend_timeout");
}

TEST(FailedDevice, GuestAgentShowsThatBootIsComplete) {
  Scenario vm;
  vm.create().add_vbd().add_vif().ready_vif().connect_vbd().after(2).by_guest().write(
      "data/updated", "1");
  EXPECT_EQ(vm.after(20).result(), "failed vif0 frontend_timeout");
}

TEST(FailedDevice, FrontendStuckInClosedState) {
  Scenario vm;
  vm.create().add_vif().ready_vif().after(1).frontend_state("6").backend_state("6").after(400);
  EXPECT_EQ(vm.result(), "failed vif0 frontend_stuck");
}

TEST(FailedDevice, BackendDoesNotFollowWindowsCloseCycle) {
  Scenario vm;
  vm.create("hvm").add_vbd().connect_vbd().use_driver_domain().add_vif().ready_vif().after(20);
  EXPECT_EQ(vm.frontend_state("5").after(400).result(), "failed vif0 backend_timeout");
  EXPECT_THAT(vm.text(), HasSubstr("backend driver in netvm (dom1) did not follow the frontend"));
}

TEST(FailedDevice, FrontendDirectoryHasWrongOwner) {
  Scenario vm;
  vm.create().add_vif().ready_vif().by("xenstore-chmod[99]").after(0.1);
  vm.set_permissions("device/vif/0", {{0, protocol::Access::kNone, 0}}).after(400);
  EXPECT_EQ(vm.result(), "failed vif0 permission_denied");
  EXPECT_THAT(vm.text(), HasSubstr("xenstore-chmod[99]"));
}

TEST(FailedDevice, GuestCannotReadBackend) {
  Scenario vm;
  vm.create().add_vif().set_permissions("/local/domain/0/backend/vif/5/0/state",
                                        {{0, protocol::Access::kNone, 0}});
  EXPECT_EQ(vm.ready_vif().after(400).result(), "failed vif0 permission_denied");
}

TEST(FailedDevice, QuotaOutranksTheErrorThatItCauses) {
  Scenario vm;
  vm.create().add_vif().ready_vif().after(3);
  vm.refuse({"WRITE", "ENOSPC", "/local/domain/5/device/vif/0/queue-0/tx-ring-ref", "nodes", 1000});
  vm.by_guest().write("error/device/vif/0/error", "28 writing tx-ring-ref").frontend_state("5");
  EXPECT_EQ(vm.result(), "failed vif0 quota_exceeded");
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("'nodes' quota of 1000"), HasSubstr("vxs ls dom5: --at")));
}

TEST(FailedDevice, DroppedWatchEventExplainsSilenceAndCrash) {
  Scenario vm;
  vm.create().add_vbd().ready_vbd().after(3).refuse({"WATCH_EVENT", "ENOMEM", "", "memory", 9});
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("is starting"), HasSubstr("'memory' quota")));
  EXPECT_EQ(vm.after(5).shut_down("crash").result(), "failed xvda quota_exceeded");
}

TEST(FailedDevice, RefusalForAnotherClientDoesNotChangeTheVerdict) {
  Scenario vm;
  vm.run().use_driver_domain().add_vif(1);
  vm.refuse({"WRITE", "ENOSPC", "/local/domain/1/backend/vif/9/1/a", "nodes", 1000}, 1);
  EXPECT_EQ(vm.result(), "in_progress vif1 waiting");
  EXPECT_THAT(vm.after(60).text(), HasSubstr("Probably as a result"));
}

TEST(FailedDevice, QuotaDoesNotExplainAnUnrelatedError) {
  Scenario vm;
  vm.create().add_vif().ready_vif().after(3);
  vm.refuse({"WRITE", "ENOSPC", "/local/domain/5/data/a", "nodes", 1000});
  vm.by_guest().write("error/device/vif/0/error", "12 allocating ring").frontend_state("5");
  EXPECT_EQ(vm.result(), "failed vif0 frontend_error");
}

TEST(FailedDevice, OrphanedBackendFromPreviousInstance) {
  Scenario vm;
  vm.create().add_vif().connect_vif().release().next_instance();
  EXPECT_EQ(vm.create().add_vif().after(10).destroy().result(), "failed vif0 orphaned_nodes");
}

TEST(FailedDevice, ToolstackExitsBeforeWritingBackend) {
  Scenario vm;
  vm.create()
      .write("device/vif/0/backend", "/local/domain/0/backend/vif/5/0")
      .write("device/vif/0/state", "1");
  EXPECT_EQ(vm.after(60).result(), "failed vif0 toolstack_exited");
}

TEST(FailedDevice, ToolstackExitsBeforeRunningHotplugScript) {
  Scenario vm;
  EXPECT_EQ(vm.create().add_vif().backend_state("2").after(600).result(),
            "failed vif0 toolstack_exited");
}

TEST(FailedDevice, EachDeviceHasOneFindingAndErrorsOutrankSilences) {
  Scenario vm;
  vm.create()
      .add_vbd()
      .add_vif()
      .backend_state("2")
      .after(20)
      .hotplug("error", "no bridge")
      .after(400);
  const Diagnosis diagnosis = vm.diagnose();
  ASSERT_EQ(diagnosis.findings.size(), 2U);
  EXPECT_EQ(diagnosis.findings[0].cause, Cause::kHotplugError);
  EXPECT_EQ(diagnosis.findings[1].cause, Cause::kBackendMissing);
}

TEST(LostDevice, GuestClosesDeviceAndDoesNotReopenIt) {
  Scenario vm;
  vm.run().frontend_state("6").backend_state("6").after(5);
  EXPECT_EQ(vm.result(), "in_progress vif0 waiting");
  EXPECT_EQ(vm.diagnose().devices.at(1).phase, Phase::kReconnect);
  EXPECT_EQ(vm.after(500).result(), "failed vif0 disconnected");
}

TEST(LostDevice, DeclinedCdDriveDoesNotHideLaterFailure) {
  Scenario vm;
  vm.create("hvm")
      .add_device("vbd", 5632, "qdisk")
      .write("device/vbd/5632/device-type", "cdrom")
      .add_vif();
  vm.by_guest().write("error/device/vbd/5632/error", "19 xenbus_dev_probe on device/vbd/5632");
  EXPECT_EQ(vm.connect_vif().after(3600).result(), "healthy");
  vm.by("dom0 kernel").write(kVifBackendError, "12 mapping shared-frames");
  EXPECT_EQ(vm.backend_state("5").frontend_state("6").backend_state("6").result(),
            "failed vif0 backend_error");
  EXPECT_EQ(vm.outcomes(), "hdc not_needed, vif0 failed");
}

TEST(LostDevice, CancelledSuspendDoesNotHideLaterFailure) {
  Scenario vm;
  vm.run()
      .by("xl[9]")
      .write("control/shutdown", "suspend")
      .by_guest()
      .write("control/shutdown", "");
  vm.shut_down("suspend").event("resumed").after(86'400);
  EXPECT_EQ(vm.result(), "healthy");
  vm.by("dom0 kernel").write(kVifBackendError, "22 reading queue-0/tx-ring-ref");
  EXPECT_EQ(vm.backend_state("5").frontend_state("6").backend_state("6").result(),
            "failed vif0 backend_error");
}

TEST(LostDevice, PciReconfigurationWaitsForEachSideInTurn) {
  Scenario vm;
  vm.create()
      .add_device("pci", 0, "pci")
      .backend_state("3", "pci/5/0")
      .frontend_state("4", "pci/0");
  vm.backend_state("4", "pci/5/0").after(100).backend_state("7", "pci/5/0");
  const auto waiting_for = [&] { return vm.diagnose().devices.at(0).wait.value().component; };
  EXPECT_EQ(vm.diagnose().devices.at(0).phase, Phase::kReconfigure);
  EXPECT_EQ(waiting_for(), Component::kFrontend);
  vm.frontend_state("7", "pci/0");
  EXPECT_EQ(waiting_for(), Component::kBackend);
  EXPECT_EQ(vm.backend_state("8", "pci/5/0")
                .frontend_state("4", "pci/0")
                .backend_state("4", "pci/5/0")
                .result(),
            "healthy");
}

TEST(DriverDomain, MissingScriptReportPointsToDevd) {
  Scenario vm;
  vm.create().use_driver_domain().add_vbd().backend_state("2", "vbd/5/51712").after(2);
  EXPECT_EQ(vm.frontend_state("3", "vbd/51712").after(280).result(), "failed xvda hotplug_silent");
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("in netvm (dom1)"), HasSubstr("xl devd")));
}

TEST(HotUnplug, GuestRefuses) {
  Scenario vm;
  vm.run().toolstack = "xenopsd-xc[5]";
  vm.request_detach("vbd/5/51712")
      .by_guest()
      .write("error/device/vbd/51712/error", "16 Device in use; refusing to close");
  EXPECT_EQ(vm.frontend_state("5", "vbd/51712").after(120).result(), "failed xvda unplug_refused");
  EXPECT_THAT(vm.text(), HasSubstr("Device in use"));
}

TEST(HotUnplug, GuestReleasesDeviceAfterToolstackHasGivenUp) {
  Scenario vm;
  vm.run().toolstack = "xl[8000]";
  EXPECT_EQ(vm.request_detach("vbd/5/51712").after(3).result(), "in_progress xvda waiting");
  EXPECT_EQ(vm.after(20).result(), "failed xvda unplug_timeout");
  vm.frontend_state("6", "vbd/51712").backend_state("6", "vbd/5/51712").after(60);
  EXPECT_EQ(vm.result(), "failed xvda unplug_timeout");
  EXPECT_THAT(vm.text(), HasSubstr("left its nodes behind"));
}

TEST(HotPlug, FailureDoesNotHideLaterOne) {
  Scenario vm;
  vm.create().add_vbd().connect_vbd().after(600).add_vif().backend_state("2").hotplug("error",
                                                                                      "no bridge");
  EXPECT_EQ(vm.after(600).request_detach("vbd/5/51712").after(60).result(),
            "failed xvda unplug_timeout");
  EXPECT_EQ(vm.diagnose().findings.size(), 2U);
}

TEST(HotPlug, FailureThatToolstackUndidIsReportedForAnHour) {
  Scenario vm;
  vm.create().add_vbd().connect_vbd().after(600).toolstack = "xenopsd-xc[5]";
  vm.add_vif().backend_state("2").hotplug("error", "no bridge").remove_device("vif/0", "vif/5/0");
  EXPECT_EQ(vm.after(60).result(), "failed vif0 hotplug_error");
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("failed to attach vif0"), Not(HasSubstr("start"))));
  EXPECT_EQ(vm.after(3600).result(), "healthy");
  EXPECT_EQ(vm.diagnose().operations.at(1).verdict, Verdict::kFailed);
}

TEST(LostDevice, FirmwareIsNoExcuseOnceGuestHasPvDrivers) {
  Scenario vm;
  vm.create("hvm").add_vbd().add_vif().connect_vbd().connect_vif().after(60);
  EXPECT_EQ(vm.frontend_state("6").backend_state("6").after(600).result(),
            "failed vif0 disconnected");
}

TEST(LostDevice, GuestCannotShiftTheBlameToTheBackend) {
  Scenario vm;
  vm.run().by_guest().remove("device/vif/0").backend_state("6").after(600);
  EXPECT_THAT(vm.text(), HasSubstr("the guest disconnected vif0"));
}

TEST(LostDevice, AnyDeviceThatWasConnectedIsNeeded) {
  Scenario vm;
  vm.run().add_device("vdispl", 0, "vdispl").backend_state("2", "vdispl/5/0");
  EXPECT_EQ(vm.after(600).result(), "failed vdispl0 frontend_timeout");
  vm.frontend_state("4", "vdispl/0").backend_state("4", "vdispl/5/0").after(600);
  EXPECT_EQ(vm.backend_state("5", "vdispl/5/0").result(), "failed vdispl0 disconnected");
}

TEST(LostDevice, OnlyToolstackCanDisableLink) {
  Scenario vm;
  const std::string node = "device/vif/0/disconnect";
  EXPECT_EQ(vm.run().by_guest().write(node, "1").result(), "healthy");
  EXPECT_EQ(vm.by("xenopsd-xc[5]").write(node, "1").result(), "failed vif0 disconnected");
  EXPECT_EQ(vm.after(60).write(node, "0").result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, Contains(HasSubstr("xenopsd-xc[5] disabled")));
}

TEST(LostDevice, BackendIsSetOfflineButNotClosed) {
  Scenario vm;
  const std::string node = "/local/domain/0/backend/vif/5/0/online";
  EXPECT_EQ(vm.run().by("xl[9]").write(node, "0").after(60).result(),
            "failed vif0 toolstack_exited");
  EXPECT_EQ(vm.write(node, "1").result(), "healthy");
}

TEST(LostDevice, OnlyLateRemovalOfHotplugStatusIsWithdrawal) {
  for (const int seconds : {0, 600}) {
    Scenario vm;
    vm.create().add_vif().connect_vif().after(seconds);
    vm.remove("/local/domain/0/backend/vif/5/0/hotplug-status").after(60);
    EXPECT_EQ(vm.result(), seconds == 0 ? "healthy" : "failed vif0 disconnected");
    EXPECT_EQ(vm.hotplug("connected").result(), "healthy");
  }
}

TEST(LostDevice, FailureRemainsVisibleAfterReconnection) {
  Scenario vm;
  vm.run().backend_state("6").frontend_state("6").after(60);
  EXPECT_EQ(vm.frontend_state("1").connect_vif().result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, Contains(HasSubstr("vif0 failed earlier")));
}

TEST(HotPlug, FailureRemainsVisibleAfterDetachAndRetry) {
  Scenario vm;
  vm.create().add_vbd().connect_vbd().after(600).add_vif().backend_state("2");
  vm.hotplug("error", "no bridge").after(60).toolstack = "xl[9]";
  Diagnosis diagnosis = vm.remove_device("vif/0", "vif/5/0").diagnose();
  EXPECT_EQ(diagnosis.verdict(), Verdict::kHealthy);
  diagnosis.restrict_to({"vif0"});
  EXPECT_THAT(diagnosis.summary(), HasSubstr("failed to attach vif0"));
  EXPECT_EQ(vm.add_vif().connect_vif().result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, Contains(HasSubstr("no bridge")));
}

TEST(HotPlug, GuestIgnoresPciReconfiguration) {
  for (const bool has_driver : {false, true}) {
    Scenario vm;
    vm.run().add_device("pci", 0, "pci").backend_state("3", "pci/5/0");
    if (has_driver)
      vm.frontend_state("3", "pci/0").backend_state("4", "pci/5/0").frontend_state("4", "pci/0");
    vm.by("xl[9]").write("/local/domain/0/backend/pci/5/0/state", "7").after(100);
    EXPECT_EQ(vm.result(), "failed pci0 frontend_timeout");
    EXPECT_THAT(vm.text(), HasSubstr(has_driver ? "failed to reconfigure" : "xen-pcifront"));
  }
}

constexpr const char* kQdisk = "/local/domain/0/backend/qdisk/5/51728";

Scenario with_qdisk(std::string_view qemu, std::string_view state) {
  Scenario vm;
  vm.run().add_device("vbd", 51728, "qdisk");
  vm.by(qemu).write(std::string(kQdisk) + "/state", state);
  if (state == "4") vm.frontend_state("4", "vbd/51728").after(60);
  return vm;
}

Scenario& remove_qdisk(Scenario& vm, std::string_view author) {
  return vm.by(author).remove("device/vbd/51728").after(0.01).remove(kQdisk);
}

TEST(FailedDevice, BackendRemovesItsOwnDevice) {
  for (const char* const qemu : {"xen-qemu-system[50]", "wrapper[50]"}) {
    Scenario early = with_qdisk(qemu, "2"), late = with_qdisk(qemu, "4");
    EXPECT_EQ(remove_qdisk(early, qemu).result(), "failed xvdb backend_error");
    EXPECT_EQ(remove_qdisk(late, qemu).after(7200).result(), "failed xvdb disconnected");
    EXPECT_EQ(late.destroy().result(), "failed xvdb disconnected");
  }
}

TEST(HotPlug, RequestedRemovalOfQdiskIsClean) {
  const char* const qemu = "xen-qemu-system[50]";
  Scenario detached = with_qdisk(qemu, "4"), destroyed = detached, forced = detached;
  EXPECT_EQ(remove_qdisk(detached.request_detach("qdisk/5/51728"), qemu).result(), "healthy");
  EXPECT_EQ(remove_qdisk(destroyed, qemu).after(0.1).destroy().result(), "healthy");
  EXPECT_EQ(destroyed.outcomes().find("removed"), std::string::npos);
  EXPECT_EQ(remove_qdisk(forced, "xl[9]").result(), "healthy");
}

TEST(FailedDevice, TapbackActsAfterScript) {
  Scenario vm;
  vm.toolstack = "xenopsd-xc[5]";
  vm.create("hvm").add_device("vbd", 51712, "vbd3").after(400);
  EXPECT_EQ(vm.result(), "failed xvda hotplug_silent");
  vm.write("/local/domain/0/backend/vbd3/5/51712/hotplug-status", "connected");
  EXPECT_EQ(vm.after(400).result(), "failed xvda backend_missing");
}

TEST(FailedDevice, KernelThatStallsInInitialisedIsNotBootLoader) {
  Scenario vm;
  vm.create().add_vbd().ready_vbd().by_guest().write("control/feature-poweroff", "1");
  vm.frontend_state("3", "vbd/51712").backend_state("4", "vbd/5/51712");
  EXPECT_EQ(vm.after(100).result(), "failed xvda frontend_timeout");
}

TEST(HotPlug, GuestThatNeverRanIsNotBlamed) {
  Scenario vm;
  vm.create().after(60).toolstack = "xl[2]";
  EXPECT_EQ(vm.add_vif().ready_vif().after(100).result(), "unknown vif0 frontend_timeout");
}

}  // namespace
}  // namespace vxs::diagnosis
