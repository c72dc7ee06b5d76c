// Tests that the soak's guests and toolstack detect each fault that the scripted server can inject.
#include <gtest/gtest.h>

#include "tests/crash/preserved/fault_case.hh"

namespace vxs::test::preserved {
namespace {

using std::chrono::milliseconds;

constexpr std::size_t kGuests = 8;

TEST(SoakGuestsAccept, CorrectServer) {
  for (const std::uint64_t seed : {1U, 2U}) {
    Simulation simulation(Fault::kNone, 3, true, seed, kGuests);
    ASSERT_EQ(simulation.run(milliseconds(6000)), "");
    const Client::Counts total = simulation.pool().guest_counts();
    // Check that the run exercised every kind of operation.
    EXPECT_GT(total.replies, 500U);
    EXPECT_GT(total.events, 20U);
    EXPECT_GT(total.domain_deaths, 3U);
    EXPECT_GT(total.tree.changes, 50U);
    EXPECT_GT(total.tree.commits_across_kill, 0U);
    EXPECT_GT(total.counters.commits, 0U);
    EXPECT_GT(total.watches.survived, 0U);
    const Toolstack::Counts& counts = simulation.toolstack().counts();
    EXPECT_GT(counts.created, kGuests);
    EXPECT_GT(counts.reused, 0U);
    EXPECT_GT(counts.destroyed, 0U);
    EXPECT_GT(counts.released + counts.shut_down, 0U);
    EXPECT_GT(counts.reconnected, 0U);
    EXPECT_GT(counts.reintroduced, 0U);
  }
}

class SoakGuestsDetect : public testing::TestWithParam<FaultCase> {};

TEST_P(SoakGuestsDetect, InjectedFault) { expect_detected(GetParam(), 1, kGuests); }

INSTANTIATE_TEST_SUITE_P(
    All, SoakGuestsDetect,
    testing::Values(
        FaultCase{"MissingNotification", Fault::kNoNotification, 100,
                  "no reply for|initial event|but not change|no event arrived"},
        FaultCase{"DisabledRing", Fault::kDisableRing, 500, "disabled with error 2"},
        FaultCase{"InvalidIndices", Fault::kBadIndices, 500, "invalid indices"},
        FaultCase{"OrphanedNodes", Fault::kKeepNodes, 2, "nodes of a dead domain"},
        FaultCase{"MissedDomainDeath", Fault::kKeepDomain, 1,
                  "dead but still introduced|still mapped"},
        FaultCase{"PageStillMapped", Fault::kKeepPage, 1, "still mapped"},
        FaultCase{"NoIntroduceEvent", Fault::kNoIntroduceEvent, 3, "no @introduceDomain"},
        FaultCase{"NoReleaseEvent", Fault::kNoReleaseEvent, 3, "no @releaseDomain"},
        FaultCase{"ReconnectIgnored", Fault::kIgnoreReconnect, 1, "A20"},
        FaultCase{"StaleWatchesAfterRingReset", Fault::kKeepWatches, 1, "never registered"},
        FaultCase{"StaleInputAfterRingReset", Fault::kKeepInput, 1},
        FaultCase{"LostWatches", Fault::kLoseWatches, 3},
        FaultCase{"LostTransactions", Fault::kLoseTransactions, 3, "ENOENT"}),
    fault_case_name);

}  // namespace
}  // namespace vxs::test::preserved
