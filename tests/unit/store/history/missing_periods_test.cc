#include "store/history/format/missing_periods.hh"

#include <gtest/gtest.h>

#include "store/state/seq_jump.hh"

namespace vxs::store {
namespace {

TEST(MissingPeriods, OneCauseCannotDisplaceAnother) {
  const MissingPeriod damage{LossCause::kDamage, 1, 5, 10, 50};
  std::vector periods{damage};
  for (Seq seq = 6; seq < 1000; seq += 2) {
    add_missing_period(periods, {LossCause::kLag, seq, seq});
    add_missing_period(periods, {LossCause::kMaxSize, seq, seq + 1, 60, 70});
  }
  EXPECT_EQ(periods.size(), kMaxPeriodsPerCause + 2);
  EXPECT_EQ(periods.front(), damage);
  EXPECT_EQ(periods.back(), (MissingPeriod{LossCause::kMaxSize, 6, 999, 60, 70}));
}

TEST(MissingPeriods, RemovalSupersedesAnInterruptedOne) {
  std::vector<MissingPeriod> periods{{LossCause::kMaxSize, 1, 9, 10, 90}};
  const MissingPeriod damage{LossCause::kDamage, 6, 9, 50, 90};
  for (int i = 0; i < 2; ++i) add_missing_period(periods, damage);
  EXPECT_EQ(periods, (std::vector<MissingPeriod>{{LossCause::kMaxSize, 1, 5, 10, 50}, damage}));
}

TEST(MissingPeriods, StoredReasonsIdentifyTheirCause) {
  for (const LossInfo& info : kLossInfo)
    EXPECT_EQ(loss_info(cause_of_reason(info.reason)).name, info.name);
  EXPECT_EQ(cause_of_reason("journal and checkpoints were lost; state restored from the history"),
            LossCause::kJournalLost);
  EXPECT_EQ(cause_of_reason("not enough disk space for these changes"), LossCause::kLowDiskSpace);
  EXPECT_EQ(cause_of_reason("host rebooted"), LossCause::kUnknown);
}

TEST(MissingPeriods, SkippedNumbersAreNotRecords) {
  EXPECT_EQ(seq_distance(9, 5).records, 0U);
  EXPECT_FALSE(seq_distance(kSeqJump - 1, kSeqJump + 1).has_jump);
  EXPECT_EQ(seq_distance(5, 2 * kSeqJump + 9).records, 4U);
  EXPECT_EQ(seq_distance(9, kSeqJump + 5).records, 1U);
  EXPECT_TRUE(seq_distance(9, kSeqJump + 5).has_jump);
}

}  // namespace
}  // namespace vxs::store
