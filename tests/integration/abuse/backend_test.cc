// A kernel that serves backends must receive an event for each new device, whatever guests do. The
// tests set the same watches as Linux: one on "backend" and one on each frontend's state. Linux
// ignores an event whose path does not name a device.
//
// IDs in test names, such as D15, refer to docs/internals/conformance.md.
#include <set>
#include <thread>

#include "tests/integration/abuse/fixture.hh"

namespace vxs::abuse {
namespace {

constexpr std::uint32_t kDriverDomid = 7;
constexpr int kDevices = 20;

/// The test parameter is the domid of the backend domain.
class Backend : public Abuse, public testing::WithParamInterface<std::uint32_t> {
 protected:
  void SetUp() override {
    Abuse::SetUp();
    if (GetParam() == 0) dom0_kernel_.emplace(machine().machine(), 0);
    kernel_ = GetParam() == 0 ? &*dom0_kernel_ : &add_guest(kDriverDomid);
    add_guest(kBadDomid);
    ASSERT_EQ(mkdir(dom0(), domain_path(GetParam(), "/backend")), kOk);
    ASSERT_EQ(mkdir(dom0(), domain_path(kBadDomid, "/state")), kOk);
    ASSERT_EQ(
        set_perms(dom0(), domain_path(kBadDomid, "/state"), "n2 r" + std::to_string(GetParam())),
        kOk);
    ASSERT_EQ(watch(*kernel_, "backend", "b"), kOk);
    ASSERT_EQ(watch(*kernel_, domain_path(kBadDomid, "/state"), "f"), kOk);
    (void)kernel_->drain();
  }
  void TearDown() override {
    EXPECT_EQ(call(*kernel_, kResetWatches, {""}), kOk);
    EXPECT_EQ(rm(dom0(), domain_path(GetParam())), kOk);
    Abuse::TearDown();
  }

  void add_device(int number) {
    const std::uint32_t tx = start_tx(dom0());
    for (const char* key : {"frontend", "frontend-id", "online", "state", "script", "bridge"}) {
      const std::string path = "/backend/vif/" + std::to_string(100 + number) + "/0/" + key;
      ASSERT_EQ(write(dom0(), domain_path(GetParam(), path), "1", tx), kOk);
    }
    ASSERT_EQ(commit(dom0(), tx), kOk);
  }

  /// Reads all queued events, and returns how many devices they name.
  std::size_t count_notified_devices() {
    std::set<std::string> devices;
    for (const Event& event : kernel_->drain()) {
      if (event.token == "f") {
        EXPECT_THAT(event.path, testing::StartsWith(domain_path(kBadDomid, "/state")));
      } else {
        EXPECT_THAT(event.path, testing::StartsWith("backend/vif/"));
        devices.insert(event.path.substr(0, event.path.rfind('/')));
      }
    }
    return devices.size();
  }

 private:
  std::optional<FakeGuest> dom0_kernel_;
  FakeGuest* kernel_ = nullptr;
};

INSTANTIATE_TEST_SUITE_P(Domain, Backend, testing::Values(0U, kDriverDomid),
                         testing::PrintToStringParamName());

TEST_P(Backend, Bug_D15_BusyKernelReceivesEveryDevice) {
  for (int i = 0; i < kDevices; ++i) add_device(i);
  ASSERT_EQ(write(guest(kBadDomid), "state", "4"), kOk);
  // Delay: exceeds the timeout for stalled watchers.
  std::this_thread::sleep_for(milliseconds(1300));
  EXPECT_EQ(count_notified_devices(), kDevices);
  EXPECT_EQ(status(dom0(), "expired-events"), 0);
}

TEST_P(Backend, Bug_G5_FloodBelowFrontendStateHidesNoDevice) {
  for (int i = 0; i < kDevices; ++i) {
    add_device(i);
    FakeGuest& flooder = guest(kBadDomid);
    const std::uint32_t tx = start_tx(flooder);
    if (i > 0) {
      ASSERT_EQ(rm(flooder, "state/" + std::to_string(i - 1), tx), kOk);
    }
    for (int n = 0; n < 400; ++n) {
      const std::string path = "state/" + std::to_string(i) + "/" + std::to_string(n / 20) + "/" +
                               std::to_string(n) + std::string(60, 'x');
      ASSERT_EQ(write(flooder, path, "", tx), kOk);
    }
    ASSERT_EQ(commit(flooder, tx), kOk);
  }
  EXPECT_EQ(count_notified_devices(), kDevices);
  EXPECT_GT(status(dom0(), "coalesced-events"), 0);
  EXPECT_EQ(status(dom0(), "event-flood-domid"), kBadDomid);
  EXPECT_EQ(status(dom0(), "missed-events"), 0);
}

}  // namespace
}  // namespace vxs::abuse
