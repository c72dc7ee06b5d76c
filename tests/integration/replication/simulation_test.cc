// Runs the replicators of an HA store through many simulated fault schedules. See simulation.hh.
#include "tests/integration/replication/simulation.hh"

#include <gmock/gmock.h>

#include <cstdlib>

namespace vxs::test {
namespace {

std::uint64_t schedule_count() {
  const char* const value = std::getenv("VXS_SCHEDULES");
  if (value != nullptr) return std::strtoull(value, nullptr, 10);
#if defined(VXS_ASAN) || defined(VXS_TSAN)
  return 1'000;
#else
  return 100'000;
#endif
}

/// The schedules are split into this many parts, which ctest can run in parallel.
constexpr std::uint64_t kParts = 5;
class Schedules : public testing::TestWithParam<std::uint64_t> {};
INSTANTIATE_TEST_SUITE_P(Simulation, Schedules, testing::Range<std::uint64_t>(0, kParts));

TEST_P(Schedules, RepliesAreLinearizable) {
  const std::uint64_t count = schedule_count() / kParts;
  std::size_t replies = 0, failovers = 0, recovered = 0, fences = 0, repaired = 0, accepted = 0;
  for (std::uint64_t seed = GetParam() * count + 1; seed <= (GetParam() + 1) * count; ++seed) {
    const SimulationResult result = simulate({.seed = seed});
    ASSERT_EQ(result.violation, "") << "seed " << seed;
    replies += result.replies;
    failovers += result.failovers;
    recovered += result.recovered;
    fences += result.fences;
    repaired += result.repaired_restores;
    accepted += result.accepted_restores;
  }
  RecordProperty("replies", std::to_string(replies));
  std::printf("%zu replies, %zu failovers, %zu runs recovered\n", replies, failovers, recovered);
  std::printf("%zu fence commands; %zu restores repaired, %zu with accepted loss\n", fences,
              repaired, accepted);
  EXPECT_GT(fences, count / 100);
  EXPECT_GT(repaired, count / 100);
  EXPECT_GT(accepted, count / 100);
  EXPECT_GT(failovers, 2 * count);
  EXPECT_GT(recovered, count * 99 / 100);
}

// Validates the checker: it must find violations if a host breaks one of the rules.
TEST(Simulation, CheckerDetectsBrokenRules) {
  for (const FaultSchedule& base :
       {FaultSchedule{.ignores_lease_expiry = true}, FaultSchedule{.ignores_lease_seq = true},
        FaultSchedule{.ignores_fence_failure = true}, FaultSchedule{.skips_fence_delay = true},
        FaultSchedule{.forgets_lineage = true}}) {
    std::size_t violations = 0;
    for (std::uint64_t seed = 1; seed <= 2000; ++seed) {
      FaultSchedule schedule = base;
      schedule.seed = seed;
      violations += simulate(schedule).violation.empty() ? 0 : 1;
    }
    std::printf("%zu of 2000 runs had a violation\n", violations);
    EXPECT_GT(violations, 3u);
  }
}

}  // namespace
}  // namespace vxs::test
