// Runs the replicators of an HA store through many simulated fault schedules. See simulation.hh.
#include "tests/replication/simulation.hh"

#include <gmock/gmock.h>

#include <cstdlib>

namespace vxs::test {
namespace {

std::uint64_t schedules() {
  const char* const wanted = std::getenv("VXS_SCHEDULES");
  if (wanted != nullptr) return std::strtoull(wanted, nullptr, 10);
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
  const std::uint64_t count = schedules() / kParts;
  std::size_t answered = 0, takeovers = 0, served = 0;
  for (std::uint64_t seed = GetParam() * count + 1; seed <= (GetParam() + 1) * count; ++seed) {
    const Outcome outcome = simulate({.seed = seed});
    ASSERT_EQ(outcome.violation, "") << "seed " << seed;
    answered += outcome.answered;
    takeovers += outcome.takeovers;
    served += outcome.is_served;
  }
  RecordProperty("replies", std::to_string(answered));
  std::printf("%zu replies, %zu failovers, %zu runs recovered\n", answered, takeovers, served);
  EXPECT_GT(takeovers, 2 * count);
  EXPECT_GT(served, count * 99 / 100);
}

// Validates the checker: it must find violations if the daemon replies without a valid lease.
TEST(Simulation, CheckerDetectsIgnoredLease) {
  for (const Schedule& without : {Schedule{.ignores_until = true}, Schedule{.ignores_seq = true}}) {
    std::size_t found = 0;
    for (std::uint64_t seed = 1; seed <= 500; ++seed) {
      Schedule schedule = without;
      schedule.seed = seed;
      found += simulate(schedule).violation.empty() ? 0 : 1;
    }
    std::printf("%zu of 500 runs had a violation\n", found);
    EXPECT_GT(found, 3u);
  }
}

}  // namespace
}  // namespace vxs::test
