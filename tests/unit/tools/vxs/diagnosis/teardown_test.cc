// Tests the removal of devices and domains, and which devices must connect.
#include <gmock/gmock.h>

#include "tests/unit/tools/vxs/diagnosis/scenario.hh"

namespace vxs::diagnosis {
namespace {

using testing::HasSubstr;

/// A running VM, under the toolstack that the parameter names.
class Removal : public testing::TestWithParam<const char*> {
 protected:
  Removal() {
    vm.toolstack = GetParam();
    vm.by(vm.toolstack).run();
  }
  Scenario& request() { return vm.request_detach("vif/5/0"); }
  Scenario& force() { return vm.by(vm.toolstack).remove("device/vif/0"); }
  Scenario& finish() { return force().remove("/local/domain/0/backend/vif/5/0"); }

  /// Checks the result of `action`, which removes vif0, as a hot-unplug and during a teardown.
  void expect_in_both(const auto& action, const std::string& result, const std::string& text) {
    const Scenario running = vm;
    for (const bool is_teardown : {false, true}) {
      vm = running;
      if (is_teardown) vm.shut_down("poweroff");
      request();
      force();
      action();
      EXPECT_EQ(vm.result(), result) << is_teardown;
      finish();
      if (is_teardown) vm.destroy().after(86'400);
      EXPECT_EQ(vm.result(), result) << is_teardown;
      EXPECT_THAT(vm.text(), HasSubstr(text));
    }
  }

  Scenario vm;
};
INSTANTIATE_TEST_SUITE_P(Toolstacks, Removal,
                         testing::Values("xl[5]", "libvirtd[5]", "xenopsd-xc[5]"));

TEST_P(Removal, ScriptFails) {
  expect_in_both([&] { vm.backend_state("6").hotplug("error", "port 12 is busy"); },
                 "failed vif0 hotplug_error", "port 12 is busy");
}

TEST_P(Removal, ScriptHangs) {
  expect_in_both([&] { vm.backend_state("6").after(40); }, "failed vif0 hotplug_timeout",
                 "vif-bridge probably hung");
}

TEST_P(Removal, BackendNeverCloses) {
  const int timeout = vm.toolstack.starts_with("xenopsd") ? 300 : 10;
  expect_in_both([&] { vm.after(timeout); }, "failed vif0 unplug_timeout", "did not close vif0");
}

TEST_P(Removal, ForceAfterTimeoutBecomesNoteAfterAnHour) {
  request().after(10);
  force().backend_state("6");
  EXPECT_EQ(finish().result(), "failed vif0 unplug_timeout");
  EXPECT_THAT(vm.text(), HasSubstr("by force"));
  EXPECT_EQ(vm.after(3601).result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, testing::Contains(HasSubstr("by force")));
}

TEST_P(Removal, ImmediateForceIsHealthy) {
  request();
  force().backend_state("6").after(5);
  EXPECT_EQ(finish().result(), "healthy");
}

TEST_P(Removal, DestructionDoesNotHideRefusal) {
  request().by_guest().write("error/device/vif/0/error", "16 in use").after(30);
  EXPECT_EQ(vm.destroy().result(), "failed vif0 unplug_refused");
}

TEST_P(Removal, LateScriptErrorIsNote) {
  vm.remove_device("vif/0", "vif/5/0").hotplug("error", "port 12 is busy");
  EXPECT_EQ(vm.result(), "healthy");
  EXPECT_THAT(vm.diagnose().notes, testing::Contains(HasSubstr("port 12")));
}

TEST_P(Removal, FailureDoesNotExplainCrash) {
  vm.shut_down("crash").request_detach("vbd/5/51712").backend_state("6", "vbd/5/51712");
  vm.write("/local/domain/0/backend/vbd/5/51712/hotplug-error", "busy").destroy();
  EXPECT_EQ(vm.result(), "failed guest_crashed");
  EXPECT_EQ(vm.diagnose().findings.size(), 2U);
}

TEST_P(Removal, DomainIsNotDestroyedUntilItIsReleased) {
  vm.by(vm.toolstack).remove("console").after(1).remove("/local/domain/5");
  EXPECT_EQ(vm.result(), "in_progress waiting");
  EXPECT_THAT(vm.after(600).text(), HasSubstr("still exists"));
  EXPECT_EQ(vm.release().result(), "healthy");
}

TEST(Teardown, StepsDoNotCountAsSetUp) {
  Scenario vm;
  vm.create().add_vif().ready_vif().after(3).shut_down("crash").after(5).backend_state("6");
  EXPECT_THAT(vm.destroy().text(), HasSubstr("ran for 3.0 s"));
}

TEST(ConfiguredDevice, MustConnectIfItHasHandshake) {
  for (const std::string kind :
       {"vkbd", "vfb", "9pfs", "vsnd", "console", "vusb", "vtpm", "virtio", "vuart"}) {
    for (const char* const type : {"pv", "hvm"}) {
      Scenario vm;
      vm.create(type).add_device(kind, 1, kind).backend_state("2", kind + "/5/1");
      EXPECT_EQ(vm.add_vif().connect_vif().after(600).result(),
                kind == "virtio" || kind == "vuart" ? "healthy"
                                                    : "failed " + kind + "1 frontend_timeout");
    }
  }
}

}  // namespace
}  // namespace vxs::diagnosis
