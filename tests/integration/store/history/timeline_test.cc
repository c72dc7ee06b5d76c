// Tests that neither a wrong clock nor a guest changes the answers to queries about other clients.
#include "store/history/reader/timeline.hh"

#include <fmt/format.h>

#include "store/base/time_text.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/revision.hh"
#include "store/history/reader/tree_view.hh"
#include "store/history/reader/vm_nodes.hh"
#include "tests/integration/store/history/history_over_quota_fixture.hh"
#include "tests/support/long_run.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

class TimelineTest : public HistoryOverQuotaTest {
 protected:
  static constexpr std::int64_t kStart = 1'700'000'100, kHour = 3600, kYear = kHour * 24 * 365;

  static std::int64_t us(std::int64_t seconds) { return (kStart + seconds) * kSecondUs; }

  /// Starts a new history whose commits have these times, in seconds after kStart.
  void write_history(const std::vector<std::int64_t>& times) {
    writer.reset();
    repository += "-next";
    reopen();
    Scenario fresh;
    for (const std::int64_t time : times) {
      OwnedRecord& record = fresh.write("/a", std::to_string(fresh.last_seq()));
      record.commit.time_us = us(time);
      add(record);
    }
    publish();
  }

  using Seqs = std::vector<Seq>;
  Seqs candidates(std::int64_t time) {
    Seqs seqs;
    const auto position = reader::locate_time(*open_with_index(repository), us(time), us(time));
    for (const auto& commit : position.value().candidates) seqs.push_back(commit.seq);
    return seqs;
  }

  /// A record of the toolstack, with its true time.
  struct Fact {
    Seq seq = 0;
    std::int64_t time_us = 0;
    std::string value;  ///< Of /tool/x, after the record.
    bool is_certain = true;
  };

  void run_host(int records, std::int64_t offset) {
    for (int i = 0; i < records; ++i) {
      true_us += 1000 + static_cast<std::int64_t>(random() % 400'000);
      const std::int64_t shown_us = true_us + offset * kSecondUs;
      // The clock changes at an unknown time between two commits.
      const bool is_inside = i > 0 && i + 1 < records;
      const auto roll = is_inside ? random() % 10 : 9;
      const std::string value = std::to_string(scenario.last_seq());
      if (roll < 2) {
        scenario.write("/local/domain/5/data/" + value, random_text(2000), 5).commit.time_us =
            shown_us;
      } else if (roll == 2) {
        scenario.conflict({}, 0, scenario.last_seq(), "/tool/x", 1).conflict.time_us = shown_us;
        facts.push_back({scenario.last_seq(), true_us, facts.back().value, offset == 0});
      } else {
        scenario.write("/tool/x", value).commit.time_us = shown_us;
        facts.push_back({scenario.last_seq(), true_us, value, offset == 0 && is_inside});
      }
    }
    flush();
  }

  void check_facts(const reader::Repository& opened, std::size_t first, std::size_t last) {
    const std::int64_t from_us = facts[first].time_us + 1, to_us = facts[last].time_us + 1;
    const auto position = reader::locate_time(opened, from_us, from_us).value();
    ASSERT_EQ(position.candidates.size(), 1U) << position.describe_ambiguity();
    const reader::TreeView tree(opened, position.candidates[0].tree);
    ASSERT_EQ(*tree.value(**tree.find("/tool/x")), facts[first].value);
    reader::LogFilter filter;
    filter.domain = 0;
    filter.source = reader::LogSource::kAll;
    filter.since_us = from_us;
    ASSERT_TRUE(reader::select_until(opened, to_us, to_us, filter));
    Seqs listed, expected;
    ASSERT_TRUE(reader::walk_log(opened, *opened.main_head(), filter, [&](const auto& commit) {
      listed.push_back(commit.seq());
      return true;
    }));
    for (std::size_t i = last; i > first; --i) expected.push_back(facts[i].seq);
    ASSERT_EQ(listed, expected);
  }

  std::int64_t true_us = us(0);
  std::vector<Fact> facts;
};

TEST_F(TimelineTest, QueriesAgreeWithTheTrueTimesOfARandomHost) {
  random.seed(support::run_seed(1));
  constexpr std::array kOffsets{5 * kYear, -kStart, kHour, -kHour, -2 * kYear, 48 * kHour};
  for (int round = support::quick_or_full(12, 30); round > 0; --round) {
    run_host(150, 0);
    const int records = 1 + static_cast<int>(random() % 8);
    run_host(records, kOffsets[random() % kOffsets.size()]);
  }
  run_host(100, 0);
  flush_aggregate();
  ASSERT_NE(log("--grep=^Aggregated: main"), "");
  const std::string clone = scratch.path() + "/clone.git";
  git_ok(repository, "clone -q --mirror --no-local -c fetch.fsckObjects=true . " + clone);
  for (const std::string& path : {repository, clone}) {
    const auto opened = *open_with_index(path);
    for (std::size_t first = 0; first + 60 < facts.size(); first += 1 + random() % 20) {
      const std::size_t last = first + random() % 60;
      if (!facts[first].is_certain || !facts[last].is_certain) continue;
      ASSERT_NO_FATAL_FAILURE(check_facts(opened, first, last)) << path << " #" << facts[first].seq;
    }
  }
  expect_valid_history();
}

TEST_F(TimelineTest, OnlyTimesAroundAnErrorAreAmbiguous) {
  for (const std::int64_t offset : {kYear, kHour, -kHour, -kStart}) {
    SCOPED_TRACE(offset);
    write_history({-9 * kHour, 0, 20, 40 + offset, 60, 80, 9 * kHour});
    EXPECT_EQ(candidates(10), Seqs{2});
    EXPECT_EQ(candidates(20), Seqs{3});
    EXPECT_EQ(candidates(50), (Seqs{3, 4}));
    EXPECT_EQ(candidates(70), Seqs{5});
    EXPECT_EQ(candidates(40 + offset).back(), 4U);
    write_history({offset, 20, 40});
    EXPECT_EQ(candidates(30), Seqs{2});
    EXPECT_EQ(candidates(50), Seqs{3});
  }
}

TEST_F(TimelineTest, Bug_BriefErrorMakesOnlyABriefPeriodAmbiguous) {
  write_history({0, 20, 40 + kHour, 60, 1000, 2000, 3000, 4000});
  EXPECT_EQ(candidates(1500), Seqs{5});
  EXPECT_EQ(candidates(30 + kHour), (Seqs{7, 2}));
}

TEST_F(TimelineTest, Bug_QuietNightIsNotAJumpOfTheClock) {
  write_history({0, 1800, 3600, 5400, 2400, 12 * kHour});
  EXPECT_EQ(candidates(4000), (Seqs{5, 3}));
  EXPECT_EQ(candidates(6000), (Seqs{5, 4}));
  EXPECT_EQ(candidates(3 * kHour), Seqs{5});
  write_history({-12 * kHour, 3600, 600, 2400, 4200});
  EXPECT_EQ(candidates(-3 * kHour), Seqs{1});
  EXPECT_EQ(candidates(0), (Seqs{1, 2}));
  EXPECT_EQ(candidates(1000), (Seqs{3, 1}));
}

TEST_F(TimelineTest, QuietNightAboutAsLongAsTheStepIsAmbiguous) {
  for (const std::int64_t night : {8 * kHour - 600, 8 * kHour + 600}) {
    write_history({0, 3 * kHour, 5 * kHour, 8 * kHour, 0, night});
    EXPECT_EQ(candidates(4 * kHour), (Seqs{2, 5}));
    write_history({0, night, night - 8 * kHour, 3 * kHour, 5 * kHour});
    EXPECT_EQ(candidates(4 * kHour), (Seqs{4, 1}));
  }
}

TEST_F(TimelineTest, PausesThatBothFitAStepAreAmbiguous) {
  write_history({0, 20 + kHour, 40, 60 + kHour});
  EXPECT_EQ(candidates(1800), (Seqs{3, 1}));
}

TEST_F(TimelineTest, ErrorInTwoStagesIsAmbiguous) {
  write_history({0, 20 + kYear, 40 + 2 * kYear, 60, 80});
  EXPECT_EQ(candidates(30), (Seqs{1, 3}));
  EXPECT_EQ(candidates(70).front(), 4U);
}

TEST_F(TimelineTest, ClockThatWasBehindDoesNotExtendTheHistory) {
  write_history({0, 20 - kYear, 40});
  EXPECT_EQ(candidates(-kHour), Seqs{});
}

TEST_F(TimelineTest, RepeatedPeriodIsAmbiguousUnlessTheStepIsSmall) {
  write_history({0, 20, 40, 60, 80, 25, 45, 65, 85});
  EXPECT_EQ(candidates(10), Seqs{1});
  EXPECT_EQ(candidates(50), (Seqs{7, 3}));
  write_history({0, 2, 4, 1, 5});
  EXPECT_EQ(candidates(3), Seqs{4});
}

TEST_F(TimelineTest, Bug_AggregateIsNotOlderThanItsParent) {
  exhaust_quota();
  scenario.write("/local/domain/5/data/new", "1", 5);
  scenario.write("/tool/x", "1").commit.time_us = us(-60);
  flush_aggregate();
  ASSERT_NE(subject().find("aggregate"), std::string::npos);
  EXPECT_EQ(log("-2 --format=%at main"), fmt::format("{0}\n{0}\n", kStart - 60));
}

TEST_F(TimelineTest, Bug_CorrectionOfTheClockDoesNotDelayAggregates) {
  exhaust_quota();
  scenario.write("/tool/x", "1").commit.time_us = us(kYear);
  scenario.write("/local/domain/5/data/new", "1", 5);
  flush();
  exhaust_quota();
  scenario.write("/local/domain/5/data/newer", "1", 5);
  flush();
  EXPECT_TRUE(writer->flush_aggregate(us(kHour)).value());
}

TEST_F(TimelineTest, Bug_AggregateThatVersion030BackdatedIsHarmless) {
  write_history({0, 20, 40});
  writer.reset();
  ASSERT_EQ(shell(fmt::format("cd {} && git update-ref refs/heads/main $(GIT_COMMITTER_DATE='{} "
                              "+0000' git -c user.name=a "
                              "-c user.email=a@b commit-tree -p main -m aggregate -m "
                              "'After-Seq: 4\nTime: {}\nAggregated: 1..1 1' main:)",
                              repository, kStart + 40, reader::format_utc_time(us(5) + 1)))
                .text,
            "");
  EXPECT_EQ(candidates(10), Seqs{1});
  EXPECT_EQ(candidates(30), Seqs{2});
  EXPECT_EQ(candidates(50), Seqs{4});
  const auto opened = *open_with_index(repository);
  const auto head = *reader::read_commit_head(opened, *opened.main_head());
  EXPECT_EQ(head.time_us, us(5) + 1);
  EXPECT_EQ(reader::time_reached(opened, head).value(), us(40));
}

TEST_F(TimelineTest, Bug_OnlyADomainThatServesAVmReportsItsBackendErrors) {
  scenario.write("/local/domain/7/backend/vif/5/0/state", "1");
  scenario.write("/local/domain/8/backend/vif/6/0/state", "1");
  scenario.write("/local/domain/9/error/backend/vif/5/0/error", "forged", 9);
  scenario.remove("/local/domain/7");
  flush();
  const auto opened = *open_with_index(repository);
  const auto vm = reader::find_vm(opened, *opened.main_head(), "dom5").value();
  const auto nodes = reader::VmNodes::find(opened, *opened.main_head(), vm).value();
  for (const int host : {0, 7, 8, 9}) {
    const std::string home = "/local/domain/" + std::to_string(host);
    EXPECT_EQ(nodes.ever_contains(home + "/error/backend/vif/5/0/error"), host < 8) << host;
    for (const char* const ancestor : {"", "/backend", "/backend/vif"})
      EXPECT_EQ(nodes.may_be_shared_ancestor(home + ancestor), host < 8) << host << ancestor;
  }
}

}  // namespace
}  // namespace vxs::history_test
