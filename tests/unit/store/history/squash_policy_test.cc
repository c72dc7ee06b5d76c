// Tests SquashPolicy. IDs such as G1 in test names refer to docs/internals/conformance.md.

#include "store/history/writer/squash_policy.hh"

#include <gtest/gtest.h>

namespace vxs::history_test {
namespace {

using store::SquashPolicy;

// Submits `per_second` records per second for `seconds` and returns the resulting number of
// commits, assuming that every squashed commit is full.
double count_commits(SquashPolicy& policy, DomId domid, int per_second, int start_s, int seconds) {
  double commits = 0;
  for (int i = 0; i < per_second * seconds; ++i) {
    const std::int64_t time = start_s * 1'000'000LL + i * 1'000'000LL / per_second;
    commits += 1.0 / policy.admit(domid, time, 0);
  }
  return commits;
}

TEST(SquashPolicy, DoesNotSquashWithinRate) {
  SquashPolicy policy(200);
  EXPECT_EQ(count_commits(policy, 5, 200, 0, 30), 200 * 30);
}

TEST(SquashPolicy, AllowsBurstOfOneSecond) {
  SquashPolicy policy(200);
  for (int i = 0; i < 200; ++i) EXPECT_EQ(policy.admit(5, 1000, 0), 1U) << i;
  EXPECT_EQ(policy.admit(5, 1000, 0), 4U);
  EXPECT_EQ(policy.admit(5, 2'000'000, 0), 1U);
}

TEST(SquashPolicy, SquashesFloodDownToRate) {
  for (const int per_second : {300, 1000, 5000, 10'000}) {
    SquashPolicy policy(200);
    const double commits = count_commits(policy, 5, per_second, 0, 30);
    EXPECT_LE(commits, 200 * 31 + 200) << per_second;
    EXPECT_GE(commits, 100 * 30) << per_second;  // No excessive squashing.
  }
  SquashPolicy policy(200);
  count_commits(policy, 5, 100'000, 0, 1);
  EXPECT_EQ(policy.admit(5, 1'000'000, 0), SquashPolicy::kMaxSquashedRecords);
}

TEST(SquashPolicy, BudgetIsPerDomain) {
  SquashPolicy policy(200);
  count_commits(policy, 5, 100'000, 0, 1);
  EXPECT_EQ(policy.admit(6, 1'000'000, 0), 1U);
}

TEST(SquashPolicy, LagCausesSquashingAndBackwardClockDoesNotRefill) {
  SquashPolicy policy(200);
  EXPECT_EQ(policy.admit(5, 0, 500'000), 1U);
  EXPECT_EQ(policy.admit(5, 0, 500'001), 4U);
  EXPECT_EQ(policy.admit(5, 0, 3'000'000), 16U);
  EXPECT_EQ(policy.admit(5, 0, 60'000'000), 64U);
  count_commits(policy, 5, 100'000, 10, 1);
  EXPECT_NE(policy.admit(5, 0, 0), 1U);
  EXPECT_NE(policy.admit(5, 1000, 0), 1U);
}

TEST(SquashPolicy, G1_Dom0IsSquashedOnlyWhenHistoryLags) {
  SquashPolicy policy(200);
  EXPECT_EQ(count_commits(policy, 0, 100'000, 0, 1), 100'000);
  EXPECT_EQ(policy.admit(0, 1'000'000, 500'001), 4U);
}

// If the store runs in a separate domain, the toolstack need not be in dom0. In that case dom0 is
// an ordinary guest or does not exist.
TEST(SquashPolicy, G1_ExemptDomainsAreSquashedOnlyWhenHistoryLags) {
  SquashPolicy policy(200, {7, 3});
  EXPECT_EQ(count_commits(policy, 7, 100'000, 0, 1), 100'000);
  EXPECT_EQ(count_commits(policy, 3, 100'000, 0, 1), 100'000);
  EXPECT_LT(count_commits(policy, 0, 100'000, 0, 1), 2000);
  EXPECT_EQ(policy.admit(7, 1'000'000, 500'001), 4U);
}

TEST(SquashPolicy, G3_LagCausedByOneDomainDoesNotSquashOthers) {
  SquashPolicy policy(200);
  count_commits(policy, 5, 1000, 0, 1);
  for (int i = 1000; i < 10'000; ++i) {
    const std::int64_t time = i * 1000LL;
    EXPECT_NE(policy.admit(5, time, 3'000'000), 1U);
    if (i % 20 != 10) continue;
    EXPECT_EQ(policy.admit(0, time, 3'000'000), 1U) << i;
    EXPECT_EQ(policy.admit(6, time, 3'000'000), 1U) << i;
  }
}

// A few large commits cost as much as many small ones.
TEST(SquashPolicy, G3_LargeCommitsCountTowardsLag) {
  SquashPolicy policy(200);
  constexpr DomId kDeepWriter = 5;
  for (int i = 0; i < 10; ++i) {
    (void)policy.admit(kDeepWriter, 0, 0);
    policy.charge({&kDeepWriter, 1}, 100'000);
  }
  for (int i = 0; i < 1000; ++i) {
    const std::int64_t time = i * 10'000LL;
    const unsigned squash_limit = policy.admit(kDeepWriter, time, 3'000'000);
    EXPECT_NE(squash_limit, 1U) << i;
    policy.charge({&kDeepWriter, 1}, 100'000);
    EXPECT_EQ(policy.admit(0, time, 3'000'000), 1U) << i;
  }
}

TEST(SquashPolicy, ZeroRateDisablesSquashing) {
  SquashPolicy policy(0);
  for (int i = 0; i < 1000; ++i) ASSERT_EQ(policy.admit(5, 0, 60'000'000), 1U);
}

}  // namespace
}  // namespace vxs::history_test
