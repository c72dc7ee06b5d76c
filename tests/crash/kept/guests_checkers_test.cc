// Tests that the soak's guests and toolstack detect each fault that the scripted server can inject.
#include <gtest/gtest.h>

#include "tests/crash/kept/broken.hh"

namespace vxs::test::kept {
namespace {

using std::chrono::milliseconds;

constexpr std::size_t kGuests = 8;

TEST(KeptGuestsAllow, CorrectServer) {
  for (const std::uint64_t seed : {1U, 2U}) {
    ScriptedWorld world(Fault::kNone, 3, true, seed, kGuests);
    ASSERT_EQ(world.run(milliseconds(6000)), "");
    const Client::Counts sum = world.crowd().guest_counts();
    // Check that the run exercised every kind of operation.
    EXPECT_GT(sum.answers, 500U);
    EXPECT_GT(sum.events, 20U);
    EXPECT_GT(sum.deaths, 3U);
    EXPECT_GT(sum.tree.changes, 50U);
    EXPECT_GT(sum.tree.continued, 0U);
    EXPECT_GT(sum.pair.commits, 0U);
    EXPECT_GT(sum.watches.survived, 0U);
    const Toolstack::Counts& counts = world.toolstack().counts();
    EXPECT_GT(counts.lives, kGuests);
    EXPECT_GT(counts.reused, 0U);
    EXPECT_GT(counts.destroyed, 0U);
    EXPECT_GT(counts.released + counts.shut_down, 0U);
    EXPECT_GT(counts.reconnected, 0U);
    EXPECT_GT(counts.reintroduced, 0U);
  }
}

class KeptGuestsSee : public testing::TestWithParam<Broken> {};

TEST_P(KeptGuestsSee, InjectedFault) { expect_seen(GetParam(), 1, kGuests); }

INSTANTIATE_TEST_SUITE_P(
    All, KeptGuestsSee,
    testing::Values(Broken{"MissingNotification", Fault::kNoSignal, 100,
                           "no reply for|initial event|but not change|no event arrived"},
                    Broken{"DisabledRing", Fault::kFreezeRing, 500, "disabled with error 2"},
                    Broken{"InvalidIndices", Fault::kBadIndices, 500, "invalid indices"},
                    Broken{"OrphanedNodes", Fault::kKeepNodes, 2, "nodes of a dead domain"},
                    Broken{"MissedDomainDeath", Fault::kKeepDomain, 1,
                           "dead but still introduced|still mapped"},
                    Broken{"PageStillMapped", Fault::kKeepPage, 1, "still mapped"},
                    Broken{"NoIntroduceEvent", Fault::kNoIntroduceEvent, 3, "no @introduceDomain"},
                    Broken{"NoReleaseEvent", Fault::kNoReleaseEvent, 3, "no @releaseDomain"},
                    Broken{"ReconnectIgnored", Fault::kIgnoreReconnect, 1, "A20"},
                    Broken{"StaleWatchesAfterRingReset", Fault::kKeepWatches, 1,
                           "never registered"},
                    Broken{"StaleInputAfterRingReset", Fault::kKeepInput, 1},
                    Broken{"LostWatches", Fault::kForgetWatches, 3},
                    Broken{"LostTransactions", Fault::kForgetTransactions, 3, "ENOENT"}),
    name_of);

}  // namespace
}  // namespace vxs::test::kept
