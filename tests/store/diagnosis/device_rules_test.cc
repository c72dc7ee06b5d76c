// Tests the diagnosis of a VM start that fails at each possible stage. The diagnosis must report
// the root cause and not one of its consequences.
#include <gtest/gtest.h>

#include "tests/store/diagnosis/story.hh"

namespace vxs::diagnosis {
namespace {

/// Returns the diagnosed device and cause, such as "vif0 hotplug_error". Stores the explanation in
/// `text` unless it is null.
std::string cause(Story& story, std::string* text = nullptr) {
  const auto found = story.diagnose().cause;
  if (!found) return "none";
  if (text != nullptr) *text = found->text;
  return (found->device.empty() ? "VM" : found->device) + ' ' +
         std::string(cause_name(found->cause));
}

bool has(const std::string& text, std::string_view part) {
  return text.find(part) != std::string::npos;
}

TEST(FailedStart, HotplugScriptReportsError) {
  Story story;
  story.create().add_vif().back("2").hotplug("error", "Could not find bridge device xenbr1");
  story.after(0.2).take_away("vif/0", "vif/5/0").destroy();
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 hotplug_error");
  EXPECT_EQ(text, "hotplug script vif-bridge failed: Could not find bridge device xenbr1");
}

TEST(FailedStart, HotplugScriptHangsUntilKilledByLibxl) {
  Story story;
  story.create().add_vbd().back("2", "vbd/5/51712").found_disk();
  story.add_vif().back("2").after(40).take_away("vif/0", "vif/5/0").destroy();
  EXPECT_EQ(cause(story), "vif0 hotplug_timeout");
}

TEST(FailedStart, UdevHotplugScriptHangsWhileGuestRuns) {
  Story story;
  story.create().add_vif().back("2").after(3).front("4").after(100);
  EXPECT_EQ(cause(story), "vif0 hotplug_timeout");
}

TEST(FailedStart, RunningHotplugScriptIsReportedAsPending) {
  Story story;
  story.create().add_vif().back("2").after(1);
  EXPECT_EQ(cause(story), "vif0 hotplug_timeout");
  EXPECT_TRUE(story.diagnose().cause->patience_us.has_value());
  story.after(39.5).take_away("vif/0", "vif/5/0");
  EXPECT_FALSE(story.diagnose().cause->patience_us.has_value());
}

TEST(FailedStart, HotplugErrorIsReportedEvenIfBackendConnects) {
  Story story;
  story.create().add_vif().back("2").front("4").back("4").hotplug("error", "no bridge").after(50);
  EXPECT_EQ(cause(story), "vif0 hotplug_error");
}

// The block script behaves like this if the image file is missing.
TEST(FailedStart, BlockScriptSucceedsWithoutDisk) {
  Story story;
  story.create().add_vbd().back("2", "vbd/5/51712").by("block[811]").after(0.1);
  story.write("/local/domain/0/backend/vbd/5/51712/hotplug-status", "connected");
  story.add_vif().back("2").hotplug("connected").after(3).front("3", "vbd/51712").after(400);
  std::string text;
  EXPECT_EQ(cause(story, &text), "xvda image_missing");
  EXPECT_TRUE(has(text, "/srv/web1.img")) << text;
}

TEST(FailedStart, BackendDriverMissing) {
  Story story;
  story.create()
      .add_vbd()
      .connect_vbd()
      .add_vif()
      .after(10)
      .take_away("vif/0", "vif/5/0")
      .destroy();
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 backend_missing");
  EXPECT_TRUE(has(text, "xen-netback")) << text;
}

TEST(FailedStart, BackendReportsError) {
  Story story;
  story.create().add_vif().back("2").hotplug("connected").after(1).front("4").by("dom0 kernel");
  story.write("/local/domain/0/error/backend/vif/5/0/error",
              "12 mapping shared-frames 8/9 port tx 4");
  story.back("5").front("5").back("6").front("6").after(1000);
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 backend_error");
  EXPECT_TRUE(has(text, "mapping shared-frames")) << text;
}

TEST(FailedStart, FrontendDriverNeverResponds) {
  Story story;
  story.create().add_vbd().connect_vbd().add_vif().back("2").hotplug("connected").after(1000);
  EXPECT_EQ(cause(story), "vif0 frontend_timeout");
}

TEST(FailedStart, GuestCrashesWhileConnecting) {
  Story story;
  story.create().add_vbd().back("2", "vbd/5/51712").found_disk().add_vif().back("2");
  story.hotplug("connected").after(2).front("3", "vbd/51712").after(0.01);
  story.shut_down(Shutdown::kCrash, "crash").after(0.5).destroy();
  std::string text;
  EXPECT_EQ(cause(story, &text), "xvda guest_crashed");
  EXPECT_TRUE(has(text, "crash")) << text;
}

TEST(FailedStart, GuestCrashDoesNotMaskMissingDiskBackend) {
  Story story;
  story.create().add_vbd().add_vif().back("2").hotplug("connected").after(5).front("4").back("4");
  story.shut_down(Shutdown::kCrash, "crash").after(0.5).destroy();
  EXPECT_EQ(cause(story), "xvda backend_missing");
}

TEST(FailedStart, FrontendStuckInClosedState) {
  Story story;
  story.create().add_vif().back("2").hotplug("connected").after(1).front("6").after(400);
  EXPECT_EQ(cause(story), "vif0 frontend_stuck");
}

TEST(FailedStart, FrontendDirectoryHasWrongOwner) {
  const std::string front = "/local/domain/5/device/vif/0";
  Story story;
  story.create().add_vif().back("2").hotplug("connected").by("xenstore-chmod[99]").after(0.1);
  story.permit(front, {{0, protocol::Access::kNone, 0}});
  story.permit(front + "/state", {{0, protocol::Access::kNone, 0}}).after(400);
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 permission_denied");
  EXPECT_TRUE(has(text, "xenstore-chmod[99]")) << text;
}

TEST(FailedStart, GuestCannotReadBackend) {
  Story story;
  story.create().add_vif();
  story.permit("/local/domain/0/backend/vif/5/0/state", {{0, protocol::Access::kNone, 0}});
  story.back("2").hotplug("connected").after(400);
  EXPECT_EQ(cause(story), "vif0 permission_denied");
}

TEST(FailedStart, OrphanedBackendFromPreviousInstance) {
  Story story;
  story.create().add_vif().connect_vif().released().next_life();
  story.by(kXl).remove("/local/domain/5").create().add_vif().after(10).destroy();
  EXPECT_EQ(cause(story), "vif0 orphaned_nodes");
}

TEST(FailedStart, OrphanedFrontendFromPreviousInstance) {
  Story story;
  story.create().add_vif().connect_vif().front("6").released();
  story.remove("/local/domain/0/backend").next_life();
  story.introduce()
      .by(kXl)
      .write("/local/domain/0/backend/vif/5/0/state", "1")
      .back("2")
      .after(400);
  EXPECT_EQ(cause(story), "vif0 orphaned_nodes");
}

TEST(FailedStart, ToolstackExitsBeforeIntroducingDomain) {
  Story story;
  story.by(kXl).write("/local/domain/5/name", "web1").after(60);
  std::string text;
  EXPECT_EQ(cause(story, &text), "VM toolstack_exited");
  EXPECT_TRUE(has(text, kXl)) << text;
}

TEST(FailedStart, ToolstackExitsBeforeWritingBackend) {
  Story story;
  story.create().by(kXl).write("/local/domain/5/device/vif/0/backend",
                               "/local/domain/0/backend/vif/5/0");
  story.write("/local/domain/5/device/vif/0/state", "1").after(60);
  EXPECT_EQ(cause(story), "vif0 toolstack_exited");
}

TEST(FailedStart, ToolstackExitsBeforeRunningHotplugScript) {
  Story story;
  story.create().add_vif().back("2").after(600);
  EXPECT_EQ(cause(story), "vif0 toolstack_exited");
}

TEST(FailedStart, ToolstackAbortsBeforeAddingDevices) {
  Story story;
  story.by(kXl).write("/local/domain/5/name", "web1").after(0.5).remove("/local/domain/5").after(9);
  EXPECT_EQ(cause(story), "VM toolstack_aborted");
}

TEST(FailedStart, DriverDisconnectsWhileVmIsRunning) {
  Story story;
  story.create().add_vif().connect_vif().after(500).front("6").back("6").after(500);
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 disconnected");
  EXPECT_TRUE(has(text, "dom5")) << text;
}

TEST(FailedStart, EarliestStageIsReportedWhenSeveralDevicesFail) {
  Story story;
  story.create().add_vbd().add_vif().add_vif(1).back("2", "vbd/5/51712").found_disk();
  story.back("2").hotplug("error", "no bridge").back("2", "vif/5/1").after(400);
  EXPECT_EQ(cause(story), "vif0 hotplug_error");
  EXPECT_EQ(story.diagnose().devices.size(), 3u);
}

}  // namespace
}  // namespace vxs::diagnosis
