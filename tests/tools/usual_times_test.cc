// Tests of BaselineLatency, the median duration of each device connection step on a host.
#include "tools/vxs/usual_times.hh"

#include <fmt/format.h>
#include <gtest/gtest.h>

namespace vxs::tools {
namespace {

/// Records that the guest connected its vif at `time_us`, in a step that took `duration_us`.
/// Commits are recorded newest first.
void connect_vif(UsualTimes& usual, DomId domid, std::int64_t time_us, std::int64_t took_us) {
  const std::string line = "\nRequest: write /local/domain/{}/device/vif/0/state {}\n";
  usual.note(fmt::format(fmt::runtime(line), domid, "3→4"), time_us);
  usual.note(fmt::format(fmt::runtime(line), domid, "1→3"), time_us - took_us);
}

TEST(UsualTimes, RequiresSamplesFromThreeVms) {
  UsualTimes usual(9);
  for (int i = 100; i > 0; --i) connect_vif(usual, 5, i * 1'000, 7);
  EXPECT_EQ(usual.of("vif", "frontend Connected"), std::nullopt);
  connect_vif(usual, 6, 900, 20);
  EXPECT_EQ(usual.of("vif", "frontend Connected"), std::nullopt);
  connect_vif(usual, 7, 800, 30);
  EXPECT_EQ(usual.of("vif", "frontend Connected"), 20) << "the median of three VMs";
}

}  // namespace
}  // namespace vxs::tools
