// Tests the expiry of history by age.
#include "tests/integration/store/history/epoch_fixture.hh"

namespace vxs::history_test {
namespace {

class HistoryAgeTest : public EpochFixture {
 protected:
  static constexpr std::int64_t kHour = 3600, kMaxAge = 24 * kHour;

  HistoryAgeTest() {
    settings.max_size = 0;
    settings.max_age_seconds = kMaxAge;
    reopen();
    run_round();
    run_round();
  }
  void idle(int hours) {
    for (int i = 0; i < hours; ++i) {
      now += kHour;
      require(catch_up());
    }
  }
};

TEST_F(HistoryAgeTest, IdleHostKeepsOnlyTheCurrentTree) {
  idle(23);
  EXPECT_TRUE(holds_round(1));
  idle(1);
  EXPECT_FALSE(holds_round(1));
  EXPECT_FALSE(holds("Conflicts-With: seq"));
  idle(100);
  EXPECT_LE(epochs().size(), 9U);
  expect_valid();
}

TEST_F(HistoryAgeTest, BusyHostKeepsSevenEighthsOfThePeriodAndNothingOlder) {
  for (int i = 0; i < 50; ++i) {
    now += kHour;
    run_round();
    if (i % 7 == 0) reopen();
    if (i < 44) continue;
    expect_records_after(scenario.last_seq() - 4 * 21, repository);
    EXPECT_FALSE(holds_round(rounds - 25)) << "it was overwritten a day ago";
  }
  expect_valid();
}

TEST_F(HistoryAgeTest, DowntimeExpiresOldChangesButNotTheFirstNewOne) {
  generate_round();  // This remains in the journal.
  const Seq last_old = scenario.last_seq();
  now += 10 * kMaxAge;
  reopen();
  run_round();
  EXPECT_FALSE(holds_round(2));
  expect_records_after(last_old, repository);
  expect_valid();
}

TEST_F(HistoryAgeTest, PinExemptsItsEpochUntilItIsRemoved) {
  require(writer->pin("evidence", head()));
  idle(50);
  EXPECT_TRUE(holds_round(1));
  expect_valid();
  require(writer->unpin("evidence"));
  idle(1);
  EXPECT_FALSE(holds_round(1));
}

TEST_F(HistoryAgeTest, ClockThatIsSetBackNeitherDeletesNorPreventsExpiry) {
  now -= 1000 * kMaxAge;
  run_round();
  idle(23);
  expect_records_after(0, repository);
  idle(1);
  EXPECT_FALSE(holds_round(2));
  expect_valid();
}

TEST_F(HistoryAgeTest, Bug_BootWithClockInThePastDeletesNothing) {
  idle(4);
  now -= 1000 * kMaxAge;
  reopen();
  run_round();
  now += 1000 * kMaxAge;  // NTP corrects the clock.
  run_round();
  idle(19);
  expect_records_after(0, repository);
  idle(5);
  EXPECT_FALSE(holds_round(3));
  expect_valid();
}

TEST_F(HistoryAgeTest, RecordsFromTheFutureDeleteNothing) {
  now += 1000 * kMaxAge;
  generate_round();
  now -= 1000 * kMaxAge;
  run_round();
  expect_records_after(0, repository);
  idle(24);
  EXPECT_FALSE(holds_round(3));
}

TEST_F(HistoryAgeTest, EpochThatWasSetAsideExpires) {
  idle(4);
  require(writer->report_damage({1}));
  reopen();
  EXPECT_TRUE(holds_round(1));
  idle(20);
  EXPECT_FALSE(holds_round(1));
}

}  // namespace
}  // namespace vxs::history_test
