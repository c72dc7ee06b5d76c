// Tests of revision parsing and time formatting.

#include "store/history/reader/revision.hh"

#include <gtest/gtest.h>

#include <cstdlib>
#include <ctime>

namespace vxs::store::reader {
namespace {

constexpr std::int64_t kNow = 1'700'000'000;  // 2023-11-14T22:13:20Z

class RevisionTest : public testing::Test {
 protected:
  void SetUp() override {
    setenv("TZ", "UTC-1", 1);  // POSIX syntax for one hour ahead of UTC.
    tzset();
  }
  void TearDown() override {
    unsetenv("TZ");
    tzset();
  }
  static std::int64_t parse_time(std::string_view text) {
    const auto revision = parse_simple_revision(text, kNow);
    if (!revision || revision->kind != Revision::Kind::kTime) return -1;
    EXPECT_EQ(revision->to_us - revision->from_us, 999'999)
        << "the range must cover a whole second";
    return revision->from_us / 1'000'000;
  }
};

TEST_F(RevisionTest, ParsesDigitsAsSeq) {
  const auto revision = parse_simple_revision("1234", kNow);
  ASSERT_TRUE(revision);
  EXPECT_EQ(revision->kind, Revision::Kind::kSeq);
  EXPECT_EQ(revision->seq, 1234u);
  EXPECT_EQ(parse_simple_revision("18446744073709551615", kNow)->seq, ~Seq{0});
}

TEST_F(RevisionTest, ParsesHexDigitsAsCommit) {
  const auto revision = parse_simple_revision("1a2b3c4", kNow);
  ASSERT_TRUE(revision);
  EXPECT_EQ(revision->kind, Revision::Kind::kCommit);
  EXPECT_EQ(revision->commit, "1a2b3c4");
  EXPECT_EQ(parse_simple_revision(std::string(40, '1'), kNow)->kind, Revision::Kind::kCommit);
  EXPECT_FALSE(parse_simple_revision("1a2b3c", kNow));
  EXPECT_FALSE(parse_simple_revision(std::string(41, 'a'), kNow));
}

TEST_F(RevisionTest, ParsesRelativeTimes) {
  EXPECT_EQ(parse_time("-5m"), kNow - 300);
  EXPECT_EQ(parse_time("-2h30m"), kNow - 9'000);
  EXPECT_EQ(parse_time("-1w"), kNow - 7 * 86'400);
  for (const char* invalid : {"-", "-5", "-m", "-5x", "-5m3", "-99999999999999999999s", "--5m"}) {
    EXPECT_FALSE(parse_simple_revision(invalid, kNow)) << invalid;
  }
}

TEST_F(RevisionTest, TimesAreLocalUnlessZoneIsGiven) {
  EXPECT_EQ(parse_time("2023-11-14T23:13:20"), kNow);
  EXPECT_EQ(parse_time("2023-11-14 23:13:20"), kNow);
  EXPECT_EQ(parse_time("2023-11-14T22:13:20Z"), kNow);
  EXPECT_EQ(parse_time("2023-11-14T20:13:20-02:00"), kNow);
  EXPECT_EQ(parse_time("2023-11-14"), kNow - (23 * 3600 + 13 * 60 + 20));
  EXPECT_EQ(parse_time("23:13:20"), kNow);
  EXPECT_EQ(parse_time("23:13"), kNow - 20);
  EXPECT_EQ(parse_time("@1700000000"), kNow);
}

TEST_F(RevisionTest, InvalidInputIsUsageErrorListingValidForms) {
  for (const char* invalid : {"",
                              "soon",
                              "#",
                              "#1a",
                              "1h ago ago",
                              "today 2023-11-14",
                              "2023-02-30",
                              "2023-13-01",
                              "25:00",
                              "12:60",
                              "@x",
                              "@1.",
                              "2023-11-14T22:13:20+1",
                              "2023-11-14T22:13:20Zx",
                              "1.5",
                              "seq:1",
                              "23:13.5",
                              "23:13:20.",
                              "23:13:20.1234567890",
                              "23:13:20.x",
                              "2023-11-14.5"}) {
    const auto revision = parse_simple_revision(invalid, kNow);
    ASSERT_FALSE(revision) << invalid;
    EXPECT_EQ(revision.error().kind, Error::Kind::kInvalid);
    EXPECT_NE(revision.error().message.find("1h"), std::string::npos);
  }
}

TEST_F(RevisionTest, FractionalDigitsDeterminePrecision) {
  const auto range = [](std::string_view text) {
    const auto revision = parse_simple_revision(text, kNow);
    if (!revision) return std::pair(std::int64_t{-1}, std::int64_t{-1});
    return std::pair(revision->from_us - kNow * 1'000'000, revision->to_us - kNow * 1'000'000);
  };
  EXPECT_EQ(range("23:13:20.324"), std::pair(324'000L, 324'999L));
  EXPECT_EQ(range("2023-11-14T22:13:20.000012Z"), std::pair(12L, 12L));
  EXPECT_EQ(range("2023-11-14 23:13:20.5"), std::pair(500'000L, 599'999L));
  EXPECT_EQ(range("@1700000000.25"), std::pair(250'000L, 259'999L));
}

TEST_F(RevisionTest, FormatsLocalAndUtcTimes) {
  constexpr std::int64_t kNowUs = kNow * 1'000'000;
  EXPECT_EQ(format_local_time(kNowUs + 909'123), "2023-11-14 23:13:20.909123");
  EXPECT_EQ(format_utc_time(kNowUs + 12), "2023-11-14T22:13:20.000012Z");
  EXPECT_EQ(format_local_time(kNowUs), "2023-11-14 23:13:20") << "a zero fraction is omitted";
  EXPECT_EQ(format_utc_time(kNowUs), "2023-11-14T22:13:20Z");
}

TEST_F(RevisionTest, AcceptsGitNames) {
  for (const char* head : {"HEAD", "@", "main", "now"}) {
    EXPECT_EQ(parse_simple_revision(head, kNow).value().kind, Revision::Kind::kHead) << head;
  }
  EXPECT_EQ(parse_simple_revision("#23", kNow).value().seq, 23U);
}

TEST_F(RevisionTest, AcceptsRelativeTimesOfJournalctlGitAndKubectl) {
  for (const char* age : {"90min", "-90m", "1h30m", "1.5h", "1h 30min", "90 minutes ago",
                          "1.hour.30.minutes.ago", "HEAD@{90 minutes ago}", "@{5400s}"}) {
    EXPECT_EQ(parse_time(age), kNow - 5'400) << age;
  }
  EXPECT_EQ(parse_time("2.days.ago"), kNow - 2 * 86'400);
}

TEST_F(RevisionTest, AcceptsOnlyLocalZoneAbbreviations) {
  setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
  tzset();
  EXPECT_EQ(parse_time("Tue 2023-11-14 23:13:20 CET"), kNow);
  EXPECT_EQ(parse_time("7:24:05 CET"), parse_time("06:24:05 UTC"));
  // This local time occurs twice.
  EXPECT_EQ(parse_time("2023-10-29 02:30 CEST"), parse_time("2023-10-29 00:30 UTC"));
  EXPECT_EQ(parse_time("2023-10-29 02:30 CET"), parse_time("2023-10-29 01:30 UTC"));
  EXPECT_FALSE(parse_simple_revision("2023-11-14 23:13:20 EST", kNow));
}

TEST_F(RevisionTest, AcceptsDayNamesZonesAndDatesOfOtherTools) {
  const std::int64_t midnight = parse_time("2023-11-14");
  EXPECT_EQ(parse_time("today"), midnight);
  EXPECT_EQ(parse_time("today UTC"), midnight + 3'600);
  EXPECT_EQ(parse_time("yesterday"), midnight - 86'400);
  EXPECT_EQ(parse_time("yesterday 23:13:20"), kNow - 86'400);
  for (const char* time : {"22:13:20 UTC", "2023-11-14t22:13:20z", "2023-11-14 23:13:20 +0100",
                           "Tue 2023-11-14 22:13:20 UTC", "Tue Nov 14 20:13:20 2023 -0200",
                           "Nov 14 23:13:20", "20231114T22:13:20Z"}) {
    EXPECT_EQ(parse_time(time), kNow) << time;
  }
  EXPECT_EQ(parse_simple_revision("2023-11-14T22:13:20.000012999Z", kNow).value().from_us,
            kNow * 1'000'000 + 12);
  const std::time_t first_of_month = parse_time("2023-11-01 12:00");
  EXPECT_EQ(parse_simple_revision("yesterday", first_of_month).value().from_us,
            parse_time("2023-10-31") * 1'000'000);
}

TEST_F(RevisionTest, SyslogDateIsTheLatestThatIsNotInTheFuture) {
  EXPECT_EQ(parse_time("Nov 15 23:13:20"), kNow + 86'400);  // from another time zone
  EXPECT_EQ(parse_time("Nov 17 12:00:00"), parse_time("2022-11-17 12:00"));
  EXPECT_EQ(parse_time("Jan 02 12:00:00"), parse_time("2023-01-02 12:00"));
}

TEST_F(RevisionTest, RecognisesATimeThatWasTypedAsANumber) {
  EXPECT_EQ(time_resembled_by("1700000000"), "@1700000000");
  EXPECT_EQ(time_resembled_by("20231114"), "2023-11-14");
  EXPECT_EQ(time_resembled_by("202311142213"), "2023-11-14T22:13");
  EXPECT_EQ(time_resembled_by("20231114221320"), "2023-11-14T22:13:20");
  for (const char* other : {"20231314", "2023111", "19991114", "2700000000", "2023111x"})
    EXPECT_EQ(time_resembled_by(other), std::nullopt) << other;
  EXPECT_EQ(parse_simple_revision("0730", kNow).error().hint, "write a time as 07:30");
}

}  // namespace
}  // namespace vxs::store::reader
