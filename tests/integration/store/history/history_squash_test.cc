// Tests which records are squashed into one commit, and that readers can still find each record.
// IDs such as G1 in test names refer to docs/internals/conformance.md.
#include <map>
#include <random>
#include <set>

#include "store/history/reader/blame.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/check.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_view.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

class HistorySquashTest : public HistoryFixture {
 protected:
  HistorySquashTest() {
    scenario.keep_versions = false;
    scenario.time_step_us = 0;
    scenario.write("/local/domain/5/data/x", "0");
    scenario.write("/local/domain/6/state", "start");
    flush();
    now_us = scenario.records().back().commit.time_us;
  }

  OwnedRecord& set_time(OwnedRecord& record, std::int64_t time_us) {
    record.commit.time_us = time_us;
    return record;
  }
  // For `seconds`, dom5 writes `rate` times per second and dom6 ten times per second.
  void flood(int rate, int seconds) {
    for (int i = 0; i < rate * seconds; ++i) {
      now_us += 1'000'000 / rate;
      set_time(
          scenario.write("/local/domain/5/data/" + std::to_string(i % 7), std::to_string(i), 5),
          now_us);
      if (i % (rate / 10) == 0) {
        set_time(scenario.write("/local/domain/6/state", std::to_string(i), 6), now_us);
        quiet_seqs.insert(scenario.last_seq());
      }
    }
  }
  reader::Repository open() { return *open_with_index(repository); }
  std::vector<reader::HistoryCommit> walk(const reader::LogFilter& filter) {
    const auto opened = open();
    std::vector<reader::HistoryCommit> found;
    const auto result =
        reader::walk_log(opened, *opened.main_head(), filter, [&](const auto& entry) {
          found.push_back(entry);
          return true;
        });
    EXPECT_TRUE(result);
    return found;
  }
  // Checks that the log lists every record exactly once, newest first and with the correct domain,
  // and that records can be looked up by sequence number.
  void expect_every_seq() {
    const auto opened = open();
    const auto found = walk({});
    ASSERT_EQ(found.size(), scenario.records().size());
    auto record = scenario.records().rbegin();
    for (const reader::HistoryCommit& commit : found) {
      const Seq seq = record->commit.seq;
      ASSERT_EQ(commit.seq(), seq);
      EXPECT_EQ(reader::domain_of(commit), record->commit.origin.domid) << seq;
      EXPECT_EQ(commit.time_us, record->commit.time_us) << seq;
      const auto requests = reader::parse_requests(commit);
      ASSERT_EQ(requests.requests.size(), record->changes.size()) << seq;
      EXPECT_EQ(requests.requests.back().path, record->changes.back().path) << seq;
      ++record;
      if (seq % 16 != 0 && seq > 20) continue;  // Sample, because each lookup walks the log.
      const auto id = reader::find_seq(opened, seq);
      ASSERT_TRUE(id) << seq;
      EXPECT_EQ(*id, commit.id) << seq;
    }
    EXPECT_FALSE(reader::find_seq(opened, scenario.last_seq() + 1));
  }
  std::set<Seq> logged_seqs(const reader::LogFilter& filter) {
    std::set<Seq> found;
    for (const auto& commit : walk(filter)) found.insert(commit.seq());
    return found;
  }
  // Returns the sequence numbers of the scenario's records that change `path` or a descendant.
  std::set<Seq> expected_seqs(const std::string& path) {
    std::set<Seq> found;
    for (const OwnedRecord& record : scenario.records()) {
      for (const OwnedChange& change : record.changes) {
        if (change.path == path || change.path.starts_with(path + "/")) {
          found.insert(record.commit.seq);
        }
      }
    }
    return found;
  }
  std::uint64_t commit_count() { return std::stoul(git_ok(repository, "rev-list --count main")); }

  std::int64_t now_us = 0;
  std::set<Seq> quiet_seqs;  // Sequence numbers of dom6's writes.
};

TEST_F(HistorySquashTest, SquashesFloodButNotOtherDomains) {
  flood(2000, 1);
  flush();
  EXPECT_LT(commit_count(), 700U);  // There are 2,023 records.
  EXPECT_GT(writer->stats().squashed, 1200U);
  const auto opened = open();
  for (const Seq seq : quiet_seqs) {
    const auto commit = reader::read_commit(opened, *reader::find_seq(opened, seq));
    ASSERT_TRUE(commit);
    EXPECT_FALSE(commit->record_range()) << seq;
    EXPECT_TRUE(commit->subject.starts_with("dom6: write ")) << commit->subject;
  }
  expect_every_seq();
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  std::string found;
  (void)reader::check_history(opened,
                              [&](const reader::Finding& finding) { found += finding.message; });
  EXPECT_EQ(found, "");
}

// 200 writes per second are too few to be squashed because of their rate. Each of these writes adds
// 30 KB to the history, so they must be squashed because of their size.
TEST_F(HistorySquashTest, Bug_SquashesDeepWritesBySize) {
  std::string path;
  for (int i = 0; i < 300; ++i) path += "/d";
  for (int i = 0; i < 600; ++i)
    set_time(scenario.write(path, std::to_string(i), 5), now_us += 5000);
  flush();
  EXPECT_LT(writer->stats().bytes, 5U << 20U);
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistorySquashTest, Bug_ConflictsAreRateLimitedAndDoNotInterruptSquashing) {
  for (int i = 0; i < 2000; ++i) {
    set_time(scenario.write("/a", std::to_string(i), 5), now_us += 200);
    scenario
        .conflict({{store::ChangeKind::kWrite, "/a", "x", {}, false}}, 5, scenario.last_seq(), "/a",
                  scenario.last_seq())
        .conflict.time_us = now_us;
  }
  flush();
  EXPECT_LT(commit_count() + writer->stats().conflicts, 500U);
  EXPECT_GE(writer->stats().conflicts, 50U);
  EXPECT_EQ(lines(log("--first-parent --merges --oneline failed")).size(),
            writer->stats().conflicts);
  EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistorySquashTest, G1_ExemptDomainIsNotSquashed) {
  adjust_options = [](auto& options) { options.exempt_domains = {5}; };
  reopen();
  flood(2000, 1);
  flush();
  EXPECT_EQ(writer->stats().squashed, 0U);
}

TEST_F(HistorySquashTest, DoesNotSquashWithinRate) {
  flood(180, 4);
  flush();
  EXPECT_EQ(commit_count(), scenario.records().size());
  EXPECT_EQ(writer->stats().squashed, 0U);
}

TEST_F(HistorySquashTest, SquashesOnlyWhileHistoryLags) {
  writer->set_lag(600'000);
  for (int i = 0; i < 8; ++i) set_time(scenario.write("/a", std::to_string(i), 3), now_us);
  for (; added_records < scenario.records().size(); ++added_records)
    add(scenario.records()[added_records]);
  writer->set_lag(0);
  set_time(scenario.write("/a", "single", 3), now_us);
  flush();
  EXPECT_EQ(commit_count(), 2U + 2U + 1U);
  expect_every_seq();
}

TEST_F(HistorySquashTest, LogAndBlameFindRecordInSquashedCommit) {
  flood(2000, 1);
  flush();
  for (const char* path : {"/local/domain/5/data/3", "/local/domain/6/state", "/local/domain/5"}) {
    EXPECT_EQ(logged_seqs({path, {}, 0, {}}), expected_seqs(path)) << path;
  }
  reader::LogFilter by_domain;
  by_domain.domain = 6;
  EXPECT_EQ(logged_seqs(by_domain), quiet_seqs);
  reader::LogFilter newer;
  newer.after_seq = scenario.last_seq() - 10;
  EXPECT_EQ(logged_seqs(newer).size(), 10U);
  const auto opened = open();
  const auto blamed = reader::blame(opened, *opened.main_head(), "/local/domain/5/data");
  ASSERT_TRUE(blamed);
  for (const reader::BlamedNode& node : *blamed) {
    if (node.path == "/local/domain/5/data") continue;
    EXPECT_EQ(node.value_change.seq(), *expected_seqs(node.path).rbegin()) << node.path;
  }
}

TEST_F(HistorySquashTest, FindsRecordUndoneWithinSquashedCommit) {
  writer->set_lag(60'000'000);
  set_time(scenario.write("/a", "1", 3), now_us);
  set_time(scenario.write("/b", "1", 4), now_us);
  set_time(scenario.remove("/a", 3), now_us);
  flush();
  EXPECT_EQ(commit_count(), 3U);
  EXPECT_EQ(logged_seqs({"/a", {}, 0, {}}), (std::set<Seq>{3, 5}));
  expect_every_seq();
  EXPECT_EQ(git_ok(repository, "log -1 --format=%s main"),
            "multiple domains: squash 3 commits (#3..#5), 2 nodes: /a, /b\n");
}

TEST_F(HistorySquashTest, TransactionBasedOnSquashedRecordReportsActualBase) {
  writer->set_lag(60'000'000);
  for (int i = 0; i < 4; ++i) set_time(scenario.write("/a", std::to_string(i), 3), now_us);
  auto& failed =
      scenario.conflict({{store::ChangeKind::kWrite, "/a", "x", {}, false}}, 7, 4, "/a", 5);
  failed.conflict.time_us = now_us;
  flush();
  const std::string message = git_ok(repository, "log -1 --format=%B failed^2");
  EXPECT_NE(message.find("Base-Seq: 4\nBase-Used: 2\n"), std::string::npos) << message;
  // The result must be the same when the commit window is reloaded from the repository.
  reopen();
  scenario.conflict({{store::ChangeKind::kWrite, "/a", "y", {}, false}}, 7, 4, "/a", 5);
  flush();
  EXPECT_NE(git_ok(repository, "log -1 --format=%B failed^2").find("Base-Used: 2\n"),
            std::string::npos);
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistorySquashTest, CrashWhileSquashingLosesNoPublishedCommits) {
  std::mt19937_64 random(5);
  flood(2000, 1);
  std::string published = git_ok(repository, "rev-parse main");
  std::size_t kills = 0;
  while (added_records < scenario.records().size()) {
    for (auto n = 1 + random() % 150; n > 0 && added_records < scenario.records().size(); --n) {
      add(scenario.records()[added_records++]);
    }
    if (random() % 2 == 0) {
      publish();
      const std::string head = git_ok(repository, "rev-parse main");
      const std::string old = published.substr(0, 40);
      EXPECT_EQ(git(repository, "merge-base --is-ancestor " + old + " main").status, 0);
      published = head;
      continue;
    }
    ++kills;  // A squashed commit is usually still open at this point.
    reopen();
    EXPECT_EQ(git_ok(repository, "rev-parse main"), published);
    added_records = writer->durable_seq() - 2;  // Duplicate records must be ignored.
  }
  publish();
  EXPECT_GT(kills, 3U);
  EXPECT_LT(commit_count(), scenario.records().size());
  expect_every_seq();
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistorySquashTest, SquashingRandomRecordsPreservesTree) {
  std::mt19937_64 random(9);
  scenario.keep_versions = true;
  scenario.time_step_us = 100;
  for (int i = 0; i < 600; ++i) {
    scenario.random_step(random);
    if (i % 90 != 0) continue;
    writer->set_lag(i % 270 == 0 ? 0 : 3'000'000);
    flush();
  }
  flush();
  EXPECT_GT(writer->stats().squashed, 50U);
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  reopen();
  EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
}

}  // namespace
}  // namespace vxs::history_test
