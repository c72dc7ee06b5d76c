// Tests the expiry of history by age.
#include "store/history/reader/disk_usage.hh"
#include "tests/integration/store/history/epoch_fixture.hh"

namespace vxs::history_test {
namespace {

class HistoryAgeTest : public EpochFixture {
 protected:
  static constexpr std::int64_t kHour = 3600, kMaxAge = 24 * kHour;

  HistoryAgeTest() {
    settings.max_size = 0;
    settings.max_age_seconds = kMaxAge;
    settings.uptime = [this] { return uptime; };
    reopen();
    run_round();
    run_round();
  }
  void idle(int hours) {
    for (int i = 0; i < hours; ++i) {
      pass(kHour);
      require(catch_up());
    }
  }
  void pass(std::int64_t seconds) {
    now += seconds;
    uptime += seconds;
  }

  std::int64_t uptime = 0;
};

TEST_F(HistoryAgeTest, IdleHostKeepsOnlyTheCurrentTree) {
  idle(24);
  EXPECT_TRUE(holds_round(1));
  idle(1);
  EXPECT_FALSE(holds_round(1));
  EXPECT_FALSE(holds("Conflicts-With: seq"));
  idle(100);
  EXPECT_EQ(epochs().size(), 1U);
  EXPECT_EQ(epochs().back().number, 2U);
  expect_valid();
}

TEST_F(HistoryAgeTest, BusyHostKeepsThePeriodAndAtMostAnEighthMore) {
  for (int i = 0; i < 50; ++i) {
    pass(kHour);
    run_round();
    if (i % 7 == 0) reopen();
    if (i < 44) continue;
    expect_records_after(scenario.last_seq() - 4 * 25, repository);
    EXPECT_FALSE(holds_round(rounds - 28)) << "it was overwritten 27 hours ago";
  }
  expect_valid();
}

TEST_F(HistoryAgeTest, DowntimeExpiresOldChangesButNotTheFirstNewOne) {
  generate_round();  // This remains in the journal.
  const Seq last_old = scenario.last_seq();
  pass(10 * kMaxAge);
  reopen();
  run_round();
  EXPECT_FALSE(holds_round(1));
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
  idle(24);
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
  idle(6);
  EXPECT_FALSE(holds_round(3));
  expect_valid();
}

TEST_F(HistoryAgeTest, RecordsFromTheFutureDeleteNothing) {
  now += 1000 * kMaxAge;
  generate_round();
  now -= 1000 * kMaxAge;
  run_round();
  expect_records_after(0, repository);
  idle(25);
  EXPECT_FALSE(holds_round(3));
}

TEST_F(HistoryAgeTest, EpochThatWasSetAsideExpires) {
  idle(4);
  require(writer->report_damage({1}));
  reopen();
  EXPECT_TRUE(holds_round(1));
  idle(21);
  EXPECT_FALSE(holds_round(1));
}

/// A host with one round a day, and at first without a limit.
class QuietHostTest : public HistoryAgeTest {
 protected:
  static constexpr std::int64_t kDay = 24 * kHour;

  QuietHostTest() { set_max_age(0); }
  void set_max_age(int days) {
    settings.max_age_seconds = days * kDay;
    reopen();
    require(catch_up());
  }
  void run_days(int days) {
    for (int i = 0; i < days; ++i) {
      pass(kDay);
      run_round();
    }
  }
  void idle_days(int days) {
    pass(days * kDay);
    require(catch_up());
  }
  void step_clock(std::int64_t seconds) {
    now += seconds;
    require(catch_up());
  }
  void reboot(std::int64_t step) {
    now += step;
    uptime = 0;
    settings.boot_id += 'x';
    reopen();
    require(catch_up());
  }
  [[nodiscard]] store::reader::HistoryUsage usage() const {
    return store::reader::measure_history(repository, now * kSecondUs).value();
  }
  [[nodiscard]] bool is_complete() const { return epochs().front().number == 1; }
  [[nodiscard]] std::string file_times() const {
    return shell("find " + repository + " -type f -printf '%p %i %T@\\n'").text;
  }
};

TEST_F(QuietHostTest, Bug_LimitThatIsSetLaterKeepsItsPeriodAsPreviewed) {
  run_days(40);
  EXPECT_EQ(epochs().size(), 6U);
  EXPECT_THAT(preview_expiry(usage(), {.max_age_seconds = 30 * kDay}, now * kSecondUs),
              testing::ElementsAre(testing::Pair(1, store::LossCause::kMaxAge)));
  set_max_age(30);
  EXPECT_EQ(epochs().front().number, 2U);
  expect_records_after(scenario.last_seq() - 4 * 31, repository);
  expect_valid();
}

TEST_F(QuietHostTest, LowerSizeLimitDeletesWhatThePreviewLists) {
  run_days(35);
  settings.max_size = usage().bytes * 3 / 4;
  const auto preview = preview_expiry(usage(), {.max_size = settings.max_size}, now * kSecondUs);
  ASSERT_EQ(preview.size(), 2U);
  set_max_age(0);
  EXPECT_EQ(epochs().front().number, 3U);
}

TEST_F(QuietHostTest, IdleTimeCausesNoWritesAndBelongsToNoEpoch) {
  idle_days(7);
  ASSERT_EQ(epochs().size(), 2U);
  const std::string before = file_times();
  for (int i = 0; i < 20; ++i) idle_days(5);
  EXPECT_EQ(file_times(), before);
  run_days(7);
  EXPECT_EQ(epochs().size(), 2U);
  EXPECT_EQ(usage().epochs.back().first_change_us(), (now - 6 * kDay) * kSecondUs);
}

TEST_F(QuietHostTest, ChangeAtTheStartOfAnIdleEpochExpires) {
  write("/secret", "hunter2");
  for (int i = 0; i < 5; ++i) generate_round();
  write("/secret", "other");
  require(catch_up());
  settings.max_size = 256U << 10U;
  set_max_age(30);
  ASSERT_EQ(epochs().back().start.seq, scenario.last_seq());
  idle_days(31);
  EXPECT_FALSE(holds("hunter2"));
}

TEST_F(QuietHostTest, WaitAfterAJumpSurvivesRestartsAndReboots) {
  set_max_age(30);
  reboot(400 * kDay);
  run_round();
  idle(10);
  reopen();
  idle(10);
  reboot(kHour);
  idle(3);
  EXPECT_TRUE(is_complete());
  EXPECT_EQ(usage().clock_wait_us, kHour * kSecondUs);
  idle(1);
  EXPECT_FALSE(holds_round(1));
  EXPECT_TRUE(holds_round(2)) << "it was overwritten a day ago";
  EXPECT_EQ(usage().clock_wait_us, 0);
}

TEST_F(QuietHostTest, CorrectionEndsTheWaitAndFutureDatesExpireOnTime) {
  set_max_age(30);
  step_clock(4000 * kDay);
  run_round();
  step_clock(-4000 * kDay);
  EXPECT_EQ(usage().clock_wait_us, 0);
  idle_days(30);
  EXPECT_TRUE(is_complete());
  idle(1);
  EXPECT_FALSE(holds_round(2));
}

TEST_F(QuietHostTest, Bug_WrongDateThatHasSincePassedDoesNotDelayExpiry) {
  set_max_age(30);
  step_clock(20 * kDay);
  run_round();
  step_clock(-20 * kDay);
  idle_days(31);
  EXPECT_FALSE(holds_round(2));
}

TEST_F(QuietHostTest, CorrectedClockThatWasBelievedDoesNotShortenTheLimit) {
  set_max_age(30);
  step_clock(10 * kDay);
  idle_days(2);
  step_clock(-10 * kDay);
  idle_days(28);
  EXPECT_TRUE(is_complete());
  idle(1);
  EXPECT_FALSE(is_complete());
}

TEST_F(QuietHostTest, Bug_BriefErrorAfterABelievedOneDeletesNothing) {
  set_max_age(30);
  step_clock(20 * kDay);
  idle_days(2);
  step_clock(-20 * kDay);
  idle_days(15);
  for (const std::int64_t days : {400, -400, -400, 400}) {
    step_clock(days * kDay);
    reopen();
    idle(1);
    EXPECT_TRUE(is_complete()) << days;
  }
  idle_days(14);
  EXPECT_FALSE(is_complete());
}

TEST_F(QuietHostTest, Bug_FirstStartWithAClockThatIsBehindKeepsTheDates) {
  run_days(10);
  step_clock(-100 * kDay);
  run_round();
  require(files().remove("vxenstored/clock"));  // 0.3.0 and clones have none.
  set_max_age(30);
  step_clock(100 * kDay);
  idle_days(2);
  expect_records_after(0, repository);
  idle_days(40);
  EXPECT_FALSE(is_complete());
}

TEST_F(QuietHostTest, StepsOfOneDayAreNoJump) {
  set_max_age(3);
  for (int i = 0; i < 3; ++i) step_clock(kDay + 1);
  EXPECT_FALSE(is_complete());
}

TEST_F(QuietHostTest, HostThatRunsForAFewHoursAWeekStillExpires) {
  set_max_age(10);
  for (int i = 0; i < 4; ++i) {
    EXPECT_TRUE(is_complete());
    reboot(7 * kDay);
    idle(8);
  }
  EXPECT_FALSE(is_complete());
}

TEST_F(QuietHostTest, ChangesWithEarlyDatesGetTheirFullPeriod) {
  set_max_age(30);
  for (const std::int64_t error : {40 * kDay, now - kDay}) {
    idle_days(40);
    reboot(5 * kDay - error);
    const Seq before = scenario.last_seq();
    run_round();
    run_round();
    reopen();
    step_clock(error);
    idle_days(29);
    expect_records_after(before, repository);
    idle_days(2);
    EXPECT_FALSE(holds_round(rounds - 1));
  }
}

TEST_F(QuietHostTest, LongEpochExpiresWithItsNewestChangeAndIsReported) {
  run_days(40);
  require(files().remove("vxenstored/epochs"));
  require(files().remove("vxenstored/epochs-copy"));
  reopen();  // Adopts everything as one epoch. Now make its list that of 0.3.0.
  std::string list = files().read_state("epochs").value();
  for (int i = 0; i < 4; ++i) list.erase(list.rfind(' '));
  require(files().write_state("epochs", list + '\n'));
  require(files().remove("vxenstored/clock"));
  set_max_age(30);
  idle_days(29);
  expect_records_after(0, repository);
  const auto measured = usage();
  EXPECT_EQ(find_older_data(measured, {.max_age_seconds = 30 * kDay}), measured.epochs.data());
  idle_days(2);
  EXPECT_FALSE(holds_round(rounds - 1));
  expect_valid();
}

}  // namespace
}  // namespace vxs::history_test
