// A start that fails in each stage: the one cause that is named, and nothing that follows from it.
#include <gtest/gtest.h>

#include "tests/store/diagnosis/story.hh"

namespace vxs::diagnosis {
namespace {

/// "vif0 hotplug-error"; what it says is in `text`.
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

TEST(FailedStart, TheHotplugScriptSaysWhatIsMissing) {
  Story story;
  story.create().add_vif().back("2").hotplug("error", "Could not find bridge device xenbr1");
  story.after(0.2).take_away("vif/0", "vif/5/0").destroy();
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 hotplug-error");
  EXPECT_EQ(text, "hotplug script vif-bridge failed: Could not find bridge device xenbr1");
}

TEST(FailedStart, TheHotplugScriptHangsUntilLibxlKillsIt) {
  Story story;
  story.create().add_vbd().back("2", "vbd/5/51712").found_disk();
  story.add_vif().back("2").after(40).take_away("vif/0", "vif/5/0").destroy();
  EXPECT_EQ(cause(story), "vif0 hotplug-hung");
}

TEST(FailedStart, AHangingScriptThatUdevStartedLetsTheGuestRun) {
  Story story;
  story.create().add_vif().back("2").after(3).front("4").after(100);
  EXPECT_EQ(cause(story), "vif0 hotplug-hung");
}

TEST(FailedStart, AScriptThatStillRunsMayYetSucceed) {
  Story story;
  story.create().add_vif().back("2").after(1);
  EXPECT_EQ(cause(story), "vif0 hotplug-hung");
  EXPECT_TRUE(story.diagnose().cause->patience_us.has_value());
  story.after(39.5).take_away("vif/0", "vif/5/0");
  EXPECT_FALSE(story.diagnose().cause->patience_us.has_value());
}

TEST(FailedStart, ABackEndThatDoesNotWaitForTheScriptIsConnectedToNothing) {
  Story story;
  story.create().add_vif().back("2").front("4").back("4").hotplug("error", "no bridge").after(50);
  EXPECT_EQ(cause(story), "vif0 hotplug-error");
}

TEST(FailedStart, TheBlockScriptSucceedsWithoutADisk) {  // so it does if the file is missing
  Story story;
  story.create().add_vbd().back("2", "vbd/5/51712").by("block[811]").after(0.1);
  story.write("/local/domain/0/backend/vbd/5/51712/hotplug-status", "connected");
  story.add_vif().back("2").hotplug("connected").after(3).front("3", "vbd/51712").after(400);
  std::string text;
  EXPECT_EQ(cause(story, &text), "xvda no-image");
  EXPECT_TRUE(has(text, "/srv/web1.img")) << text;
}

TEST(FailedStart, NoDriverTakesTheBackEnd) {
  Story story;
  story.create()
      .add_vbd()
      .connect_vbd()
      .add_vif()
      .after(10)
      .take_away("vif/0", "vif/5/0")
      .destroy();
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 backend-absent");
  EXPECT_TRUE(has(text, "xen-netback")) << text;
}

TEST(FailedStart, TheBackEndReportsAnError) {
  Story story;
  story.create().add_vif().back("2").hotplug("connected").after(1).front("4").by("dom0 kernel");
  story.write("/local/domain/0/error/backend/vif/5/0/error",
              "12 mapping shared-frames 8/9 port tx 4");
  story.back("5").front("5").back("6").front("6").after(1000);
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 backend-error");
  EXPECT_TRUE(has(text, "mapping shared-frames")) << text;
}

TEST(FailedStart, TheGuestsDriverNeverAnswers) {
  Story story;
  story.create().add_vbd().connect_vbd().add_vif().back("2").hotplug("connected").after(1000);
  EXPECT_EQ(cause(story), "vif0 frontend-silent");
}

TEST(FailedStart, TheGuestCrashesWhileItConnects) {
  Story story;
  story.create().add_vbd().back("2", "vbd/5/51712").found_disk().add_vif().back("2");
  story.hotplug("connected").after(2).front("3", "vbd/51712").after(0.01);
  story.shut_down(Shutdown::kCrash, "crash").after(0.5).destroy();
  std::string text;
  EXPECT_EQ(cause(story, &text), "xvda guest-crashed");
  EXPECT_TRUE(has(text, "crash")) << text;
}

TEST(FailedStart, AGuestThatCrashesForWantOfItsDiskDoesNotHideIt) {
  Story story;
  story.create().add_vbd().add_vif().back("2").hotplug("connected").after(5).front("4").back("4");
  story.shut_down(Shutdown::kCrash, "crash").after(0.5).destroy();
  EXPECT_EQ(cause(story), "xvda backend-absent");
}

TEST(FailedStart, TheFrontEndIsInAStateThatNoDriverLeaves) {
  Story story;
  story.create().add_vif().back("2").hotplug("connected").after(1).front("6").after(400);
  EXPECT_EQ(cause(story), "vif0 frontend-stuck");
}

TEST(FailedStart, TheFrontEndsDirectoryBelongsToSomebodyElse) {
  const std::string front = "/local/domain/5/device/vif/0";
  Story story;
  story.create().add_vif().back("2").hotplug("connected").by("xenstore-chmod[99]").after(0.1);
  story.permit(front, {{0, protocol::Access::kNone, 0}});
  story.permit(front + "/state", {{0, protocol::Access::kNone, 0}}).after(400);
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 no-permission");
  EXPECT_TRUE(has(text, "xenstore-chmod[99]")) << text;
}

TEST(FailedStart, TheGuestMayNotReadTheBackEnd) {
  Story story;
  story.create().add_vif();
  story.permit("/local/domain/0/backend/vif/5/0/state", {{0, protocol::Access::kNone, 0}});
  story.back("2").hotplug("connected").after(400);
  EXPECT_EQ(cause(story), "vif0 no-permission");
}

TEST(FailedStart, ABackEndOfAnEarlierLifeIsStillThere) {
  Story story;
  story.create().add_vif().connect_vif().released().next_life();
  story.by(kXl).remove("/local/domain/5").create().add_vif().after(10).destroy();
  EXPECT_EQ(cause(story), "vif0 left-over");
}

TEST(FailedStart, AFrontEndOfAnEarlierLifeIsStillThere) {
  Story story;
  story.create().add_vif().connect_vif().front("6").released();
  story.remove("/local/domain/0/backend").next_life();
  story.introduce()
      .by(kXl)
      .write("/local/domain/0/backend/vif/5/0/state", "1")
      .back("2")
      .after(400);
  EXPECT_EQ(cause(story), "vif0 left-over");
}

TEST(FailedStart, TheToolstackDiesBeforeItIntroducesTheVm) {
  Story story;
  story.by(kXl).write("/local/domain/5/name", "web1").after(60);
  std::string text;
  EXPECT_EQ(cause(story, &text), "VM toolstack-died");
  EXPECT_TRUE(has(text, kXl)) << text;
}

TEST(FailedStart, TheToolstackDiesBetweenTheTwoEnds) {
  Story story;
  story.create().by(kXl).write("/local/domain/5/device/vif/0/backend",
                               "/local/domain/0/backend/vif/5/0");
  story.write("/local/domain/5/device/vif/0/state", "1").after(60);
  EXPECT_EQ(cause(story), "vif0 toolstack-died");
}

TEST(FailedStart, TheToolstackDiesBeforeItRunsTheScript) {
  Story story;
  story.create().add_vif().back("2").after(600);
  EXPECT_EQ(cause(story), "vif0 toolstack-died");
}

TEST(FailedStart, TheToolstackGivesUpBeforeThereAreDevices) {
  Story story;
  story.by(kXl).write("/local/domain/5/name", "web1").after(0.5).remove("/local/domain/5").after(9);
  EXPECT_EQ(cause(story), "VM toolstack-gave-up");
}

TEST(FailedStart, ADriverLetsGoOfAVmThatRunsOn) {
  Story story;
  story.create().add_vif().connect_vif().after(500).front("6").back("6").after(500);
  std::string text;
  EXPECT_EQ(cause(story, &text), "vif0 disconnected");
  EXPECT_TRUE(has(text, "dom5")) << text;
}

TEST(FailedStart, TheEarliestStageCountsHoweverManyDevicesFail) {
  Story story;
  story.create().add_vbd().add_vif().add_vif(1).back("2", "vbd/5/51712").found_disk();
  story.back("2").hotplug("error", "no bridge").back("2", "vif/5/1").after(400);
  EXPECT_EQ(cause(story), "vif0 hotplug-error");
  EXPECT_EQ(story.diagnose().devices.size(), 3u);
}

}  // namespace
}  // namespace vxs::diagnosis
