// Runs the replicators of an HA store through many simulated fault schedules. See simulation.hh.
#include "tests/integration/replication/simulation.hh"
#include "tests/support/long_run.hh"

#include <gmock/gmock.h>

#include <cstdlib>

#include "daemon/logging/spdlog.hh"

namespace vxs::test {
namespace {

constexpr std::uint64_t kFullSchedules = 8'000;

std::uint64_t schedule_count() {
#if defined(VXS_ASAN) || defined(VXS_TSAN)
  return support::run_size<std::uint64_t>(400);
#else
  return support::run_size(support::quick_or_full(kFullSchedules / 8, kFullSchedules));
#endif
}

TEST(SimulatedSchedules, RepliesAreLinearizable) {
  const std::uint64_t count = schedule_count();
  std::size_t replies = 0, failovers = 0, recovered = 0, unreachable = 0, repaired = 0,
              accepted = 0;
  const std::uint64_t first_seed = support::run_seed(1);
  for (std::uint64_t seed = first_seed; seed < first_seed + count; ++seed) {
    const SimulationResult result = simulate({.seed = seed});
    ASSERT_EQ(result.violation, "") << "seed " << seed;
    replies += result.replies;
    failovers += result.failovers;
    recovered += result.recovered;
    unreachable += result.unreachable_leaders;
    repaired += result.repaired_restores;
    accepted += result.accepted_restores;
  }
  RecordProperty("replies", std::to_string(replies));
  std::printf("%zu replies, %zu failovers, %zu runs recovered\n", replies, failovers, recovered);
  std::printf("%zu unreachable leaders resigned; %zu restores repaired, %zu with accepted loss\n",
              unreachable, repaired, accepted);
  EXPECT_GT(unreachable, count / 100);
  EXPECT_GT(repaired, count / 100);
  EXPECT_GT(accepted, count / 100);
  EXPECT_GT(failovers, 2 * count);
  EXPECT_GT(recovered, count * 99 / 100);
}

// The sharers log every fault.
SimulationResult simulate_with_history(FaultSchedule schedule) {
  schedule.shares_history = true;
  const auto level = spdlog::get_level();
  spdlog::set_level(spdlog::level::off);
  SimulationResult result = simulate(schedule);
  spdlog::set_level(level);
  return result;
}

TEST(SimulatedSchedules, HistoryKeepsItsInvariants) {
  const std::uint64_t count = schedule_count() / 16, first_seed = support::run_seed(1);
  std::size_t adopted = 0, gaps = 0, redactions = 0;
  for (std::uint64_t seed = first_seed; seed < first_seed + count; ++seed) {
    const SimulationResult result = simulate_with_history({.seed = seed});
    ASSERT_EQ(result.violation, "") << "seed " << seed;
    adopted += result.adopted_copies;
    gaps += result.gaps;
    redactions += result.redactions;
  }
  std::printf("%zu copies adopted, %zu gaps closed, %zu redactions\n", adopted, gaps, redactions);
  EXPECT_GE(adopted, count / 2);
  EXPECT_GE(gaps, count / 250);
  EXPECT_GE(redactions, count / 2);
}

TEST(Simulation, CheckerDetectsBrokenHistoryRules) {
  for (auto [schedule, expected] :
       {std::pair(FaultSchedule{.hides_history_process = true}, "invariant 1"),
        std::pair(FaultSchedule{.ignores_copies = true}, "invariant 3"),
        std::pair(FaultSchedule{.ignores_shared_rules = true}, "invariant 5")}) {
    std::string violation;
    while (violation.empty() && ++schedule.seed <= kFullSchedules / 8)
      violation = simulate_with_history(schedule).violation;
    EXPECT_THAT(violation, testing::StartsWith(expected)) << "seed " << schedule.seed;
  }
}

// Validates the checker: it must find violations within the schedules that CI runs if a host
// breaks one of the rules.
TEST(Simulation, CheckerDetectsBrokenRules) {
  for (const FaultSchedule& base :
       {FaultSchedule{.ignores_lease_expiry = true}, FaultSchedule{.ignores_lease_seq = true},
        FaultSchedule{.skips_probes = true}, FaultSchedule{.forgets_lineage = true}}) {
    constexpr std::size_t kEnough = 3;
    std::size_t violations = 0;
    FaultSchedule schedule = base;
    while (violations < kEnough && ++schedule.seed <= kFullSchedules) {
      violations += simulate(schedule).violation.empty() ? 0 : 1;
    }
    std::printf("%zu violations in %zu runs\n", violations,
                static_cast<std::size_t>(schedule.seed));
    EXPECT_EQ(violations, kEnough);
  }
}

}  // namespace
}  // namespace vxs::test
