// Tests the diagnosis of failures that belong to no device, and of incomplete evidence.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

namespace vxs::diagnosis {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

// tests/recordings/reasons.tsv covers xl and libvirt.
TEST(Advice, NamesTheLogOfXapiOrOfEachPossibleToolstack) {
  for (const auto& [toolstack, log] : {std::pair("xenopsd-xc[5]", "/var/log/xensource.log"),
                                       std::pair("socket-7", "or, with libvirt, /var/log")}) {
    Scenario vm;
    vm.toolstack = toolstack;
    vm.create().add_vif().backend_state("2").after(3).frontend_state("4").after(100);
    EXPECT_THAT(vm.text(), AllOf(HasSubstr(log), Not(HasSubstr("/var/log/xen/xl"))));
  }
}

TEST(Advice, NamesTheLogOfXlIfStoppedDomainRemains) {
  Scenario vm;
  EXPECT_THAT(vm.run().shut_down("poweroff").after(600).text(), HasSubstr("xl-web1.log"));
}

Scenario created_by_xenopsd(std::string_view type) {
  Scenario vm;
  vm.toolstack = "xenopsd-xc[5]";
  vm.by(vm.toolstack).write("action-request", "poweroff").create(type);
  return vm;
}

TEST(XenopsdStart, LastsUntilActionRequestIsRemoved) {
  for (const char* const type : {"pv", "hvm"}) {
    Scenario vm = created_by_xenopsd(type);
    EXPECT_EQ(vm.result(), "in_progress waiting");
    EXPECT_EQ(vm.add_vif().ready_vif().after(200).result(), "in_progress waiting");
    EXPECT_EQ(vm.after(1000).result(), "failed toolstack_exited");
    EXPECT_THAT(vm.text(), AllOf(HasSubstr("xenopsd-xc[5] did not complete"), HasSubstr("SMlog")));
    vm.add_vbd().ready_vbd().after(200).by(vm.toolstack).remove("action-request");
    EXPECT_EQ(vm.after(110).diagnose().phase, Phase::kGuestBoot);
    EXPECT_EQ(vm.result(), "in_progress waiting");
    EXPECT_FALSE(vm.diagnose().vm.devices.back().is_hotplugged);
  }
}

TEST(XenopsdStart, FailsWithAnyEarlierTeardown) {
  for (const char* const remover : {"xenopsd-xc[5]", "xenopsd-xc[6]"}) {
    for (const int seconds : {0, 1200}) {
      Scenario vm = created_by_xenopsd("hvm");
      vm.add_vif().ready_vif().after(seconds).toolstack = remover;
      EXPECT_EQ(vm.destroy().result(), "failed toolstack_aborted");
      EXPECT_THAT(vm.text(), HasSubstr(remover));
    }
  }
}

TEST(XenopsdStart, IsNotReopenedByLaterChanges) {
  Scenario vm = created_by_xenopsd("hvm");
  vm.add_vif().ready_vif().by(vm.toolstack).remove("action-request");
  EXPECT_EQ(vm.after(1).remove_device("vif/0", "vif/5/0").after(600).result(), "healthy");
  EXPECT_EQ(vm.by(vm.toolstack).write("action-request", "poweroff").after(600).result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, testing::Contains(HasSubstr("QEMU exits")));
}

TEST(XenopsdStart, DeviceOfPausedVmIsHotplugged) {
  Scenario vm = created_by_xenopsd("pv");
  vm.after(1).remove("action-request").add_vif();
  EXPECT_TRUE(vm.diagnose().vm.devices.back().is_hotplugged);
}

TEST(XenopsdStart, BlkbackWaitsForScriptThatNoNodeNames) {
  Scenario vm = created_by_xenopsd("pv");
  vm.add_device("vbd", 51712, "vbd").backend_state("2", "vbd/5/51712");
  EXPECT_EQ(vm.after(300).destroy().result(), "failed xvda hotplug_silent");
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("never reported"), HasSubstr("udev")));
}

TEST(XenopsdStart, ScriptThatReportsJustAfterTeardownIsNotBlamed) {
  Scenario vm = created_by_xenopsd("pv");
  vm.add_vif().backend_state("2").after(1).request_detach("vif/5/0").hotplug("connected");
  EXPECT_EQ(vm.destroy().result(), "failed toolstack_aborted");
}

TEST(FailedStart, LongBuildIsNeverCalledFailure) {
  Scenario vm;
  EXPECT_EQ(vm.write("name", "web1").after(60).result(), "in_progress waiting");
  EXPECT_EQ(vm.after(600).result(), "unknown toolstack_exited");
  EXPECT_THAT(vm.text(), HasSubstr(kXl));
}

TEST(FailedStart, StubDomainNeverReportsRunning) {
  Scenario vm;
  vm.toolstack = "libvirtd[300]";
  vm.history.domain_labels[6] = "web1-dm (dom6)";
  vm.create("hvm").add_vbd().ready_vbd().by(vm.toolstack).write("image/device-model-domid", "6");
  vm.write("/local/domain/6/device-model/5", "").after(30).event("released", 6).destroy();
  EXPECT_EQ(vm.result(), "failed device_model_failed");
  EXPECT_THAT(vm.text(), AllOf(HasSubstr("stub domain web1-dm (dom6)"), Not(HasSubstr("exited"))));
}

TEST(FailedStart, RefusalsOfAStubDomainAreNotes) {
  Scenario vm;
  const std::string directory = "/local/domain/6/device-model/5";
  const auto deny = [&](const char* request, const std::string& path, const char* error) {
    store::Refusal refusal;
    refusal.request = request;
    refusal.path = path;
    refusal.error = error;
    vm.refuse(refusal, 6);
  };
  vm.create("hvm").write("image/device-model-domid", "6");
  deny("WRITE", "/local/domain/5/console/vnc-port", "EACCES");
  deny("SET_PERMS", directory + "/backends/console", "EPERM");
  EXPECT_EQ(vm.after(60).result(), "failed device_model_failed");
  EXPECT_THAT(vm.diagnose().notes, testing::Contains(HasSubstr("vnc-port (EACCES)")));
  deny("WRITE", directory + "/state", "EACCES");
  EXPECT_EQ(vm.result(), "failed permission_denied");
  EXPECT_THAT(vm.text(), HasSubstr("qemu-dm-web1.log"));
  EXPECT_EQ(vm.event("shutdown crash", 6).result(), "failed device_model_failed");
  deny("READ", "/successor", "EACCES");
  EXPECT_THAT(vm.diagnose().notes, Not(testing::Contains(HasSubstr("/successor"))));
}

TEST(FailedStart, ConsoleDaemonIsNotRunning) {
  Scenario vm;
  vm.create().write("console/tty", "").add_vif().ready_vif().after(10).destroy();
  EXPECT_EQ(vm.result(), "failed console_missing");
}

TEST(FailedStart, GuestThatNeverWroteIsNotBlamed) {
  Scenario vm;
  EXPECT_EQ(vm.create().add_vif().ready_vif().after(90).result(), "in_progress waiting");
  EXPECT_EQ(vm.diagnose().phase, Phase::kGuestBoot);
  EXPECT_EQ(vm.after(3600).result(), "unknown guest_silent");
}

TEST(FailedStart, GuestRebootsBeforeConnectingAnyDevice) {
  Scenario vm;
  EXPECT_EQ(vm.create().add_vif().ready_vif().after(3).shut_down("reboot").destroy().result(),
            "failed guest_shutdown");
}

TEST(FailedStart, IsNotRepairedByCleanUp) {
  for (const bool has_guest_run : {false, true}) {
    Scenario vm;
    vm.create().add_vif().backend_state("2").hotplug("error", "no bridge").toolstack = "xl[2]";
    if (has_guest_run) vm.by_guest().write("control/feature-poweroff", "1");
    vm.by("xl[2]").remove("device").after(1).release().after(7200);
    EXPECT_EQ(vm.result(), "failed vif0 hotplug_error") << has_guest_run;
  }
}

TEST(Crash, IsTheCauseWhicheverWayTheDomainIsDestroyed) {
  for (const bool is_released_first : {false, true}) {
    Scenario vm;
    vm.create().add_vbd().ready_vbd().add_vif().ready_vif().after(2).shut_down("crash").after(1);
    if (is_released_first) vm.release().remove_device("vif/0", "vif/5/0");
    EXPECT_EQ(vm.destroy().after(60).result(), "failed guest_crashed");
    EXPECT_EQ(vm.diagnose().findings.size(), 1U);
  }
}

TEST(Crash, ComesAfterTheDiskFailureThatExplainsIt) {
  Scenario vm;
  vm.create().add_vbd().add_vif().connect_vif().after(30).shut_down("crash").after(0.5).destroy();
  EXPECT_EQ(vm.result(), "failed xvda backend_missing");
  EXPECT_EQ(vm.diagnose().findings.at(1).cause, Cause::kGuestCrashed);
}

TEST(Crash, ComesBeforeAnUnrelatedNetworkFailure) {
  Scenario vm;
  vm.run().backend_state("5").frontend_state("6").backend_state("6").after(3600).shut_down(
      "watchdog");
  EXPECT_EQ(vm.result(), "failed guest_crashed");
}

TEST(Crash, LoopEndsOnceGuestOutlivesItsPredecessors) {
  Scenario vm;
  vm.history.short_runs = {{4, 81, 980'000'000, {995'000'000, 90, {}}, ShutdownReason::kCrash},
                           {3, 71, 960'000'000, {975'000'000, 80, {}}, ShutdownReason::kCrash}};
  EXPECT_EQ(vm.create().add_vif().result(), "failed crash_loop");
  EXPECT_EQ(vm.connect_vif().result(), "unknown crash_loop");
  EXPECT_EQ(vm.after(60).result(), "healthy");
}

TEST(Crash, IsInferredFromLogOnlyIfDevicesStayedOpen) {
  Scenario crashed, stopped;
  EXPECT_EQ(crashed.run().shut_down("unknown").destroy().result(), "failed guest_crashed");
  EXPECT_THAT(crashed.text(), HasSubstr("probably crashed"));
  stopped.run().frontend_state("6").backend_state("6").shut_down("unknown").destroy();
  EXPECT_EQ(stopped.result(), "healthy");
}

TEST(Crash, OfStubDomainFailsItsGuest) {
  Scenario vm;
  vm.create("hvm")
      .write("image/device-model-domid", "6")
      .write("/local/domain/6/device-model/5/state", "running");
  EXPECT_EQ(vm.after(600).event("shutdown crash", 6).result(), "failed device_model_failed");
}

TEST(Shutdown, DuringAHotPlugIsNotAFailedBoot) {
  Scenario vm;
  vm.run().add_vif(1).shut_down("poweroff").destroy();
  EXPECT_EQ(vm.result(), "healthy");
  EXPECT_THAT(vm.outcomes(), HasSubstr("vif1 not_reached"));
}

TEST(Shutdown, RequestIsIgnored) {
  Scenario vm;
  vm.run("hvm").by("xl[9]").write("control/shutdown", "poweroff");
  EXPECT_EQ(vm.after(2).result(), "in_progress waiting");
  EXPECT_EQ(vm.diagnose().phase, Phase::kShutdown);
  EXPECT_EQ(vm.after(300).result(), "failed shutdown_ignored");
  EXPECT_THAT(vm.text(), HasSubstr("poweroff request from xl[9]"));
}

TEST(Shutdown, AcknowledgementIsDenied) {
  Scenario vm;
  vm.run().by("xl[9]").write("control/shutdown", "poweroff");
  vm.refuse({"WRITE", "EACCES", "/local/domain/5/control/shutdown", ""}).after(120);
  EXPECT_EQ(vm.result(), "failed permission_denied");
}

TEST(Shutdown, GuestCannotForgeRequest) {
  Scenario vm;
  EXPECT_EQ(vm.run().by_guest().write("control/shutdown", "poweroff").after(600).result(),
            "healthy");
}

TEST(Migration, XlMarksBothSidesByName) {
  Scenario target, source;
  target.write("name", "web1--incoming").after(1800);
  EXPECT_EQ(target.result(), "in_progress waiting");
  EXPECT_EQ(target.diagnose().phase, Phase::kMigration);
  EXPECT_EQ(target.remove("/local/domain/5").result(), "failed migration_failed");

  source.run().toolstack = "xl[9]";
  source.by("xl[9]").write("control/shutdown", "suspend").by_guest().write("control/shutdown", "");
  source.shut_down("suspend").by("xl[9]").write("name", "web1--migratedaway").after(2).destroy();
  EXPECT_EQ(source.result(), "healthy");
  EXPECT_EQ(source.diagnose().describe_state(), "migrated out");
}

TEST(IncompleteEvidence, SilenceAcrossGapIsUnknown) {
  Scenario vm;
  vm.create().add_vif().backend_state("2").gap(100).after(5);
  EXPECT_THAT(vm.result(), testing::StartsWith("unknown"));
}

TEST(IncompleteEvidence, StateAfterGapIsStillEvidence) {
  Scenario connected, failed;
  connected.create()
      .add_vif()
      .gap(100)
      .write("device/vif/0/state", "4")
      .write("/local/domain/0/backend/vif/5/0/state", "4");
  EXPECT_EQ(connected.result(), "healthy");
  EXPECT_EQ(connected.diagnose().devices.at(0).connect_duration_us, std::nullopt);
  failed.create().add_vif().gap(100).write("/local/domain/0/backend/vif/5/0/hotplug-error",
                                           "no bridge");
  EXPECT_EQ(failed.result(), "failed vif0 hotplug_error");
}

TEST(IncompleteEvidence, VmThatDisappearsInGapIsUnknown) {
  Scenario vm;
  EXPECT_EQ(vm.create().add_vif().gap(100).remove("/local/domain/5").release().result(),
            "unknown history_incomplete");
}

TEST(IncompleteEvidence, OmittedStateIsUnknown) {
  Scenario vm;
  vm.create().add_vif().ready_vif().frontend_state("<omitted>").backend_state("4").after(600);
  EXPECT_EQ(vm.result(), "unknown vif0 history_incomplete");
}

TEST(IncompleteEvidence, DumpClaimsNoTime) {
  Scenario vm;
  vm.history.has_times = false;
  vm.create().add_vif();
  EXPECT_EQ(vm.result(), "unknown vif0 backend_missing");
  EXPECT_THAT(vm.diagnose().operations, IsEmpty());
}

std::vector<std::string> describe_operations(Scenario& vm) {
  std::vector<std::string> lines;
  for (const Operation& operation : vm.diagnose().operations) {
    std::string line = fmt::format("{} {}:", name_of(operation.kind), name_of(operation.verdict));
    for (const Span& span : operation.spans) {
      line += fmt::format(
          " {}{}", name_of(span.component),
          span.state == Span::State::kDone ? "" : fmt::format("({})", name_of(span.state)));
    }
    lines.push_back(line);
  }
  return lines;
}

TEST(Operations, EachOperationListsTheComponentsThatItWaitedFor) {
  Scenario vm;
  vm.create().add_vbd().connect_vbd().after(600).toolstack = "xl[2]";
  vm.add_vif().connect_vif().after(600).toolstack = "xl[3]";
  vm.remove_device("vif/0", "vif/5/0").after(600).toolstack = "xl[4]";
  vm.by("xl[4]").write("control/shutdown", "poweroff").by_guest().write("control/shutdown", "");
  vm.after(5).shut_down("poweroff").destroy();
  EXPECT_THAT(
      describe_operations(vm),
      ElementsAre("start healthy: toolstack backend hotplug_script guest backend frontend",
                  "attach healthy: backend hotplug_script frontend backend",
                  "detach healthy: frontend toolstack", "stop healthy: guest guest toolstack"));
}

TEST(Operations, FailedSpanEndsAtTheError) {
  Scenario vm;
  vm.create().add_vif().backend_state("2").hotplug("error", "no bridge").after(7).destroy();
  EXPECT_EQ(describe_operations(vm).at(0),
            "start failed: toolstack backend hotplug_script(failed)");
  EXPECT_EQ(vm.diagnose().operations.at(0).spans.back().duration_us, 100'000);
}

TEST(IncompleteEvidence, DaemonThatDestroysNewVmMayHaveGivenUp) {
  Scenario vm;
  vm.toolstack = "libvirtd[300]";
  EXPECT_EQ(vm.create().add_vif().ready_vif().after(12).destroy().result(),
            "unknown toolstack_aborted");
}

TEST(IncompleteEvidence, ConnectedBackendShowsThatGuestChangesAreDeferred) {
  Scenario vm;
  EXPECT_EQ(vm.create().add_vif().ready_vif().backend_state("4").after(600).result(),
            "unknown vif0 history_incomplete");
}

}  // namespace
}  // namespace vxs::diagnosis
