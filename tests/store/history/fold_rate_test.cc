#include "store/history/fold_rate.hh"

#include <gtest/gtest.h>

namespace vxs::history_test {
namespace {

using store::FoldRate;

// Submits `per_second` records per second for `seconds` and returns the resulting number of
// commits, assuming that every squashed commit is full.
double commits_of(FoldRate& rate, DomId domid, int per_second, int from_s, int seconds) {
  double commits = 0;
  for (int i = 0; i < per_second * seconds; ++i) {
    const std::int64_t time = from_s * 1'000'000LL + i * 1'000'000LL / per_second;
    commits += 1.0 / rate.next(domid, time, 0);
  }
  return commits;
}

TEST(FoldRate, DoesNotSquashWithinRate) {
  FoldRate rate(200);
  EXPECT_EQ(commits_of(rate, 5, 200, 0, 30), 200 * 30);
}

TEST(FoldRate, AllowsBurstOfOneSecond) {
  FoldRate rate(200);
  for (int i = 0; i < 200; ++i) EXPECT_EQ(rate.next(5, 1000, 0), 1U) << i;
  EXPECT_EQ(rate.next(5, 1000, 0), 4U);
  EXPECT_EQ(rate.next(5, 2'000'000, 0), 1U);
}

TEST(FoldRate, SquashesFloodDownToRate) {
  for (const int per_second : {300, 1000, 5000, 10'000}) {
    FoldRate rate(200);
    const double commits = commits_of(rate, 5, per_second, 0, 30);
    EXPECT_LE(commits, 200 * 31 + 200) << per_second;
    EXPECT_GE(commits, 100 * 30) << per_second;  // No excessive squashing.
  }
  FoldRate rate(200);
  commits_of(rate, 5, 100'000, 0, 1);
  EXPECT_EQ(rate.next(5, 1'000'000, 0), FoldRate::kMostFolded);
}

TEST(FoldRate, BudgetIsPerDomain) {
  FoldRate rate(200);
  commits_of(rate, 5, 100'000, 0, 1);
  EXPECT_EQ(rate.next(6, 1'000'000, 0), 1U);
}

TEST(FoldRate, LagCausesSquashingAndBackwardClockDoesNotRefill) {
  FoldRate rate(200);
  EXPECT_EQ(rate.next(5, 0, 500'000), 1U);
  EXPECT_EQ(rate.next(5, 0, 500'001), 4U);
  EXPECT_EQ(rate.next(5, 0, 3'000'000), 16U);
  EXPECT_EQ(rate.next(5, 0, 60'000'000), 64U);
  commits_of(rate, 5, 100'000, 10, 1);
  EXPECT_NE(rate.next(5, 0, 0), 1U);
  EXPECT_NE(rate.next(5, 1000, 0), 1U);
}

TEST(FoldRate, G1_Dom0IsSquashedOnlyWhenHistoryLags) {
  FoldRate rate(200);
  EXPECT_EQ(commits_of(rate, 0, 100'000, 0, 1), 100'000);
  EXPECT_EQ(rate.next(0, 1'000'000, 500'001), 4U);
}

// If the store runs in a separate domain, the toolstack need not be in dom0. In that case dom0 is
// an ordinary guest or does not exist.
TEST(FoldRate, G1_ExemptDomainsAreSquashedOnlyWhenHistoryLags) {
  FoldRate rate(200, {7, 3});
  EXPECT_EQ(commits_of(rate, 7, 100'000, 0, 1), 100'000);
  EXPECT_EQ(commits_of(rate, 3, 100'000, 0, 1), 100'000);
  EXPECT_LT(commits_of(rate, 0, 100'000, 0, 1), 2000);
  EXPECT_EQ(rate.next(7, 1'000'000, 500'001), 4U);
}

TEST(FoldRate, G3_LagCausedByOneDomainDoesNotSquashOthers) {
  FoldRate rate(200);
  commits_of(rate, 5, 1000, 0, 1);
  for (int i = 1000; i < 10'000; ++i) {
    const std::int64_t time = i * 1000LL;
    EXPECT_NE(rate.next(5, time, 3'000'000), 1U);
    if (i % 20 != 10) continue;
    EXPECT_EQ(rate.next(0, time, 3'000'000), 1U) << i;
    EXPECT_EQ(rate.next(6, time, 3'000'000), 1U) << i;
  }
}

// A few large commits cost as much as many small ones.
TEST(FoldRate, G3_LargeCommitsCountTowardsLag) {
  FoldRate rate(200);
  constexpr DomId kDeep = 5;
  for (int i = 0; i < 10; ++i) {
    (void)rate.next(kDeep, 0, 0);
    rate.charge({&kDeep, 1}, 100'000);
  }
  for (int i = 0; i < 1000; ++i) {
    const std::int64_t time = i * 10'000LL;
    const unsigned folded = rate.next(kDeep, time, 3'000'000);
    EXPECT_NE(folded, 1U) << i;
    rate.charge({&kDeep, 1}, 100'000);
    EXPECT_EQ(rate.next(0, time, 3'000'000), 1U) << i;
  }
}

TEST(FoldRate, ZeroRateDisablesSquashing) {
  FoldRate rate(0);
  for (int i = 0; i < 1000; ++i) ASSERT_EQ(rate.next(5, 0, 60'000'000), 1U);
}

}  // namespace
}  // namespace vxs::history_test
