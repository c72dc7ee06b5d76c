#include "store/history/guest_share.hh"

#include <gtest/gtest.h>

namespace vxs::history_test {
namespace {

using store::GuestShare;

constexpr std::int64_t kHourUs = GuestShare::kDayUs / 24;
constexpr std::int64_t kStartUs = 1'700'000'000'000'000;

class GuestShareTest : public testing::Test {
 protected:
  void known(DomId domid, Incarnation incarnation, std::uint8_t handle, std::int64_t time_us) {
    share.follow({.seq = 1,
                  .time_us = time_us,
                  .change = store::DomainKnown{
                      .domid = domid, .incarnation = incarnation, .handle = {handle}}});
  }
  void gone(DomId domid, std::int64_t time_us) {
    share.follow({.seq = 1, .time_us = time_us, .change = store::DomainGone{.domid = domid}});
  }

  GuestShare share{1000, 2400, {0}};  // Refills at 100 bytes per hour.
};

TEST_F(GuestShareTest, AllowsBurstThenRefillsAtDailyRate) {
  EXPECT_FALSE(share.is_beyond(5, 1, kStartUs));
  share.charge(5, 999);
  EXPECT_FALSE(share.is_beyond(5, 1, kStartUs));
  share.charge(5, 1);
  EXPECT_TRUE(share.is_beyond(5, 1, kStartUs));
  EXPECT_FALSE(share.is_beyond(6, 1, kStartUs)) << "the quota is per guest";
  EXPECT_TRUE(share.is_beyond(5, 1, kStartUs + 2 * kHourUs))
      << "hysteresis must keep the guest over quota";
  EXPECT_FALSE(share.is_beyond(5, 1, kStartUs + 3 * kHourUs))
      << "300 of 1,000 bytes are available again";
}

// The quota is checked so often that each check refills less than one byte.
TEST_F(GuestShareTest, FrequentChecksDoNotLoseRefill) {
  (void)share.is_beyond(5, 1, kStartUs);
  share.charge(5, 1000);
  const std::int64_t step = 1'000'000;
  for (std::int64_t at = 0; at < 3 * kHourUs; at += step)
    (void)share.is_beyond(5, 1, kStartUs + at);
  EXPECT_FALSE(share.is_beyond(5, 1, kStartUs + 3 * kHourUs));
}

TEST_F(GuestShareTest, ReportsGuestOnlyOnce) {
  (void)share.is_beyond(5, 1, kStartUs);
  for (int day = 0; day < 5; ++day) {
    share.charge(5, 2000);
    (void)share.is_beyond(5, 1, kStartUs + day * GuestShare::kDayUs);
  }
  EXPECT_EQ(share.take_news(), std::vector<DomId>{5});
  EXPECT_TRUE(share.take_news().empty());
}

TEST_F(GuestShareTest, ControlDomainIsExempt) {
  EXPECT_FALSE(share.is_beyond(0, 0, kStartUs));
  share.charge(0, 1e9);
  EXPECT_FALSE(share.is_beyond(0, 0, kStartUs));
  GuestShare unlimited(0, 0, {});
  EXPECT_FALSE(unlimited.is_beyond(5, 1, kStartUs));
  unlimited.charge(5, 1e9);
  EXPECT_FALSE(unlimited.is_beyond(5, 1, kStartUs));
}

// Otherwise a guest could evade the quota by rebooting every few seconds.
TEST_F(GuestShareTest, RebootDoesNotResetQuota) {
  known(5, 1, 77, kStartUs);
  EXPECT_FALSE(share.is_beyond(5, 1, kStartUs));
  share.charge(5, 1000);
  EXPECT_TRUE(share.is_beyond(5, 1, kStartUs));
  gone(5, kStartUs);
  known(6, 2, 77, kStartUs);
  EXPECT_TRUE(share.is_beyond(6, 2, kStartUs));
  known(5, 3, 78, kStartUs);
  EXPECT_FALSE(share.is_beyond(5, 3, kStartUs)) << "a different guest reuses the domid";
  gone(6, kStartUs);
  known(6, 4, 77, kStartUs + GuestShare::kDayUs);
  EXPECT_FALSE(share.is_beyond(6, 4, kStartUs + GuestShare::kDayUs)) << "a day later";
}

TEST_F(GuestShareTest, ChangingTheHandleDoesNotResetTheQuota) {
  known(5, 1, 77, kStartUs);
  share.charge(5, 1000);
  known(5, 1, 0xde, kStartUs);  // xenopsd does this before destroying a domain.
  EXPECT_TRUE(share.is_beyond(5, 1, kStartUs));
  gone(5, kStartUs);
  known(6, 2, 77, kStartUs);
  EXPECT_TRUE(share.is_beyond(6, 2, kStartUs)) << "after a reboot";
  known(7, 3, 1, kStartUs);
  known(6, 2, 2, kStartUs);
  known(7, 3, 77, kStartUs);
  EXPECT_TRUE(share.is_beyond(7, 3, kStartUs)) << "after a localhost migration";
}

TEST_F(GuestShareTest, OverQuotaStateSurvivesRestart) {
  (void)share.is_beyond(5, 9, kStartUs);
  share.charge(5, 1000);
  (void)share.is_beyond(5, 9, kStartUs);
  GuestShare next(1000, 2400, {0});
  for (const auto& guest : share.beyond()) next.restore(guest);
  next.follow({.seq = 1,
               .time_us = kStartUs,
               .change = store::DomainKnown{.domid = 5, .incarnation = 9, .handle = {77}}});
  EXPECT_TRUE(next.is_beyond(5, 9, kStartUs));
  EXPECT_TRUE(next.take_news().empty()) << "the guest was already reported";
  EXPECT_FALSE(next.is_beyond(5, 10, kStartUs)) << "a new domain instance has its own quota";
}

TEST_F(GuestShareTest, RebootAfterRestartDoesNotResetQuota) {
  known(5, 1, 77, kStartUs);
  (void)share.is_beyond(5, 1, kStartUs);
  share.charge(5, 1000);
  (void)share.is_beyond(5, 1, kStartUs);
  const auto beyond = share.beyond();
  share = GuestShare(1000, 2400, {0});
  for (const auto& guest : beyond) share.restore(guest);
  gone(5, kStartUs);
  known(6, 2, 77, kStartUs);
  EXPECT_TRUE(share.is_beyond(6, 2, kStartUs));
}

// The log message recommends raising the quota, so doing that must take effect immediately.
TEST_F(GuestShareTest, QuotaIncreaseIsAvailableImmediately) {
  (void)share.is_beyond(5, 1, kStartUs);
  share.charge(5, 1000);
  (void)share.is_beyond(5, 1, kStartUs);
  GuestShare raised(16'000, 2400, {0});
  for (const auto& guest : share.beyond()) raised.restore(guest);
  EXPECT_TRUE(raised.beyond().empty());
  EXPECT_FALSE(raised.is_beyond(5, 1, kStartUs));
  raised.charge(5, 15'000);
  EXPECT_TRUE(raised.is_beyond(5, 1, kStartUs)) << "only the increase is available";
  EXPECT_EQ(raised.take_news(), std::vector<DomId>{5});
}

}  // namespace
}  // namespace vxs::history_test
