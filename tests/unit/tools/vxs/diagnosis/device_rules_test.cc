// Tests the diagnosis of a VM start that fails at each possible stage. The diagnosis must report
// the root cause and not one of its consequences.
#include <gtest/gtest.h>

#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

namespace vxs::diagnosis {
namespace {

/// Returns the diagnosed device and cause, such as "vif0 hotplug_error". Stores the explanation in
/// `text` unless it is null.
std::string cause(Scenario& scenario, std::string* text = nullptr) {
  const auto found = scenario.diagnose().cause;
  if (!found) return "none";
  if (text != nullptr) *text = found->text;
  return (found->device.empty() ? "VM" : found->device) + ' ' +
         std::string(cause_name(found->cause));
}

bool contains(const std::string& text, std::string_view part) {
  return text.find(part) != std::string::npos;
}

TEST(FailedStart, HotplugScriptReportsError) {
  Scenario scenario;
  scenario.create().add_vif().backend_state("2").hotplug("error",
                                                         "Could not find bridge device xenbr1");
  scenario.after(0.2).remove_device("vif/0", "vif/5/0").destroy();
  std::string text;
  EXPECT_EQ(cause(scenario, &text), "vif0 hotplug_error");
  EXPECT_EQ(text, "hotplug script vif-bridge failed: Could not find bridge device xenbr1");
}

TEST(FailedStart, HotplugScriptHangsUntilKilledByLibxl) {
  Scenario scenario;
  scenario.create().add_vbd().backend_state("2", "vbd/5/51712").run_block_script();
  scenario.add_vif().backend_state("2").after(40).remove_device("vif/0", "vif/5/0").destroy();
  EXPECT_EQ(cause(scenario), "vif0 hotplug_timeout");
}

TEST(FailedStart, UdevHotplugScriptHangsWhileGuestRuns) {
  Scenario scenario;
  scenario.create().add_vif().backend_state("2").after(3).frontend_state("4").after(100);
  EXPECT_EQ(cause(scenario), "vif0 hotplug_timeout");
}

TEST(FailedStart, RunningHotplugScriptIsReportedAsPending) {
  Scenario scenario;
  scenario.create().add_vif().backend_state("2").after(1);
  EXPECT_EQ(cause(scenario), "vif0 hotplug_timeout");
  EXPECT_TRUE(scenario.diagnose().cause->deadline_us.has_value());
  scenario.after(39.5).remove_device("vif/0", "vif/5/0");
  EXPECT_FALSE(scenario.diagnose().cause->deadline_us.has_value());
}

TEST(FailedStart, HotplugErrorIsReportedEvenIfBackendConnects) {
  Scenario scenario;
  scenario.create()
      .add_vif()
      .backend_state("2")
      .frontend_state("4")
      .backend_state("4")
      .hotplug("error", "no bridge")
      .after(50);
  EXPECT_EQ(cause(scenario), "vif0 hotplug_error");
}

// The block script behaves like this if the image file is missing.
TEST(FailedStart, BlockScriptSucceedsWithoutDisk) {
  Scenario scenario;
  scenario.create().add_vbd().backend_state("2", "vbd/5/51712").by("block[811]").after(0.1);
  scenario.write("/local/domain/0/backend/vbd/5/51712/hotplug-status", "connected");
  scenario.add_vif()
      .backend_state("2")
      .hotplug("connected")
      .after(3)
      .frontend_state("3", "vbd/51712")
      .after(400);
  std::string text;
  EXPECT_EQ(cause(scenario, &text), "xvda image_missing");
  EXPECT_TRUE(contains(text, "/srv/web1.img")) << text;
}

TEST(FailedStart, BackendDriverMissing) {
  Scenario scenario;
  scenario.create()
      .add_vbd()
      .connect_vbd()
      .add_vif()
      .after(10)
      .remove_device("vif/0", "vif/5/0")
      .destroy();
  std::string text;
  EXPECT_EQ(cause(scenario, &text), "vif0 backend_missing");
  EXPECT_TRUE(contains(text, "xen-netback")) << text;
}

TEST(FailedStart, BackendReportsError) {
  Scenario scenario;
  scenario.create()
      .add_vif()
      .backend_state("2")
      .hotplug("connected")
      .after(1)
      .frontend_state("4")
      .by("dom0 kernel");
  scenario.write("/local/domain/0/error/backend/vif/5/0/error",
                 "12 mapping shared-frames 8/9 port tx 4");
  scenario.backend_state("5").frontend_state("5").backend_state("6").frontend_state("6").after(
      1000);
  std::string text;
  EXPECT_EQ(cause(scenario, &text), "vif0 backend_error");
  EXPECT_TRUE(contains(text, "mapping shared-frames")) << text;
}

TEST(FailedStart, FrontendDriverNeverResponds) {
  Scenario scenario;
  scenario.create()
      .add_vbd()
      .connect_vbd()
      .add_vif()
      .backend_state("2")
      .hotplug("connected")
      .after(1000);
  EXPECT_EQ(cause(scenario), "vif0 frontend_timeout");
}

TEST(FailedStart, GuestCrashesWhileConnecting) {
  Scenario scenario;
  scenario.create()
      .add_vbd()
      .backend_state("2", "vbd/5/51712")
      .run_block_script()
      .add_vif()
      .backend_state("2");
  scenario.hotplug("connected").after(2).frontend_state("3", "vbd/51712").after(0.01);
  scenario.shut_down(Shutdown::kCrash, "crash").after(0.5).destroy();
  std::string text;
  EXPECT_EQ(cause(scenario, &text), "xvda guest_crashed");
  EXPECT_TRUE(contains(text, "crash")) << text;
}

TEST(FailedStart, GuestCrashDoesNotMaskMissingDiskBackend) {
  Scenario scenario;
  scenario.create()
      .add_vbd()
      .add_vif()
      .backend_state("2")
      .hotplug("connected")
      .after(5)
      .frontend_state("4")
      .backend_state("4");
  scenario.shut_down(Shutdown::kCrash, "crash").after(0.5).destroy();
  EXPECT_EQ(cause(scenario), "xvda backend_missing");
}

TEST(FailedStart, FrontendStuckInClosedState) {
  Scenario scenario;
  scenario.create()
      .add_vif()
      .backend_state("2")
      .hotplug("connected")
      .after(1)
      .frontend_state("6")
      .after(400);
  EXPECT_EQ(cause(scenario), "vif0 frontend_stuck");
}

TEST(FailedStart, FrontendDirectoryHasWrongOwner) {
  const std::string front = "/local/domain/5/device/vif/0";
  Scenario scenario;
  scenario.create()
      .add_vif()
      .backend_state("2")
      .hotplug("connected")
      .by("xenstore-chmod[99]")
      .after(0.1);
  scenario.set_permissions(front, {{0, protocol::Access::kNone, 0}});
  scenario.set_permissions(front + "/state", {{0, protocol::Access::kNone, 0}}).after(400);
  std::string text;
  EXPECT_EQ(cause(scenario, &text), "vif0 permission_denied");
  EXPECT_TRUE(contains(text, "xenstore-chmod[99]")) << text;
}

TEST(FailedStart, GuestCannotReadBackend) {
  Scenario scenario;
  scenario.create().add_vif();
  scenario.set_permissions("/local/domain/0/backend/vif/5/0/state",
                           {{0, protocol::Access::kNone, 0}});
  scenario.backend_state("2").hotplug("connected").after(400);
  EXPECT_EQ(cause(scenario), "vif0 permission_denied");
}

TEST(FailedStart, OrphanedBackendFromPreviousInstance) {
  Scenario scenario;
  scenario.create().add_vif().connect_vif().release().next_instance();
  scenario.by(kXl).remove("/local/domain/5").create().add_vif().after(10).destroy();
  EXPECT_EQ(cause(scenario), "vif0 orphaned_nodes");
}

TEST(FailedStart, OrphanedFrontendFromPreviousInstance) {
  Scenario scenario;
  scenario.create().add_vif().connect_vif().frontend_state("6").release();
  scenario.remove("/local/domain/0/backend").next_instance();
  scenario.introduce()
      .by(kXl)
      .write("/local/domain/0/backend/vif/5/0/state", "1")
      .backend_state("2")
      .after(400);
  EXPECT_EQ(cause(scenario), "vif0 orphaned_nodes");
}

TEST(FailedStart, ToolstackExitsBeforeIntroducingDomain) {
  Scenario scenario;
  scenario.by(kXl).write("/local/domain/5/name", "web1").after(60);
  std::string text;
  EXPECT_EQ(cause(scenario, &text), "VM toolstack_exited");
  EXPECT_TRUE(contains(text, kXl)) << text;
}

TEST(FailedStart, ToolstackExitsBeforeWritingBackend) {
  Scenario scenario;
  scenario.create().by(kXl).write("/local/domain/5/device/vif/0/backend",
                                  "/local/domain/0/backend/vif/5/0");
  scenario.write("/local/domain/5/device/vif/0/state", "1").after(60);
  EXPECT_EQ(cause(scenario), "vif0 toolstack_exited");
}

TEST(FailedStart, ToolstackExitsBeforeRunningHotplugScript) {
  Scenario scenario;
  scenario.create().add_vif().backend_state("2").after(600);
  EXPECT_EQ(cause(scenario), "vif0 toolstack_exited");
}

TEST(FailedStart, ToolstackAbortsBeforeAddingDevices) {
  Scenario scenario;
  scenario.by(kXl)
      .write("/local/domain/5/name", "web1")
      .after(0.5)
      .remove("/local/domain/5")
      .after(9);
  EXPECT_EQ(cause(scenario), "VM toolstack_aborted");
}

TEST(FailedStart, DriverDisconnectsWhileVmIsRunning) {
  Scenario scenario;
  scenario.create().add_vif().connect_vif().after(500).frontend_state("6").backend_state("6").after(
      500);
  std::string text;
  EXPECT_EQ(cause(scenario, &text), "vif0 disconnected");
  EXPECT_TRUE(contains(text, "dom5")) << text;
}

TEST(FailedStart, EarliestStageIsReportedWhenSeveralDevicesFail) {
  Scenario scenario;
  scenario.create()
      .add_vbd()
      .add_vif()
      .add_vif(1)
      .backend_state("2", "vbd/5/51712")
      .run_block_script();
  scenario.backend_state("2")
      .hotplug("error", "no bridge")
      .backend_state("2", "vif/5/1")
      .after(400);
  EXPECT_EQ(cause(scenario), "vif0 hotplug_error");
  EXPECT_EQ(scenario.diagnose().devices.size(), 3u);
}

}  // namespace
}  // namespace vxs::diagnosis
