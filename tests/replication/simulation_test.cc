// A shared store's writers under every fault there is: see simulation.hh.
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

/// A fifth of the schedules each, so that ctest can run them side by side.
constexpr std::uint64_t kParts = 5;
class Schedules : public testing::TestWithParam<std::uint64_t> {};
INSTANTIATE_TEST_SUITE_P(Simulation, Schedules, testing::Range<std::uint64_t>(0, kParts));

TEST_P(Schedules, NoAnswerIsEverWrong) {
  const std::uint64_t count = schedules() / kParts;
  std::size_t answered = 0, takeovers = 0, served = 0;
  for (std::uint64_t seed = GetParam() * count + 1; seed <= (GetParam() + 1) * count; ++seed) {
    const Outcome outcome = simulate({.seed = seed});
    ASSERT_EQ(outcome.violation, "") << "seed " << seed;
    answered += outcome.answered;
    takeovers += outcome.takeovers;
    served += outcome.is_served;
  }
  RecordProperty("answered", std::to_string(answered));
  std::printf("%zu answers, %zu takeovers, served at the end in %zu\n", answered, takeovers,
              served);
  EXPECT_GT(takeovers, 2 * count);
  EXPECT_GT(served, count * 99 / 100);
}

// The checker finds what a daemon does wrong that answers when it may not.
TEST(Simulation, WithoutTheGrantAnswersAreWrong) {
  for (const Schedule& without : {Schedule{.ignores_until = true}, Schedule{.ignores_seq = true}}) {
    std::size_t found = 0;
    for (std::uint64_t seed = 1; seed <= 500; ++seed) {
      Schedule schedule = without;
      schedule.seed = seed;
      found += simulate(schedule).violation.empty() ? 0 : 1;
    }
    std::printf("%zu of 500\n", found);
    EXPECT_GT(found, 3u);
  }
}

}  // namespace
}  // namespace vxs::test
