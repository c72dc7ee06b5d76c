// Tests of BaselineLatency, the median duration of each device connection step on a host.
#include "tools/vxs/diagnosis/baseline_latency.hh"

#include <fmt/format.h>
#include <gtest/gtest.h>

namespace vxs::tools {
namespace {

/// Records that the guest connected its vif at `time_us`, in a step that took `duration_us`.
/// Commits are recorded newest first.
void connect_vif(BaselineLatency& baseline, DomId domid, std::int64_t time_us,
                 std::int64_t duration_us) {
  const std::string line = "\nRequest: write /local/domain/{}/device/vif/0/state {}\n";
  baseline.record_commit(fmt::format(fmt::runtime(line), domid, "3→4"), time_us);
  baseline.record_commit(fmt::format(fmt::runtime(line), domid, "1→3"), time_us - duration_us);
}

TEST(BaselineLatencyTest, RequiresSamplesFromThreeVms) {
  BaselineLatency baseline(9);
  for (int i = 100; i > 0; --i) connect_vif(baseline, 5, i * 1'000, 7);
  EXPECT_EQ(baseline.median_us("vif", "frontend Connected"), std::nullopt);
  connect_vif(baseline, 6, 900, 20);
  EXPECT_EQ(baseline.median_us("vif", "frontend Connected"), std::nullopt);
  connect_vif(baseline, 7, 800, 30);
  EXPECT_EQ(baseline.median_us("vif", "frontend Connected"), 20) << "the median of three VMs";
}

}  // namespace
}  // namespace vxs::tools
