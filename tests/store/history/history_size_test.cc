// Tests the repository size limit: epochs end and expire, and their changes are kept in the
// rollups.
#include <cstdlib>
#include <filesystem>
#include <map>
#include <set>
#include <sstream>

#include "store/history_reader/blame.hh"
#include "store/history_reader/change_log.hh"
#include "store/history_reader/main_line.hh"
#include "tests/store/history/failing_env.hh"
#include "tests/store/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

constexpr std::uint64_t kSize = 1U << 20U;

std::uint64_t bytes_of(const std::string& directory) {
  std::uint64_t bytes = 0;
  for (const auto& file : std::filesystem::recursive_directory_iterator(directory)) {
    if (file.is_regular_file()) bytes += file.file_size();
  }
  return bytes;
}

class HistorySizeTest : public HistoryFixture {
 protected:
  HistorySizeTest() {
    adjust = [this](store::HistoryOptions& options) { options.size = size; };
    reopen();
  }
  // Adds and publishes records until `condition` returns true.
  template <typename Enough>
  void go_on(Enough&& is_enough) {
    for (int i = 0; i < 20'000 && !HasFatalFailure(); ++i) {
      scenario.random_step(random);
      if (scenario.records().size() - added < together) continue;
      last_publish = added;
      publishes.push_back(scenario.records().size());
      flush();
      most = std::max(most, bytes_of(repository));
      if (is_enough()) return;
    }
    FAIL() << "the condition was never met";
  }
  void write_as_guest(unsigned vms) {
    const auto domid = static_cast<DomId>(1 + random() % vms);
    scenario.write("/local/domain/" + std::to_string(domid) + "/device/vif/" +
                       std::to_string(random() % 4) + "/key" + std::to_string(random() % 6),
                   std::to_string(random() % 1000), domid);
  }
  [[nodiscard]] std::vector<std::string> epochs() const {
    std::set<Seq> seqs;
    for (const std::string& name : lines(git_ok(repository, "for-each-ref refs/epochs"))) {
      seqs.insert(std::stoull(name.substr(name.rfind('/') + 1)));
    }
    std::vector<std::string> names;
    for (const Seq seq : seqs) names.push_back("refs/epochs/" + std::to_string(seq));
    return names;
  }
  [[nodiscard]] std::size_t epoch_files() const {
    const std::filesystem::path path = repository + "/refs/epochs";
    return std::filesystem::exists(path) ? static_cast<std::size_t>(std::distance(
                                               std::filesystem::directory_iterator(path), {}))
                                         : 0;
  }
  // Returns how many times each sequence number appears in the log.
  [[nodiscard]] std::map<Seq, int> logged() const {
    const auto opened = reader::Repository::open(repository);
    std::map<Seq, int> seqs;
    const auto done = reader::walk_log(*opened, *opened->main_head(), {}, [&](const auto& entry) {
      if (entry.commit.seq() != 0) ++seqs[entry.commit.seq()];
      return true;
    });
    EXPECT_TRUE(done) << done.error().message;
    return seqs;
  }
  [[nodiscard]] std::map<Seq, int> made() {
    std::map<Seq, int> seqs;
    for (const OwnedRecord& record : scenario.records()) {
      if (record.kind == OwnedRecord::Kind::kCommit) seqs[record.commit.seq] = 1;
    }
    return seqs;
  }
  void expect_whole() {
    EXPECT_EQ(fsck_complaints(repository), "");
    EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
    const std::map<Seq, int> told = logged();
    const std::map<Seq, int> expected = made();
    const Seq minutes_since = minutes_begin();
    std::string differences;
    for (const auto& [seq, count] : told) {
      if (count != 1 || !expected.contains(seq)) {
        differences += std::to_string(seq) + " is logged " + std::to_string(count) + " times\n";
      }
    }
    for (auto at = expected.upper_bound(minutes_since); at != expected.end(); ++at) {
      if (!told.contains(at->first)) differences += std::to_string(at->first) + " is missing\n";
    }
    EXPECT_EQ(differences, "");
    if (minutes_since != 0) expect_hours_are_whole();
  }
  // Returns the sequence number after which rollup/1m lists every record, or 0 if it has not been
  // trimmed.
  [[nodiscard]] Seq minutes_begin() const {
    const std::string format = "--format='%(trailers:key=Rollup-Start,valueonly,separator=)'";
    const Output log = git(repository, "log " + format + " rollup/1m --");
    if (log.status != 0) return 0;  // No rollup exists if there was no size limit.
    for (const std::string& line : lines(log.text)) {
      if (!line.empty()) return std::stoull(line);
    }
    return 0;
  }
  // Checks that the record counts in rollup/1h add up to the number of records in its range.
  void expect_hours_are_whole() {
    std::uint64_t counted = 0;
    Seq first = 0, last = 0;
    const std::string format =
        "--format='%(trailers:key=Seq,valueonly,separator=) "
        "%(trailers:key=Squashed,valueonly,separator=)'";
    for (const std::string& line : lines(git_ok(repository, "log " + format + " rollup/1h"))) {
      if (line == " ") continue;  // The snapshot that replaces trimmed commits.
      std::istringstream words(line);
      std::string range;
      std::uint64_t count = 1;
      Seq seq = 0;
      words >> seq >> range >> count;
      last = std::max(last, seq);
      first = range.empty() ? seq : std::stoull(range);
      counted += count;
    }
    const std::map<Seq, int> all = made();
    EXPECT_EQ(counted, std::distance(all.lower_bound(first), all.upper_bound(last)));
    const Output root = git(repository, "log --max-parents=0 --format=%s rollup/1h");
    EXPECT_TRUE(root.text.starts_with("snapshot") || first == all.begin()->first);
  }

  [[nodiscard]] std::unique_ptr<store::HistoryWriter> writer_of(
      store::Env& files, const std::string& path, const std::string& host = "testhost",
      const std::string& boot = "boot-0") const {
    store::HistoryOptions options;
    options.repository = path;
    options.host = host;
    options.boot_id = boot;
    options.sync = false;
    options.size = size;
    auto opened = store::open_history_writer(files, options);
    EXPECT_TRUE(opened) << opened.error().message;
    return opened ? *std::move(opened) : nullptr;
  }
  // Recreates the repository at `path` in its state before the last publish.
  void repeat_all_but_the_last(const std::string& path) {
    const auto again = writer_of(*env, path);
    std::size_t at = 0;
    for (const std::size_t end : publishes) {
      if (end > last_publish) break;
      add_to(*again, at, end);
      ASSERT_TRUE(again->publish());
      at = end;
    }
  }
  void add_to(store::HistoryWriter& to, std::size_t from, std::size_t end) {
    const auto done = try_to_add(to, from, end);
    ASSERT_TRUE(done) << done.error().message;
  }
  tl::expected<void, store::HistoryError> try_to_add(store::HistoryWriter& to, std::size_t from,
                                                     std::size_t end) {
    std::vector<store::Change> changes;
    for (; from < end; ++from) {
      if (auto done = to.add(scenario.records()[from].view(changes)); !done) return done;
    }
    return {};
  }
  // Crashes the writer at each step of the last publish in turn, and checks that a new writer
  // recovers.
  void expect_whole_after_each_death() {
    const std::string before = scratch.path() + "/before.git";
    const std::string whole = repository;
    repository = scratch.path() + "/trial.git";
    repeat_all_but_the_last(before);
    bool reached_end = false;
    for (int at = 0; !reached_end && !HasFailure(); ++at) {
      SCOPED_TRACE(at);
      std::filesystem::remove_all(repository);
      std::filesystem::copy(before, repository, std::filesystem::copy_options::recursive);
      FailingEnv failing(*env);
      auto dying = writer_of(failing, repository);
      failing.fail_at(at, 1'000'000);
      auto done = try_to_add(*dying, last_publish, added);
      if (done) done = dying->publish();
      reached_end = failing.operations() <= at;
      EXPECT_TRUE(done || !reached_end);  // Compaction errors do not fail publish().
      dying.reset();
      EXPECT_EQ(fsck_complaints(repository), "");
      const auto next = writer_of(*env, repository);
      ASSERT_TRUE(next);
      add_to(*next, last_publish, added);
      ASSERT_TRUE(next->publish());
      expect_whole();
      EXPECT_TRUE(!is_same ||
                  git_ok(repository, "rev-parse main") == git_ok(whole, "rev-parse main"));
    }
    EXPECT_TRUE(reached_end);
    repository = whole;
  }

  // Corrupts object `id` in every pack that contains it.
  void damage(const std::string& id) {
    const std::string script =
        "cd '" + repository + "/objects/pack' && for index in *.idx; do " +
        "at=$(git show-index <$index | awk '$2 == \"" + id + "\" { print $1 }'); " +
        "[ -z \"$at\" ] || printf zzzzzzzz | dd of=${index%.idx}.pack bs=1 seek=$((at + 8)) "
        "conv=notrunc status=none; done";
    ASSERT_EQ(shell(script).status, 0);
    ASSERT_NE(git(repository, "cat-file commit " + id).status, 0);
  }

  std::uint64_t size = kSize;
  std::size_t together = 40;  // Records per publish.
  bool is_same = true;  // Whether recovery must reproduce the commit ids of a run without a crash.
  std::uint64_t most = 0;
  std::vector<std::size_t> publishes;  // End index of the records of each publish.
  std::size_t last_publish = 0;        // Index of the first record of the last publish.
  std::mt19937_64 random{3};
};

TEST_F(HistorySizeTest, LogsEveryRecordOnceAcrossEndedAndExpiredEpochs) {
  go_on([&] { return epoch_files() > 0; });
  expect_whole();
  // The epoch keeps all its commits, and main continues from the corresponding rollup commits.
  const std::string first = epochs().front();
  const std::string end = "--grep='^Previous-Epoch: " + first.substr(first.rfind('/') + 1) + "$'";
  EXPECT_EQ(git_ok(repository, "log --format=%T " + end + " main"),
            git_ok(repository, "log -1 --format=%T " + first));
  EXPECT_NE(git(repository, "merge-base --is-ancestor " + first + " main").status, 0);
  git_ok(repository, "merge-base --is-ancestor rollup/1m main");

  go_on([&] { return epoch_files() > 2 && !std::filesystem::exists(repository + '/' + first); });
  expect_whole();
  EXPECT_GE(epochs().size(), 12U);
  EXPECT_LE(most, kSize);
  // No remaining object refers to an expired one.
  const std::string clone = scratch.path() + "/clone.git";
  git_ok(repository, "clone -q --mirror . " + clone);
  EXPECT_EQ(fsck_complaints(clone), "");
  // A transaction can be based on a commit from before the epoch boundary.
  reopen();
  go_on([] { return true; });
  expect_whole();
}

// The new host fetches main from an archive and gets the latest records from a copy of the journal.
TEST_F(HistorySizeTest, FailoverWithinEpochProducesSameCommits) {
  go_on([&] { return epoch_files() >= 3; });
  const std::string taken = scratch.path() + "/taken.git";
  git_ok(repository, "clone -q --bare --single-branch --branch main . " + taken);
  const auto next = writer_of(*env, taken, "other", "boot-of-other");
  ASSERT_TRUE(next);
  for (std::size_t from = added; epoch_files() < 6 && !HasFailure(); from = added) {
    go_on([] { return true; });
    add_to(*next, from, added);
    ASSERT_TRUE(next->publish());
    ASSERT_EQ(git_ok(taken, "rev-parse main"), git_ok(repository, "rev-parse main"));
  }
  repository = taken;
  expect_whole();
}

/// Scale factor for the number of records: 10 under `tests/long retention`, otherwise 1.
int ten_if_long() { return std::getenv("VXS_WHOLE_MONTH") != nullptr ? 10 : 1; }

// Models a host with 50 changes per second and an 8 GiB limit, at 1/40 of the change rate and
// 1/1200 of the size. One simulated day then goes through as many epochs as a month on that host.
// By default the test covers three days of that host; `tests/long month` covers the whole month.
TEST_F(HistorySizeTest, StaysWithinLimitForOneMonthWithoutGaps) {
  const int changes = 10'800 * ten_if_long();
  size = (std::uint64_t{8} << 30U) / 1200;
  scenario.keep_versions = false;
  scenario.time_step_us = 800'000;
  reopen();
  for (int i = 0; i < changes; ++i) {
    write_as_guest(5);
    if (i % 25 != 24) continue;
    flush();
    const std::uint64_t now = bytes_of(repository);
    ASSERT_LE(now, size) << i;
    most = std::max(most, now);
  }
  expect_whole();
  EXPECT_GT(most, size / 2);
  EXPECT_GE(epoch_files(), 12U);
  const std::map<Seq, int> told = logged();
  EXPECT_GT(told.size(), static_cast<std::size_t>(changes) / 20);
  RecordProperty("records_logged", static_cast<int>(told.size()));
}

// Models twelve days with both the size and the number of changes scaled to 1/400 (1/40 under
// `tests/long month`).
TEST_F(HistorySizeTest, KeepsFourDaysAtFiveChangesPerSecond) {
  const int a_day = 5 * 86'400 / 400 * ten_if_long();
  size = (std::uint64_t{8} << 30U) / 400 * static_cast<std::uint64_t>(ten_if_long());
  scenario.keep_versions = false;
  scenario.time_step_us = 200'000;
  reopen();
  for (int i = 0; i < 12 * a_day; ++i) {
    write_as_guest(50);
    if (i % 25 == 24) flush();
    if (i % a_day != a_day - 1) continue;
    ASSERT_LE(bytes_of(repository), size) << i;
  }
  flush();
  // Count only full-resolution commits. Rollup commits have a Squashed trailer.
  const auto single = lines(git_ok(repository,
                                   "log --format=%h --invert-grep --grep='^Squashed: ' "
                                   "main --glob='refs/epochs/*' --not rollup/1m"))
                          .size();
  EXPECT_LT(single, std::size_t{12} * static_cast<std::size_t>(a_day)) << "no commits expired";
  EXPECT_GE(single, std::size_t{4} * static_cast<std::size_t>(a_day));
  RecordProperty("days", static_cast<int>(single / static_cast<std::size_t>(a_day)));
}

// rollup/1h has one commit per hour, and its oldest commits are eventually trimmed too.
TEST_F(HistorySizeTest, HourlyRollupReplacesMinutesAndIsTrimmedInTurn) {
  size = 1U << 20U;
  scenario.keep_versions = false;
  scenario.time_step_us = 10'000'000;
  reopen();
  const auto goes_on = [&](auto&& is_enough) {
    for (int i = 0; i < 60'000 && !HasFatalFailure(); ++i) {
      write_as_guest(3);
      scenario.write("/tool/beats", std::to_string(i));
      if (i % 20 != 19) continue;
      flush();
      most = std::max(most, bytes_of(repository));
      if (is_enough()) return;
    }
    FAIL() << "the condition was never met";
  };
  goes_on([&] { return minutes_begin() != 0; });
  expect_whole();
  // main still reaches back to the first change.
  EXPECT_EQ(git_ok(repository, "rev-list --max-parents=0 main"),
            git_ok(repository, "rev-list --max-parents=0 rollup/1h"));
  const std::string hour = git_ok(repository, "log -1 --format=%B rollup/1h");
  EXPECT_NE(hour.find("→"), std::string::npos) << hour;
  EXPECT_NE(hour.find(" ×"), std::string::npos) << hour;
  goes_on([&] {
    return git_ok(repository, "log --max-parents=0 --format=%s rollup/1h").starts_with("snapshot");
  });
  expect_whole();
  reopen();
  goes_on([] { return true; });
  expect_whole();
  EXPECT_LE(most, size);
}

// The repository has rollup/1m, but neither rollup/1h nor the start times of its pack groups.
TEST_F(HistorySizeTest, CreatesMissingHourlyRollup) {
  go_on([&] { return epoch_files() > 3; });
  writer.reset();
  git_ok(repository, "update-ref -d refs/heads/rollup/1h");
  std::filesystem::remove(repository + "/vxenstored/pack-groups");
  std::filesystem::remove(repository + "/vxenstored/rollup-1h");
  reopen();
  while (writer->maintain().value_or(false)) {
  }
  go_on([] { return true; });
  expect_whole();
}

// The repository is three times larger than the new limit.
TEST_F(HistorySizeTest, LoweringTheLimitTruncatesTheEpochAndKeepsItsNewestCommits) {
  constexpr std::uint64_t kLarge = 3 * kSize;
  scenario.time_step_us = 50'000;  // Keeps the rollup small, as on a real host.
  size = 0;
  reopen();
  go_on([&] { return bytes_of(repository) > 3 * kLarge; });
  const std::size_t single = lines(git_ok(repository, "rev-list main")).size();
  size = kLarge;
  // Truncation restarts after each crash, and nothing is deleted before the rollup is written.
  for (int deaths = 0; deaths < 3; ++deaths) {
    reopen();
    ASSERT_TRUE(writer->maintain());
    expect_whole();
  }
  reopen();
  for (int i = 0; i < 100'000; ++i) {
    const auto more = writer->maintain();
    ASSERT_TRUE(more) << more.error().message;
    if (!*more) break;
  }
  expect_whole();
  EXPECT_LE(bytes_of(repository), kLarge);
  ASSERT_EQ(epochs().size(), 1U);
  const std::size_t kept =
      lines(git_ok(repository, "rev-list " + epochs().front() + " --not rollup/1m")).size();
  EXPECT_GT(kept, single / 10);
  most = 0;
  go_on([&] { return epoch_files() > 8; });
  expect_whole();
  EXPECT_LE(most, kLarge);
}

// Regression test. Every new writer restarted the same failing copy, so the size limit was never
// enforced.
TEST_F(HistorySizeTest, Bug_EpochWithDamagedCommitExpiresEntirely) {
  constexpr std::uint64_t kLarge = 3 * kSize;
  scenario.time_step_us = 50'000;
  size = 0;
  reopen();
  go_on([&] { return bytes_of(repository) > 3 * kLarge; });
  size = kLarge;
  reopen();
  for (int i = 0; i < 100'000 && epoch_files() == 0; ++i) ASSERT_TRUE(writer->maintain());
  writer.reset();
  damage(lines(git_ok(repository, "rev-parse " + epochs().front() + "~20")).front());
  reopen();
  int errors = 0;
  for (int i = 0; i < 100'000 && errors < 10; ++i) {
    const auto more = writer->maintain();
    if (more && !*more) break;
    if (!more) ++errors;
  }
  EXPECT_LT(errors, 10);
  EXPECT_EQ(epoch_files(), 0U);
  EXPECT_LE(bytes_of(repository), kLarge);
  go_on([&] { return epoch_files() > 1; });
  expect_whole();
}

TEST_F(HistorySizeTest, Bug_TrimsRollupDespiteDamagedOldCommit) {
  size = 1U << 20U;
  scenario.keep_versions = false;
  scenario.time_step_us = 10'000'000;
  reopen();
  const auto goes_on = [&](auto&& is_enough) {
    for (int i = 0; i < 60'000 && !HasFatalFailure(); ++i) {
      write_as_guest(3);
      if (i % 20 != 19) continue;
      flush();
      if (is_enough()) return;
    }
    FAIL() << "the condition was never met";
  };
  // Run until trimming has started: the newer half of rollup/1m is being rewritten, and rollup/1h
  // covers the older half.
  goes_on([&] { return std::filesystem::exists(repository + "/refs/heads/rollup/1h"); });
  ASSERT_EQ(minutes_begin(), 0U);
  writer.reset();
  damage(lines(git_ok(repository, "rev-list --first-parent --reverse rollup/1m")).at(5));
  reopen();
  int looks = 0;
  goes_on([&] { return ++looks % 20 == 0 && minutes_begin() != 0; });
  expect_whole();
}

// Regression test. The hourly commit is built from each minute's commit, so one damaged commit
// stopped the history from being written.
TEST_F(HistorySizeTest, Bug_ContinuesDespiteDamagedRollupCommitInCurrentHour) {
  size = 1U << 20U;
  scenario.time_step_us = 10'000'000;
  reopen();
  go_on([&] { return epochs().size() > 1; });
  writer.reset();
  damage(lines(git_ok(repository, "rev-parse rollup/1m~2")).front());
  reopen();
  const std::string newest = epochs().back();
  go_on([&] { return epochs().back() != newest; });
}

class HistorySizeDeathTest : public HistorySizeTest {
 protected:
  HistorySizeDeathTest() {
    size = 1U << 20U;
    together = 8;
    writer.reset();
    std::filesystem::remove_all(repository);
    reopen();
  }
};

TEST_F(HistorySizeDeathTest, CrashWhileEndingEpochLosesNothing) {
  go_on([&] { return epoch_files() > 0; });
  expect_whole_after_each_death();
}

TEST_F(HistorySizeDeathTest, CrashWhileTrimmingRollupLosesNothing) {
  scenario.time_step_us = 60'000'000;
  is_same = false;  // The progress of rollup trimming differs after a crash.
  go_on([&] { return minutes_begin() != 0; });
  expect_whole_after_each_death();
}

TEST_F(HistorySizeDeathTest, CrashWhileExpiringEpochLosesNothing) {
  std::string first;
  go_on([&] {
    if (first.empty() && epoch_files() > 0) first = epochs().front();
    return !first.empty() && !std::filesystem::exists(repository + '/' + first);
  });
  expect_whole_after_each_death();
}

}  // namespace
}  // namespace vxs::history_test
