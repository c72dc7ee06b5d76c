// Unit tests for Accounts: usage accounting, quota checks and throttling.
//
// IDs such as G2 in test names refer to docs/internals/conformance.md.
#include "daemon/server/quotas/accounts.hh"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/daemon/core_fixture.hh"

namespace vxs::test {
namespace {

using config::Quota;
using daemon::Account;
using daemon::Accounts;
using daemon::RequestInFlight;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using transactions::Owner;

class AccountsTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kBudget = 1'000'000;

  std::vector<std::string> throttle_changes() {
    std::vector<std::string> changes;
    accounts.apply_throttling([&](DomId domid, bool throttled) {
      changes.push_back((throttled ? "throttle " : "resume ") + std::to_string(domid));
    });
    return changes;
  }

  void set_limit(Quota quota, std::uint32_t value) {
    limits[quota] = value;
    accounts.set_limits({5, 1}, limits);
  }

  ManualClock clock;
  CollectingObserver observer;
  config::QuotaSettings limits;
  daemon::Domains domains{0, {}};
  Accounts accounts{clock, observer, domains, kBudget};
  std::shared_ptr<Account> guest = accounts.open({5, 1}, limits);
};

TEST_F(AccountsTest, G2_LimitsAreInclusiveAndZeroIsUnlimited) {
  set_limit(Quota::kWatches, 3);
  guest->add_watches(2, 0);
  EXPECT_TRUE(guest->fits(Quota::kWatches, 1));
  EXPECT_FALSE(guest->fits(Quota::kWatches, 2));
  set_limit(Quota::kWatches, 0);  // G1
  EXPECT_TRUE(guest->fits(Quota::kWatches, 1'000'000));
  set_limit(Quota::kNodePermissions, 5);
  EXPECT_TRUE(guest->allows(Quota::kNodePermissions, 5));
  EXPECT_FALSE(guest->allows(Quota::kNodePermissions, 6));
}

TEST_F(AccountsTest, G5_ThrottlesAtOutstandingLimitAndResumesBelowIt) {
  std::vector<daemon::RequestRef> requests;
  for (int i = 0; i < 19; ++i) requests.push_back(std::make_shared<RequestInFlight>(guest));
  EXPECT_THAT(throttle_changes(), IsEmpty());
  requests.push_back(std::make_shared<RequestInFlight>(guest));
  EXPECT_EQ(guest->throttle_reasons(), daemon::kThrottleOutstanding);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
  EXPECT_THAT(throttle_changes(), IsEmpty());
  const daemon::RequestRef also_held = requests.back();
  requests.pop_back();
  EXPECT_THAT(throttle_changes(), IsEmpty());  // also_held still references the request
  requests.pop_back();
  EXPECT_THAT(throttle_changes(), ElementsAre("resume 5"));
  EXPECT_EQ(guest->usage(Quota::kOutstanding).peak, 20U);
}

TEST_F(AccountsTest, G5_AccountThatIsOpenedAtItsLimitIsThrottled) {
  const RequestInFlight earlier(guest);
  limits[Quota::kOutstanding] = 1;
  EXPECT_EQ(accounts.open({5, 1}, limits), guest);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
}

TEST_F(AccountsTest, G6_MemoryUsageIsSumOfComponents) {
  guest->add_nodes(2, 100);
  guest->add_watches(1, 20);
  guest->add_transactions(1, 300);
  guest->add_queued(4000);
  EXPECT_EQ(guest->usage(Quota::kMemory).used, 4420U);
  guest->add_queued(-4000);
  guest->add_transactions(-1, -300);
  EXPECT_EQ(guest->usage(Quota::kMemory).used, 120U);
  EXPECT_EQ(guest->usage(Quota::kMemory).peak, 4420U);
  EXPECT_EQ(guest->usage(Quota::kTransactions).used, 0U);
  EXPECT_EQ(guest->usage(Quota::kTransactions).peak, 1U);
}

TEST_F(AccountsTest, G6_ThrottlesAboveMemoryLimitOnlyWhileOutputIsQueued) {
  set_limit(Quota::kMemory, 1000);
  guest->add_nodes(1, 990);
  guest->add_queued(10);
  EXPECT_EQ(guest->throttle_reasons(), 0);  // exactly at the limit
  guest->add_queued(1);
  EXPECT_EQ(guest->throttle_reasons(), daemon::kThrottleMemory);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
  guest->add_queued(-11);
  EXPECT_THAT(throttle_changes(), ElementsAre("resume 5"));
  // Nodes that dom0 assigns to the guest (G4) must not cause throttling. A throttled guest's
  // requests are not read, so it could never remove those nodes.
  guest->add_nodes(1, 5000);
  EXPECT_THAT(throttle_changes(), IsEmpty());
}

TEST_F(AccountsTest, G6_SoftMemoryLimitWarnsOncePer10Seconds) {
  set_limit(Quota::kSoftMemory, 1000);
  guest->add_nodes(1, 1000);
  EXPECT_THAT(observer.warnings, IsEmpty());
  guest->add_nodes(0, 1);
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("soft-memory quota of 1000 B")));
  guest->add_nodes(0, -1);
  clock.now_us += 9'999'999;
  guest->add_nodes(0, 1);
  EXPECT_EQ(observer.warnings.size(), 1U);
  guest->add_nodes(0, -1);
  clock.now_us += 1;
  guest->add_nodes(0, 1);
  EXPECT_EQ(observer.warnings.size(), 2U);
  EXPECT_EQ(guest->usage(Quota::kSoftMemory).exceeded, 3U);
}

TEST_F(AccountsTest, G6_CountsEveryQuotaHitButLogsOncePer10Seconds) {
  for (int i = 0; i < 1000; ++i) guest->record_exceeded(Quota::kNodes);
  EXPECT_EQ(guest->usage(Quota::kNodes).exceeded, 1000U);
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("domain 5 exceeded its nodes quota")));
  const auto other = accounts.open({6, 1}, limits);
  other->record_exceeded(Quota::kNodes);  // the rate limit is per domain
  EXPECT_EQ(observer.warnings.size(), 2U);
}

TEST_F(AccountsTest, E13_ThrottlesAtZeroCreditsUntilTheyRefill) {
  clock.now_us = 10'000'000;
  for (Seq seq = 1; seq <= 4; ++seq) guest->charge_credit(clock.now_us, seq);
  EXPECT_EQ(guest->throttle_reasons(), 0);
  guest->charge_credit(clock.now_us, 5);
  EXPECT_EQ(guest->throttle_reasons(), daemon::kThrottleCredits);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
  EXPECT_EQ(accounts.next_deadline_us(), 10'000'000 + Account::kCreditIntervalUs);
  clock.now_us += Account::kCreditIntervalUs - 1;
  accounts.advance(0);
  EXPECT_THAT(throttle_changes(), IsEmpty());
  clock.now_us += 1;
  accounts.advance(0);
  EXPECT_THAT(throttle_changes(), ElementsAre("resume 5"));
  EXPECT_EQ(accounts.next_deadline_us(), std::nullopt);
  clock.now_us += 3600'000'000;
  accounts.advance(0);
  EXPECT_EQ(guest->credits(), Account::kMaxCredits);  // capped at the burst size
}

TEST_F(AccountsTest, E13_CreditsDoNotApplyWithoutRing) {
  const auto dom0 = std::make_shared<Account>(accounts, Owner{0, 0});
  for (Seq seq = 1; seq <= 100; ++seq) dom0->charge_credit(clock.now_us, seq);
  EXPECT_EQ(dom0->throttle_reasons(), 0);
}

TEST_F(AccountsTest, ThrottlesAfterJournalShareIsUsedUntilSpaceIsFreed) {
  const auto quiet = accounts.open({6, 1}, limits);
  guest->record_write(400'000, 500'000);
  EXPECT_FALSE(accounts.journal_space_low());
  guest->record_write(10, 500'001);  // the journal is now more than half full
  EXPECT_TRUE(accounts.journal_space_low());
  EXPECT_EQ(accounts.journal_share(), (kBudget / 8 * 5 - 500'001) / 2);
  guest->record_write(accounts.journal_share() - 11, 600'000);
  EXPECT_EQ(guest->throttle_reasons(), 0);
  guest->record_write(1, 600'000);
  EXPECT_EQ(guest->throttle_reasons(), daemon::kThrottleJournal);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
  quiet->record_write(100, 650'000);
  EXPECT_EQ(quiet->throttle_reasons(), 0);
  accounts.advance(600'000);  // space was freed, so the shares are recalculated
  EXPECT_THAT(throttle_changes(), ElementsAre("resume 5"));
  guest->record_write(accounts.journal_share(), 610'000);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
  accounts.advance(100'000);
  EXPECT_THAT(throttle_changes(), ElementsAre("resume 5"));
  EXPECT_FALSE(accounts.journal_space_low());
}

TEST_F(AccountsTest, HeavyWritersLeaveThreeEighthsOfJournalFree) {
  std::vector<std::shared_ptr<Account>> guests{guest};
  for (DomId domid = 6; domid < 106; ++domid) guests.push_back(accounts.open({domid, 1}, limits));
  std::uint64_t bytes = kBudget / 2 + 1;
  for (bool progress = true; progress;) {
    progress = false;
    for (const auto& account : guests) {
      if (account->throttle_reasons() != 0) continue;
      progress = true;
      account->record_write(100, bytes);
      bytes += 100;
    }
  }
  EXPECT_LE(bytes, kBudget / 8 * 5 + 101 * 100);
  EXPECT_GE(bytes, kBudget / 8 * 5 - 101 * 100);
}

TEST_F(AccountsTest, G4_ChecksJournalSpaceBeforeAppend) {
  const auto quiet = accounts.open({6, 1}, limits);
  using Space = daemon::Accounts::Space;
  EXPECT_EQ(accounts.check_space(*guest, 600'000, 125'000), Space::kFits);
  EXPECT_EQ(accounts.check_space(*guest, 600'000, 200'000), Space::kLater);
  EXPECT_EQ(accounts.check_space(*guest, 700'000, 125'000), Space::kNever);
  // When space is low, the guest's share applies, but its first small record always fits.
  guest->record_write(1, 600'000);
  EXPECT_EQ(accounts.check_space(*guest, 10'000, 600'000), Space::kFits);
  EXPECT_EQ(accounts.check_space(*guest, 30'000, 600'000), Space::kLater);
  guest->record_write(10'000, 650'000);
  EXPECT_EQ(accounts.check_space(*guest, 5'000, 650'000), Space::kLater);
  // A guest that has written little is not held up by the usage of other guests.
  EXPECT_EQ(accounts.check_space(*quiet, 30'000, 650'000), Space::kFits);
  EXPECT_EQ(accounts.check_space(*quiet, 8'000, 749'000), Space::kLater)
      << "the remaining space is reserved";
}

TEST_F(AccountsTest, G3_ThrottlesGuestsWhenHistoryLags) {
  const auto quiet = accounts.open({6, 1}, limits);
  accounts.add_history_backlog(1, kBudget);  // ignored until the first trim_history_backlog()
  accounts.advance(0);
  EXPECT_FALSE(accounts.journal_space_low());
  accounts.trim_history_backlog(1);
  for (Seq seq = 2; seq <= 100; ++seq) {
    accounts.add_history_backlog(seq, kBudget / 100);
    guest->record_write(kBudget / 100, 10'000);
  }
  EXPECT_EQ(guest->throttle_reasons(), daemon::kThrottleJournal);
  EXPECT_EQ(quiet->throttle_reasons(), 0);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
  accounts.trim_history_backlog(100);
  accounts.advance(10'000);
  EXPECT_THAT(throttle_changes(), ElementsAre("resume 5"));
}

TEST_F(AccountsTest, C13_IncarnationsOfOneDomidHaveSeparateAccounts) {
  store::PermTable table;
  store::TreeStats stats;
  const auto owned_by = [&](DomId domid, Incarnation incarnation) {
    const std::vector<protocol::PermEntry> entries{{.domid = domid, .incarnation = incarnation}};
    return table.intern(entries);
  };
  transactions::Head head(stats, table,
                          store::Tree(stats, owned_by(0, 0), owned_by(0, 0), owned_by(0, 0)), 0);
  accounts.add_tree(head.tree());
  head.set_ledger(&accounts);
  const auto create = [&](std::string_view path, store::PermRef perms) {
    const store::Change change{
        .kind = store::ChangeKind::kCreate, .path = path, .value = {}, .perms = std::move(perms)};
    ASSERT_TRUE(head.commit(std::span(&change, 1), head.seq() + 1, 0));
  };
  create("/a", owned_by(5, 1));
  create("/b", owned_by(5, 2));
  EXPECT_EQ(guest->usage(Quota::kNodes).used, 1U);
  EXPECT_EQ(accounts.find({5, 2})->usage(Quota::kNodes).used, 1U);
  EXPECT_EQ(accounts.find_open(5), guest.get());
  EXPECT_THAT(accounts.check(head.tree()), IsEmpty());

  accounts.close({5, 1});  // G10: the account remains until its nodes are removed
  EXPECT_EQ(accounts.find_open(5), nullptr);
  ASSERT_NE(accounts.find({5, 1}), nullptr);
  const store::Change removal{
      .kind = store::ChangeKind::kRemove, .path = "/a", .value = {}, .perms = {}};
  ASSERT_TRUE(head.commit(std::span(&removal, 1), head.seq() + 1, 0));
  EXPECT_EQ(accounts.find({5, 1}), nullptr);
  EXPECT_THAT(accounts.check(head.tree()), IsEmpty());

  guest.reset();
  const auto next = accounts.open({5, 3}, limits);  // inherits no usage
  EXPECT_EQ(next->usage(Quota::kNodes).used, 0U);
  EXPECT_EQ(next->usage(Quota::kMemory).used, 0U);
}

TEST_F(AccountsTest, H2_CheckReportsAccountingMismatch) {
  store::PermTable table;
  store::TreeStats stats;
  const std::vector<protocol::PermEntry> entries{{.domid = 0}};
  const auto perms = table.intern(entries);
  const store::Tree tree(stats, perms, perms, perms);
  accounts.add_tree(tree);
  EXPECT_THAT(accounts.check(tree), IsEmpty());
  guest->add_nodes(1, 30);
  EXPECT_THAT(
      accounts.check(tree),
      ElementsAre("domain 5: node accounting mismatch: recorded 1 (30 bytes), actual 0 (0 bytes)"));
}

TEST_F(AccountsTest, I10_E13_TracesCreditChargesAndThrottling) {
  observer.enable_trace(logging::TraceSwitch::kWrl);
  for (Seq seq = 1; seq <= 5; ++seq) guest->charge_credit(clock.now_us, seq);
  guest->charge_credit(clock.now_us, 5);  // commit 5 was already charged
  EXPECT_THAT(observer.traced,
              ElementsAre(HasSubstr("5 charged for commit 1,"), HasSubstr("credits left: 3"),
                          HasSubstr("credits left: 2"), HasSubstr("credits left: 1"),
                          HasSubstr("credits left: 0")));
  observer.traced.clear();
  (void)throttle_changes();
  clock.now_us += Account::kCreditIntervalUs;
  accounts.advance(0);
  (void)throttle_changes();
  EXPECT_THAT(observer.traced, ElementsAre("5 throttled: credits", "5 resumed"));
  observer.traced.clear();
  accounts.advance(kBudget / 8 * 5 - 500);  // leaves a share of 500 bytes
  guest->record_write(500, kBudget / 8 * 5 - 500);
  (void)throttle_changes();
  EXPECT_THAT(observer.traced,
              ElementsAre("5 has used 500 of its 500-byte share of the nearly full journal",
                          "5 throttled: journal"));
}

TEST_F(AccountsTest, H2_PeakUsageCoversOnlyGuestsAndCanBeReset) {
  accounts.open({6, 1}, limits)->add_watches(70, 0);
  guest->add_watches(50, 0);
  guest->add_watches(-40, 0);
  accounts.open({0, 0}, limits)->add_watches(1000, 0);
  EXPECT_EQ(accounts.peak(Quota::kWatches), 70U);
  accounts.close({6, 1});
  EXPECT_EQ(accounts.peak(Quota::kWatches), 70U);  // the peak outlives the account
  accounts.reset_peaks();
  EXPECT_EQ(accounts.peak(Quota::kWatches), 10U);
  EXPECT_EQ(guest->usage(Quota::kWatches).peak, 10U);
}

TEST_F(AccountsTest, ClosedAccountReportsNoThrottleChanges) {
  guest->charge_credit(clock.now_us, 1);
  std::vector<daemon::RequestRef> requests;
  for (int i = 0; i < 20; ++i) requests.push_back(std::make_shared<RequestInFlight>(guest));
  accounts.close({5, 1});
  EXPECT_THAT(throttle_changes(), IsEmpty());
  requests.clear();
  EXPECT_THAT(throttle_changes(), IsEmpty());
  EXPECT_EQ(guest->usage(Quota::kOutstanding).used, 0U);
}

// Regression test: a reopened account stayed throttled indefinitely, because closed accounts do not
// regain credits.
TEST_F(AccountsTest, Bug_ReopenedAccountHasFullCredits) {
  set_limit(Quota::kSoftMemory, 1000);
  guest->add_nodes(1, 2000);  // the nodes keep the account alive after close()
  for (Seq seq = 1; seq <= 10; ++seq) guest->charge_credit(clock.now_us, seq);
  EXPECT_EQ(guest->throttle_reasons(), daemon::kThrottleCredits);
  accounts.close({5, 1});
  clock.now_us += 1'000;
  const auto reopened = accounts.open({5, 1}, limits);
  ASSERT_EQ(reopened, guest);
  EXPECT_EQ(reopened->credits(), Account::kMaxCredits);
  EXPECT_EQ(reopened->throttle_reasons(), 0);
  EXPECT_THAT(throttle_changes(), IsEmpty());
  clock.now_us += 10'000'000;
  observer.warnings.clear();
  reopened->add_nodes(0, 1);
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("soft-memory")));
}

TEST_F(AccountsTest, E13_RestoredCreditsRefillLikeTheOriginalOnes) {
  constexpr std::int64_t kWrapUs = (std::int64_t{1} << 32) * 1000;
  DomId domid = 10;
  for (const std::int64_t start_us : {std::int64_t{7'000'000}, kWrapUs - 123'000}) {
    for (Seq charges = 0; charges <= 12; ++charges) {
      for (const std::int64_t downtime_us : {0, 999, 49'999, 50'000, 260'001, 600'000}) {
        const auto before = accounts.open({domid++, 1}, limits);
        const auto after = accounts.open({domid++, 1}, limits);
        clock.now_us = start_us;
        for (Seq seq = 1; seq <= charges; ++seq) before->charge_credit(clock.now_us, seq);
        ASSERT_EQ(before->credits(),
                  std::max(5 - static_cast<std::int64_t>(charges), std::int64_t{-5}));
        const std::uint32_t saved = before->credits_full_ms();
        clock.now_us += downtime_us;
        after->restore_credits(saved, clock.now_us);
        for (int step = 0; step < 22; ++step, clock.now_us += 25'000) {
          accounts.advance(0);
          ASSERT_EQ(after->credits(), before->credits()) << charges << ' ' << downtime_us;
          ASSERT_EQ(after->credits_full_ms(), before->credits_full_ms());
        }
        for (const auto& account : {before, after}) accounts.close(account->owner());
      }
    }
  }
}

TEST_F(AccountsTest, E13_RestoredDeficitThrottlesUnlessItIsImplausible) {
  guest->restore_credits(1000 + 551, clock.now_us);
  EXPECT_EQ(guest->credits(), Account::kMaxCredits);
  guest->restore_credits(1000 + 550, clock.now_us);
  EXPECT_EQ(guest->credits(), -Account::kMaxCredits);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
}

TEST_F(AccountsTest, E13_WakesWhenTheFirstThrottledGuestHasACredit) {
  const auto other = accounts.open({6, 1}, limits);
  for (Seq seq = 1; seq <= 8; ++seq) guest->charge_credit(clock.now_us, seq);
  EXPECT_EQ(accounts.next_deadline_us(), clock.now_us + 4 * Account::kCreditIntervalUs);
  for (Seq seq = 1; seq <= 6; ++seq) other->charge_credit(clock.now_us, seq);
  EXPECT_EQ(accounts.next_deadline_us(), clock.now_us + 2 * Account::kCreditIntervalUs);
  EXPECT_THAT(observer.warnings,
              ElementsAre(HasSubstr("throttling domain 5"), HasSubstr("throttling domain 6")));
  accounts.close({6, 1});
  EXPECT_EQ(accounts.next_deadline_us(), clock.now_us + 4 * Account::kCreditIntervalUs);
}

TEST_F(AccountsTest, G4_EachLimitOnJournalSpaceIsExact) {
  using Space = Accounts::Space;
  EXPECT_EQ(accounts.check_space(*guest, 625'000, 125'000), Space::kFits);
  EXPECT_EQ(accounts.check_space(*guest, 625'000, 125'001), Space::kLater);
  EXPECT_EQ(accounts.check_space(*guest, 625'001, 0), Space::kNever);
  EXPECT_TRUE(accounts.has_spare_space(nullptr, 5'000, 870'000));
  EXPECT_FALSE(accounts.has_spare_space(nullptr, 5'001, 870'000));

  guest->record_write(1000, 0);
  accounts.advance(600'000);
  ASSERT_EQ(accounts.journal_share(), 25'000U);
  guest->record_write(5'000, 600'000);
  EXPECT_EQ(accounts.check_space(*guest, 20'000, 600'000), Space::kFits);
  EXPECT_EQ(accounts.check_space(*guest, 20'001, 600'000), Space::kLater);

  accounts.advance(0);
  accounts.advance(700'000);
  ASSERT_EQ(accounts.journal_share(), 0U);
  constexpr std::uint64_t kLargestRequest = 2 * protocol::kMaxPayload + 200;
  EXPECT_EQ(accounts.check_space(*guest, kLargestRequest, 700'000), Space::kFits);
  EXPECT_EQ(accounts.check_space(*guest, kLargestRequest + 1, 700'000), Space::kLater);
}

TEST_F(AccountsTest, LightWriterWritesAtMostHalfTheAverageOfTheConnectedGuests) {
  accounts.open({6, 1}, limits)->record_write(300, 0);
  (void)accounts.open({6, 1}, limits);
  (void)accounts.open({7, 1}, limits);
  for (int i = 0; i < 2; ++i) accounts.close({7, 1});
  EXPECT_EQ(accounts.find({7, 1}), nullptr);
  guest->record_write(100, 0);
  EXPECT_TRUE(accounts.is_light_writer(*guest));
  guest->record_write(1, 0);
  EXPECT_FALSE(accounts.is_light_writer(*guest));
}

TEST_F(AccountsTest, ThrottledGuestResumesOnceItsWritesAreNoLongerRecent) {
  const auto other = accounts.open({6, 1}, limits);
  guest->record_write(1000, 700'000);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("until journal space is freed")));
  clock.now_us += 20'000'000;
  accounts.advance(700'000);
  EXPECT_THAT(throttle_changes(), ElementsAre("resume 5"));
}

TEST_F(AccountsTest, NewLimitsApplyToThrottlingImmediately) {
  const RequestInFlight request(guest);
  set_limit(Quota::kOutstanding, 1);
  EXPECT_THAT(throttle_changes(), ElementsAre("throttle 5"));
  set_limit(Quota::kOutstanding, 2);
  EXPECT_THAT(throttle_changes(), ElementsAre("resume 5"));
  EXPECT_EQ(guest->usage(Quota::kOutstanding).exceeded, 1U);
}

TEST_F(AccountsTest, G3_HistoryBacklogIsLimitedTo32MiBAndShrinksAsTheHistoryAdvances) {
  constexpr std::uint64_t kMiB = 1U << 20;
  accounts.set_journal_budget(256 * kMiB);
  const auto is_lagging = [&] {
    accounts.advance(0);
    return accounts.journal_space_low();
  };
  accounts.trim_history_backlog(0);
  for (Seq seq = 1; seq <= 1024; ++seq) accounts.add_history_backlog(seq, 32 * 1024);
  EXPECT_FALSE(is_lagging());
  accounts.add_history_backlog(1025, 1);
  EXPECT_TRUE(is_lagging());
  accounts.trim_history_backlog(1);
  EXPECT_TRUE(is_lagging()) << "records are tracked in batches";
  accounts.trim_history_backlog(4);
  accounts.add_history_backlog(1026, 96 * 1024);
  EXPECT_FALSE(is_lagging());
  accounts.trim_history_backlog(1026);
  accounts.add_history_backlog(1027, 32 * kMiB);
  EXPECT_FALSE(is_lagging());
}

}  // namespace
}  // namespace vxs::test
