#include "store/history/writer/history_quota.hh"

#include <gtest/gtest.h>

namespace vxs::history_test {
namespace {

using store::HistoryQuota;

constexpr std::int64_t kHourUs = HistoryQuota::kDayUs / 24;
constexpr std::int64_t kStartUs = 1'700'000'000'000'000;

class HistoryQuotaTest : public testing::Test {
 protected:
  void add_domain(DomId domid, Incarnation incarnation, std::uint8_t handle, std::int64_t time_us) {
    quota.track_lifecycle({.seq = 1,
                           .time_us = time_us,
                           .change = store::DomainDiscovered{
                               .domid = domid, .incarnation = incarnation, .handle = {handle}}});
  }
  void remove_domain(DomId domid, std::int64_t time_us) {
    quota.track_lifecycle(
        {.seq = 1, .time_us = time_us, .change = store::DomainRemoved{.domid = domid}});
  }

  HistoryQuota quota{1000, 2400, {0}};  // Refills at 100 bytes per hour.
};

TEST_F(HistoryQuotaTest, AllowsBurstThenRefillsAtDailyRate) {
  EXPECT_FALSE(quota.is_over_quota(5, 1, kStartUs));
  quota.charge(5, 999);
  EXPECT_FALSE(quota.is_over_quota(5, 1, kStartUs));
  quota.charge(5, 1);
  EXPECT_TRUE(quota.is_over_quota(5, 1, kStartUs));
  EXPECT_FALSE(quota.is_over_quota(6, 1, kStartUs)) << "the quota is per guest";
  EXPECT_TRUE(quota.is_over_quota(5, 1, kStartUs + 2 * kHourUs))
      << "hysteresis must keep the guest over quota";
  EXPECT_FALSE(quota.is_over_quota(5, 1, kStartUs + 3 * kHourUs))
      << "300 of 1,000 bytes are available again";
}

// The quota is checked so often that each check refills less than one byte.
TEST_F(HistoryQuotaTest, FrequentChecksDoNotLoseRefill) {
  (void)quota.is_over_quota(5, 1, kStartUs);
  quota.charge(5, 1000);
  const std::int64_t step = 1'000'000;
  for (std::int64_t offset_us = 0; offset_us < 3 * kHourUs; offset_us += step)
    (void)quota.is_over_quota(5, 1, kStartUs + offset_us);
  EXPECT_FALSE(quota.is_over_quota(5, 1, kStartUs + 3 * kHourUs));
}

TEST_F(HistoryQuotaTest, ReportsGuestOnlyOnce) {
  (void)quota.is_over_quota(5, 1, kStartUs);
  for (int day = 0; day < 5; ++day) {
    quota.charge(5, 2000);
    (void)quota.is_over_quota(5, 1, kStartUs + day * HistoryQuota::kDayUs);
  }
  EXPECT_EQ(quota.take_newly_over_quota(), std::vector<DomId>{5});
  EXPECT_TRUE(quota.take_newly_over_quota().empty());
}

TEST_F(HistoryQuotaTest, ControlDomainIsExempt) {
  EXPECT_FALSE(quota.is_over_quota(0, 0, kStartUs));
  quota.charge(0, 1e9);
  EXPECT_FALSE(quota.is_over_quota(0, 0, kStartUs));
  HistoryQuota unlimited(0, 0, {});
  EXPECT_FALSE(unlimited.is_over_quota(5, 1, kStartUs));
  unlimited.charge(5, 1e9);
  EXPECT_FALSE(unlimited.is_over_quota(5, 1, kStartUs));
}

// If a reboot reset the quota, a guest could evade it by rebooting every few seconds.
TEST_F(HistoryQuotaTest, RebootDoesNotResetQuota) {
  add_domain(5, 1, 77, kStartUs);
  EXPECT_FALSE(quota.is_over_quota(5, 1, kStartUs));
  quota.charge(5, 1000);
  EXPECT_TRUE(quota.is_over_quota(5, 1, kStartUs));
  remove_domain(5, kStartUs);
  add_domain(6, 2, 77, kStartUs);
  EXPECT_TRUE(quota.is_over_quota(6, 2, kStartUs));
  add_domain(5, 3, 78, kStartUs);
  EXPECT_FALSE(quota.is_over_quota(5, 3, kStartUs)) << "a different guest reuses the domid";
  remove_domain(6, kStartUs);
  add_domain(6, 4, 77, kStartUs + HistoryQuota::kDayUs);
  EXPECT_FALSE(quota.is_over_quota(6, 4, kStartUs + HistoryQuota::kDayUs)) << "a day later";
}

TEST_F(HistoryQuotaTest, ChangingTheHandleDoesNotResetTheQuota) {
  add_domain(5, 1, 77, kStartUs);
  quota.charge(5, 1000);
  add_domain(5, 1, 0xde, kStartUs);  // xenopsd does this before destroying a domain.
  EXPECT_TRUE(quota.is_over_quota(5, 1, kStartUs));
  remove_domain(5, kStartUs);
  add_domain(6, 2, 77, kStartUs);
  EXPECT_TRUE(quota.is_over_quota(6, 2, kStartUs)) << "after a reboot";
  add_domain(7, 3, 1, kStartUs);
  add_domain(6, 2, 2, kStartUs);
  add_domain(7, 3, 77, kStartUs);
  EXPECT_TRUE(quota.is_over_quota(7, 3, kStartUs)) << "after a localhost migration";
}

TEST_F(HistoryQuotaTest, OverQuotaStateSurvivesRestart) {
  (void)quota.is_over_quota(5, 9, kStartUs);
  quota.charge(5, 1000);
  (void)quota.is_over_quota(5, 9, kStartUs);
  HistoryQuota restarted(1000, 2400, {0});
  for (const auto& guest : quota.over_quota_guests()) restarted.restore(guest);
  restarted.track_lifecycle(
      {.seq = 1,
       .time_us = kStartUs,
       .change = store::DomainDiscovered{.domid = 5, .incarnation = 9, .handle = {77}}});
  EXPECT_TRUE(restarted.is_over_quota(5, 9, kStartUs));
  EXPECT_TRUE(restarted.take_newly_over_quota().empty()) << "the guest was already reported";
  EXPECT_FALSE(restarted.is_over_quota(5, 10, kStartUs))
      << "a new domain instance has its own quota";
}

TEST_F(HistoryQuotaTest, RebootAfterRestartDoesNotResetQuota) {
  add_domain(5, 1, 77, kStartUs);
  (void)quota.is_over_quota(5, 1, kStartUs);
  quota.charge(5, 1000);
  (void)quota.is_over_quota(5, 1, kStartUs);
  const auto over_quota = quota.over_quota_guests();
  quota = HistoryQuota(1000, 2400, {0});
  for (const auto& guest : over_quota) quota.restore(guest);
  remove_domain(5, kStartUs);
  add_domain(6, 2, 77, kStartUs);
  EXPECT_TRUE(quota.is_over_quota(6, 2, kStartUs));
}

// Regression test: after max-size was lowered, snapshots omitted the values of dom0.
TEST_F(HistoryQuotaTest, Bug_ControlDomainHasNoSavedUsage) {
  add_domain(0, 0, 77, kStartUs);
  quota.charge(0, 1000);
  EXPECT_TRUE(quota.guests_to_save().empty());
  quota.restore({0, 0, 1000, {}});
  EXPECT_FALSE(quota.is_over_quota(0));
}

// The log message recommends raising the quota, so doing that must take effect immediately.
TEST_F(HistoryQuotaTest, QuotaIncreaseIsAvailableImmediately) {
  (void)quota.is_over_quota(5, 1, kStartUs);
  quota.charge(5, 1000);
  (void)quota.is_over_quota(5, 1, kStartUs);
  HistoryQuota raised(16'000, 2400, {0});
  for (const auto& guest : quota.over_quota_guests()) raised.restore(guest);
  EXPECT_TRUE(raised.over_quota_guests().empty());
  EXPECT_FALSE(raised.is_over_quota(5, 1, kStartUs));
  raised.charge(5, 15'000);
  EXPECT_TRUE(raised.is_over_quota(5, 1, kStartUs)) << "only the increase is available";
  EXPECT_EQ(raised.take_newly_over_quota(), std::vector<DomId>{5});
}

}  // namespace
}  // namespace vxs::history_test
