// Tests the history quota: how much space an over-quota guest uses, what is still recorded, and
// that other domains are unaffected.
#include <algorithm>
#include <array>
#include <random>
#include <regex>

#include "store/history/format/stale_paths.hh"
#include "store/history/reader/blame.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/check.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tests/integration/store/history/history_over_quota_fixture.hh"
#include "tests/support/cpu_time.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

constexpr std::int64_t kMinuteUs = 60'000'000;

TEST_F(HistoryOverQuotaTest, LimitsValueFloodWithoutAffectingOtherDomains) {
  bytes_per_day = 1'000'000;
  reopen();
  unsigned dom0_writes = 0;
  scenario.keep_versions = false;
  for (int i = 0; i < 20'000; ++i) {  // 40 MB in 20 s.
    scenario.write("/local/domain/5/data/" + std::to_string(i % 380), random_text(2000), 5);
    if (i % 500 != 0) continue;
    scenario.write("/tool/x", std::to_string(i));
    scenario.write("/local/domain/5/control/shutdown", std::to_string(i));
    dom0_writes += 2;
    flush();
  }
  flush_aggregate();
  std::printf("  %ju bytes, %ju commits\n", writer->stats().bytes, writer->stats().commits);
  // Allows for the quota, the record that exceeds it, one aggregate commit, dom0's writes and the
  // indexes of 40 packs.
  EXPECT_LT(writer->stats().bytes, 250'000U);
  EXPECT_EQ(lines(log("--format=%H --author=dom0@ --since=@1700000000 main")).size(),
            dom0_writes + 3);
  EXPECT_EQ(image_of_commit(repository, "main"), image_with_omitted("^/local/domain/5/data/[0-9]"));
  EXPECT_EQ(writer->take_newly_over_quota(), std::vector<DomId>{5});
  expect_valid_history();
}

TEST_F(HistoryOverQuotaTest, WritesToOmittedNodesCreateNoCommitOrPack) {
  exhaust_quota();
  scenario.conflict({}, 5, scenario.last_seq(), "/", 0);  // Adds the marker for this hour.
  flush();
  const std::string marker = log("failed");
  flush_aggregate();
  const auto before = commit_count();
  const auto packs = writer->stats().packs;
  for (int i = 0; i < 100; ++i) {
    scenario.write("/local/domain/5/data/full", random_text(2000), 5);
    scenario.conflict({{store::ChangeKind::kWrite, "/local/domain/5/data/full", "x", {}}}, 5,
                      scenario.last_seq(), "/local/domain/5/data/full", scenario.last_seq());
    flush();
  }
  flush_aggregate();
  EXPECT_EQ(commit_count(), before);
  EXPECT_EQ(writer->stats().packs, packs);
  EXPECT_EQ(log("failed"), marker);
  EXPECT_NE(marker.find("Reason: over history quota"), std::string::npos);
  EXPECT_EQ(log("--merges failed"), "");
  EXPECT_EQ(git_ok(repository, "cat-file blob main:local/domain/~0xx/5/data/full"), "<omitted>\n");
  EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
}

TEST_F(HistoryOverQuotaTest, AggregatesChangesOncePerMinuteWithOneLinePerNode) {
  exhaust_quota();
  flush_aggregate();
  const auto before = commit_count();
  const std::string old_tree = git_ok(repository, "rev-parse main:local/domain/~0xx/5");
  scenario.time_step_us = 10'000;
  scenario.write("/local/domain/5/data/new", "first", 5);
  scenario.write("/local/domain/5/data/new", "second", 5);
  scenario.write("/local/domain/5/data/new", "third", 5);
  scenario.write("/local/domain/5/data/old", "another", 5);
  scenario.write("/local/domain/5/data/short-lived", "x", 5);
  scenario.remove("/local/domain/5/data/short-lived", 5);
  scenario.remove("/local/domain/5/misc", 5);
  scenario.write("/local/domain/5/secret/a", "hunter2", 5);
  scenario.set_perms("/local/domain/5/data/full", scenario.perms({{5, protocol::Access::kRead, 0}}),
                     5);
  scenario.write("/tool/x", "meanwhile");
  flush();
  EXPECT_EQ(commit_count(), before + 4) << "only dom0's write and three stale paths";
  EXPECT_EQ(git_ok(repository, "rev-parse main:local/domain/~0xx/5"), old_tree);

  scenario.time_step_us = kMinuteUs;
  scenario.write("/tool/x", "a minute later");
  flush();
  EXPECT_EQ(commit_count(), before + 6);
  const std::string message = log("-1 --format=%B main~1");
  EXPECT_TRUE(std::regex_search(
      message,
      std::regex(
          R"(^dom5: aggregate \d+ requests \(over history quota\), 6 nodes under /local/domain/5\n)")))
      << message;
  const auto expect_line = [&](const std::string& line) {
    EXPECT_TRUE(std::regex_search(message, std::regex("\\n" + line + "\\n"))) << line << message;
  };
  expect_line("After-Seq: [0-9]+");
  expect_line("Aggregated: [0-9]+\\.\\.[0-9]+ [0-9]+");
  expect_line(
      "Record: [0-9]+ time=1700[0-9]+[.][0-9]{6} domain=5 since=1700[0-9]+[.][0-9]{6} "
      "connection=17\n"
      "Request: create /local/domain/5/data/new <omitted> 5 bytes [0-9a-f]{12} ×3");
  expect_line("Request: write /local/domain/5/data/old <omitted> 7 bytes [0-9a-f]{12}");
  expect_line("Request: rm /local/domain/5/misc");
  expect_line("Request: create /local/domain/5/secret/a <redacted>");
  expect_line("Request: perms /local/domain/5/data/full r5");
  EXPECT_EQ(message.find("short-lived"), std::string::npos);
  // The hash is the value's Git blob ID, so a suspected value can be verified.
  const std::string id = shell("printf 'third\\n' | git hash-object --stdin").text.substr(0, 12);
  EXPECT_NE(message.find(id), std::string::npos);
  expect_valid_history();
}

TEST_F(HistoryOverQuotaTest, OtherDomainsWritingPendingNodesGetOwnCommits) {
  exhaust_quota();
  flush_aggregate();
  const auto before = commit_count();
  scenario.write("/local/domain/5/data/new", "by the guest", 5);
  scenario.write("/local/domain/5/data/new", "by dom0", 0);  // Forces an aggregate commit.
  scenario.remove("/local/domain/5/misc", 5);
  scenario.write("/local/domain/5/misc/child", "by dom0 again", 0);
  scenario.write("/local/domain/5/data/deep/er", "x", 5);
  scenario.write("/local/domain/5/other", "new value", 0);  // Unrelated to pending changes.
  scenario.remove("/local/domain/5/data", 0);               // Needs no aggregate commit.
  flush();
  EXPECT_EQ(commit_count(), before + 4 + 2 + 2);  // Also two aggregates and two stale paths.
  EXPECT_EQ(log("-4 --author=dom0@ --format=%s main"),
            "dom0: rm /local/domain/5/data\n"
            "dom0: create /local/domain/5/other \"new value\"\n"
            "dom0: create /local/domain/5/misc/child \"by dom0 again\"\n"
            "dom0: write /local/domain/5/data/new <omitted>→\"by dom0\"\n");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  expect_valid_history();
}

// Pending nodes cost nothing if they are removed before the aggregate is written. If another domain
// writes to a pending node, only that node is committed.
TEST_F(HistoryOverQuotaTest, RemovalsAndForeignWritesDoNotFlushPendingNodes) {
  exhaust_quota();
  flush_aggregate();
  const auto before = writer->stats().bytes;
  scenario.keep_versions = false;
  for (int round = 0; round < 10; ++round) {
    for (int i = 0; i < 100; ++i) {
      scenario.write("/local/domain/5/names/" + random_text(1900), "", 5);
      scenario.write("/local/domain/5/" + random_text(1900), "", 5);
    }
    if (round % 2 == 0) scenario.write("/local/domain/5/names", "by dom6", 6);
    scenario.remove("/local/domain/5", 0);
    scenario.write("/local/domain/5/name", "again", 0);
    flush();
  }
  EXPECT_LT(writer->stats().bytes - before, 50'000U)
      << "4 MB of short-lived names should not be stored";
  EXPECT_FALSE(is_over_quota(6));
  flush_aggregate();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  expect_valid_history();
}

// A domain that writes to a pending node is charged for its own write, but not for the aggregate
// commit that has to precede it.
TEST_F(HistoryOverQuotaTest, AggregateIsChargedOnlyToOverQuotaGuests) {
  exhaust_quota();
  flush_aggregate();
  int written = 0;
  for (; written < 100 && !is_over_quota(6); ++written) {
    const std::string path = "/local/domain/5/data/" + random_text(1900);
    scenario.write(path, "", 5);
    scenario.write(path, "by dom6", 6);
    flush();
  }
  EXPECT_GT(written, 15);
}

// Worst case for path lookup: the pending names are ever longer prefixes of the name being written.
TEST_F(HistoryOverQuotaTest, PendingNodesDoNotSlowDownSiblingWrites) {
  const std::string name(62, 'a');
  std::vector<std::string> directories = {"/local/domain/5"};
  while (directories.size() < 16) directories.push_back(directories.back() + '/' + name);
  const auto measure_cpu_us = [&] {
    return test::cpu_us([&] {
      for (int i = 0; i < 1000; ++i) scenario.write(directories.back(), std::to_string(i % 2));
      flush();
    });
  };
  exhaust_quota();
  flush_aggregate();
  scenario.time_step_us = 10;
  const auto baseline = measure_cpu_us();
  directories.pop_back();
  for (const std::string& directory : directories) {
    for (std::size_t i = 1; i < name.size(); ++i) {
      scenario.write(directory + '/' + name.substr(0, i), "", 5);
    }
  }
  directories.push_back(directories.back() + '/' + name);
  EXPECT_LT(measure_cpu_us(), baseline * 4);
}

// Over-quota guests and other domains run random requests and transactions on one small tree, with
// random writer crashes. The history must always converge to the store's tree.
TEST_F(HistoryOverQuotaTest, HistoryConvergesToStoreTree) {
  bytes_per_day = 1000;
  reopen();
  exhaust_quota(5);
  exhaust_quota(6);
  flush_aggregate();
  scenario.keep_versions = false;
  for (int round = 0; round < 4; ++round) {
    for (int i = 0; i < 300; ++i) {
      const bool by_over_quota_guest = random() % 10 < 7;
      random_step(static_cast<DomId>(by_over_quota_guest ? 5 + random() % 2 : random() % 2 * 7));
      scenario.time_step_us = random() % 200 == 0 ? 86'400'000'000 : 1000;
      if (random() % 20 == 0) flush();
      if (random() % 200 == 0) reopen();
    }
    flush();
    if (writer->has_lost_aggregate()) {
      ASSERT_TRUE(writer->recover_aggregate(scenario.tree(), scenario.last_seq(), 0));
    }
    flush_aggregate();
    ASSERT_EQ(without_values(image_of_commit(repository, "main")),
              without_values(image_of(scenario.tree())))
        << "round " << round;
  }
  expect_valid_history();
}

// After a large aggregate commit, the next aggregate commit is delayed until the quota has refilled
// by the size of the large one.
TEST_F(HistoryOverQuotaTest, LimitsFloodOfNames) {
  bytes_per_day = 1'000'000;
  reopen();
  exhaust_quota();
  flush_aggregate();
  const auto before = writer->stats().bytes;
  scenario.time_step_us = kMinuteUs / 30;
  scenario.keep_versions = false;
  std::vector<std::string> names;
  for (int i = 0; i < 24 * 60 * 15; ++i) {  // Simulates one day.
    names.push_back("/local/domain/5/data/" + random_text(250));
    scenario.write(names.back(), "", 5);
    if (names.size() > 400) {
      scenario.remove(names[names.size() - 400], 5);
    }
    if (i % 1000 == 999) flush();
  }
  flush();
  std::printf("  %ju bytes in a day\n", writer->stats().bytes - before);
  EXPECT_LT(writer->stats().bytes - before, bytes_per_day + 400'000);
  EXPECT_GT(writer->stats().bytes - before, bytes_per_day / 4)
      << "the guest should be able to use its quota";
  expect_valid_history();
}

// Each write to a path 900 directories deep creates 900 tree objects.
TEST_F(HistoryOverQuotaTest, ChargesTransactionsConflictsDeepPathsAndSquashedCommits) {
  std::string deep_path = "/local/domain/7";
  for (int i = 0; i < 900; ++i) deep_path += "/d";
  const auto bytes_until_over_quota = [&](DomId domid, const std::function<void(int)>& step) {
    const auto before = writer->stats().bytes;
    for (int i = 0; i < 2000; ++i) {
      step(i);
      flush();
      if (is_over_quota(domid)) return writer->stats().bytes - before;
    }
    return ~std::uint64_t{0};
  };
  const std::uint64_t pack_overhead_factor =
      3;  // Allows for the indexes and trailers of tiny packs.
  const std::uint64_t max_bytes = burst_bytes * pack_overhead_factor + 300'000;
  EXPECT_LT(
      bytes_until_over_quota(7, [&](int i) { scenario.write(deep_path, std::to_string(i), 7); }),
      max_bytes);
  EXPECT_LT(bytes_until_over_quota(8,
                                   [&](int) {
                                     const Seq base = scenario.last_seq() - 1;
                                     const std::string path = "/local/domain/8/a";
                                     scenario.commit(scenario.write_changes(scenario.tree(), path,
                                                                            random_text(900)),
                                                     store::CommitKind::kMerge, 8, base);
                                   }),
            max_bytes);
  EXPECT_LT(bytes_until_over_quota(
                9,
                [&](int) {
                  scenario.conflict({{store::ChangeKind::kWrite, "/tool/x", random_text(900), {}}},
                                    9, scenario.last_seq(), "/tool/x", scenario.last_seq());
                }),
            max_bytes);
  writer->set_lag(60'000'000);  // Squashes the records of all domains together.
  EXPECT_LT(bytes_until_over_quota(10,
                                   [&](int) {
                                     for (int i = 0; i < 10; ++i) {
                                       scenario.write("/local/domain/10/a", random_text(900), 10);
                                       scenario.write("/local/domain/11/a", std::to_string(i), 11);
                                     }
                                   }),
            max_bytes);
  EXPECT_FALSE(is_over_quota(11)) << "dom11 was charged for another domain's writes";
}

TEST_F(HistoryOverQuotaTest, OnlyAGuestsPlainRewriteMakesNoCommit) {
  const std::string home = "/local/domain/5/";
  const auto commits_for_rewrite = [&](const std::string& path, const std::string& value,
                                       DomId domid = 5,
                                       store::CommitKind kind = store::CommitKind::kSingle) {
    scenario.write(home + path, value);
    flush();
    const auto before = writer->stats().commits;
    scenario.commit(scenario.write_changes(scenario.tree(), home + path, value), kind, domid);
    flush();
    return writer->stats().commits - before;
  };
  for (const char* path : {"data/old", "data", "data/device", "devices"}) {
    for (const char* value : {"1", ""}) EXPECT_EQ(commits_for_rewrite(path, value), 0U) << path;
  }
  reopen();
  EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
  for (const char* path : {"device/a", "control/a", "error/a", "secret/a"}) {
    EXPECT_EQ(commits_for_rewrite(path, "<redacted>"), 1U) << path;
  }
  EXPECT_EQ(commits_for_rewrite("data/old", "1", 0), 1U);
  EXPECT_EQ(commits_for_rewrite("data/old", "1", 5, store::CommitKind::kTransaction), 1U);
  scenario.start("ingested-access-log-1");
  EXPECT_EQ(commits_for_rewrite("data/old", "1"), 1U);
}

TEST_F(HistoryOverQuotaTest, RewriteIsNotComparedWithAStaleValue) {
  exhaust_quota();
  scenario.write("/local/domain/5/misc/child", "1", 5);
  scenario.write("/local/domain/5/data/old", "deferred", 5);
  scenario.write("/local/domain/5/data/old", "old value", 6);
  flush_aggregate();
  EXPECT_EQ(lines(log("--oneline --author='<dom6@'")).size(), 1U);
  EXPECT_EQ(image_of_commit(repository, "main"), image_with_omitted("/data/full$"));
}

TEST(StalePaths, Bug_SharedDirectoryDoesNotMakeOtherDomainsStale) {
  for (const std::string& name : {std::string("short"), std::string(200, 'x')}) {
    store::StalePaths stale;
    for (int i = 0; i < 100; ++i) {
      const std::string path = "/local/domain/6/data/" + name + std::to_string(i);
      stale.add(5, path);
      EXPECT_TRUE(stale.covers(path));
    }
    EXPECT_FALSE(stale.covers("/local/domain/7/name"));
  }
}

TEST_F(HistoryOverQuotaTest, StalePathsAreListedUntilTheTreeHasCaughtUp) {
  const auto stale = [&] {
    flush();
    const auto file = git(repository, "cat-file blob main:.special/stale");
    return file.status == 0 ? file.text : "";
  };
  exhaust_quota();
  EXPECT_EQ(stale(), "5 /local/domain/5/data\n");
  flush_aggregate();
  EXPECT_EQ(stale(), "");

  const auto before = commit_count();
  for (int i = 0; i < 100; ++i) {
    scenario.write("/local/domain/5/n" + std::to_string(i), "1", 5);
    scenario.remove("/local/domain/5/n" + std::to_string(i), 5);
  }
  EXPECT_TRUE(stale().ends_with("\n5 /local/domain/5\n"));
  EXPECT_EQ(commit_count(), before + 9);
  flush_aggregate();
  EXPECT_EQ(stale(), "");

  scenario.remove("/local/domain/5/misc", 5);
  flush();
  reopen();
  scenario.write("/local/domain/5/data/old", "new", 5);
  flush_aggregate();
  EXPECT_EQ(stale(), "5 /local/domain/5/misc\n") << "the crash lost this change";
  ASSERT_TRUE(writer->recover_aggregate(scenario.tree(), scenario.last_seq(), 0));
  EXPECT_EQ(stale(), "");
  expect_valid_history();
}

TEST_F(HistoryOverQuotaTest, CleanUpIsDeferredButHidesNoDevice) {
  const std::string device = "/local/domain/5/backend/vif/6/0";
  const std::string recorded = "/local/domain/5/data/" + random_text(200);
  const std::string pending = "/local/domain/5/data/pending";
  scenario.write(device + "/state", "4");
  scenario.write(recorded, "", 5);
  exhaust_quota();
  scenario.write(pending, "", 5);
  std::vector<OwnedChange> changes;
  for (const std::string& path : {device, recorded, pending})
    changes.push_back({store::ChangeKind::kRemove, path, "", {}, false});
  scenario.commit(changes, store::CommitKind::kDaemon, 5).text = "clean up after dom5";
  flush();
  publish();
  const std::string message = log("-1 --format=%B --grep='clean up after' main");
  EXPECT_TRUE(message.starts_with("daemon: ")) << message;
  EXPECT_NE(message.find("rm " + device), std::string::npos) << message;
  EXPECT_EQ(message.find("/data/"), std::string::npos) << message;

  flush_aggregate();
  EXPECT_NE(log("-1 --format=%B main").find("rm " + recorded), std::string::npos);
  EXPECT_EQ(log("--format=%B main").find(pending), std::string::npos);
  expect_valid_history();
}

}  // namespace
}  // namespace vxs::history_test
