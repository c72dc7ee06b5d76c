// Tests the repository size limit: epochs end and expire, and their changes are kept in the
// rollups.
#include <cstdlib>
#include <filesystem>
#include <map>
#include <set>
#include <sstream>

#include "store/history/reader/blame.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/long_run.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

constexpr std::uint64_t kSizeLimit = 1U << 20U;

std::uint64_t directory_size(const std::string& directory) {
  std::uint64_t bytes = 0;
  for (const auto& file : std::filesystem::recursive_directory_iterator(directory)) {
    if (file.is_regular_file()) bytes += file.file_size();
  }
  return bytes;
}

class HistorySizeTest : public HistoryFixture {
 protected:
  HistorySizeTest() {
    adjust_options = [this](store::HistoryOptions& options) { options.max_size = max_size; };
    reopen();
  }
  // Adds and publishes records until `condition` returns true.
  template <typename Predicate>
  void run_until(Predicate&& condition) {
    for (int i = 0; i < 20'000 && !HasFatalFailure(); ++i) {
      scenario.random_step(random);
      if (scenario.records().size() - added_records < batch_size) continue;
      last_publish_start = added_records;
      publish_ends.push_back(scenario.records().size());
      flush();
      peak_bytes = std::max(peak_bytes, directory_size(repository));
      if (condition()) return;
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
  [[nodiscard]] std::map<Seq, int> logged_seqs() const {
    const auto opened = open_with_index(repository);
    std::map<Seq, int> seqs;
    const auto result = reader::walk_log(*opened, *opened->main_head(), {}, [&](const auto& entry) {
      if (entry.commit.seq() != 0) ++seqs[entry.commit.seq()];
      return true;
    });
    EXPECT_TRUE(result) << result.error().message;
    return seqs;
  }
  [[nodiscard]] std::map<Seq, int> generated_seqs() {
    std::map<Seq, int> seqs;
    for (const OwnedRecord& record : scenario.records()) {
      if (record.kind == OwnedRecord::Kind::kCommit) seqs[record.commit.seq] = 1;
    }
    return seqs;
  }
  void expect_complete_history() {
    EXPECT_EQ(fsck_errors(repository), "");
    EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
    const std::map<Seq, int> actual = logged_seqs();
    const std::map<Seq, int> expected = generated_seqs();
    const Seq rollup_start_seq = rollup_start();
    std::string differences;
    for (const auto& [seq, count] : actual) {
      if (count != 1 || !expected.contains(seq)) {
        differences += std::to_string(seq) + " is logged " + std::to_string(count) + " times\n";
      }
    }
    for (auto pos = expected.upper_bound(rollup_start_seq); pos != expected.end(); ++pos) {
      if (!actual.contains(pos->first)) differences += std::to_string(pos->first) + " is missing\n";
    }
    EXPECT_EQ(differences, "");
    if (rollup_start_seq != 0) expect_complete_hourly_rollup();
  }
  // Returns the sequence number after which `rollup/1m` lists every record, or 0 if it has not been
  // trimmed.
  [[nodiscard]] Seq rollup_start() const {
    const std::string format = "--format='%(trailers:key=Rollup-Start,valueonly,separator=)'";
    const Output log = git(repository, "log " + format + " rollup/1m --");
    if (log.status != 0) return 0;  // No rollup exists if there was no size limit.
    for (const std::string& line : lines(log.text)) {
      if (!line.empty()) return std::stoull(line);
    }
    return 0;
  }
  // Checks that the record counts in `rollup/1h` add up to the number of records in its range.
  void expect_complete_hourly_rollup() {
    std::uint64_t counted = 0;
    Seq first = 0, last = 0;
    const std::string format =
        "--format='%(trailers:key=Seq,valueonly,separator=) "
        "%(trailers:key=Squashed,valueonly,separator=)'";
    for (const std::string& line : lines(git_ok(repository, "log " + format + " rollup/1h"))) {
      if (line == " ") continue;  // The snapshot that replaces trimmed commits.
      std::istringstream fields(line);
      std::string range;
      std::uint64_t count = 1;
      Seq seq = 0;
      fields >> seq >> range >> count;
      last = std::max(last, seq);
      first = range.empty() ? seq : std::stoull(range);
      counted += count;
    }
    const std::map<Seq, int> all = generated_seqs();
    EXPECT_EQ(counted, std::distance(all.lower_bound(first), all.upper_bound(last)));
    const Output root = git(repository, "log --max-parents=0 --format=%s rollup/1h");
    EXPECT_TRUE(root.text.starts_with("snapshot") || first == all.begin()->first);
  }

  [[nodiscard]] std::unique_ptr<store::HistoryWriter> open_writer(
      Env& file_env, const std::string& path, const std::string& host = "testhost",
      const std::string& boot = "boot-0") const {
    store::HistoryOptions options;
    options.repository = path;
    options.host = host;
    options.boot_id = boot;
    options.sync = false;
    options.max_size = max_size;
    auto opened = store::open_history_writer(file_env, options);
    EXPECT_TRUE(opened) << opened.error().message;
    return opened ? *std::move(opened) : nullptr;
  }
  // Recreates the repository at `path` in its state before the last publish.
  void replay_until_last_publish(const std::string& path) {
    const auto replay_writer = open_writer(*env, path);
    std::size_t pos = 0;
    for (const std::size_t end : publish_ends) {
      if (end > last_publish_start) break;
      add_records(*replay_writer, pos, end);
      ASSERT_TRUE(replay_writer->publish());
      pos = end;
    }
  }
  void add_records(store::HistoryWriter& target, std::size_t from, std::size_t end) {
    const auto result = try_add_records(target, from, end);
    ASSERT_TRUE(result) << result.error().message;
  }
  Result<void> try_add_records(store::HistoryWriter& target, std::size_t from, std::size_t end) {
    std::vector<store::Change> changes;
    for (; from < end; ++from) {
      if (auto result = target.add(scenario.records()[from].view(changes)); !result) return result;
    }
    return {};
  }
  // Crashes the writer at each step of the last publish in turn, and checks that a new writer
  // recovers.
  void expect_recovery_from_crash_at_each_step() {
    const std::string before = scratch.path() + "/before.git";
    const std::string original = repository;
    repository = scratch.path() + "/trial.git";
    replay_until_last_publish(before);
    bool reached_end = false;
    for (int fail_index = 0; !reached_end && !HasFailure(); ++fail_index) {
      SCOPED_TRACE(fail_index);
      std::filesystem::remove_all(repository);
      std::filesystem::copy(before, repository, std::filesystem::copy_options::recursive);
      auto failing = store::test::FaultEnv::wrapping(*env);
      auto crashing_writer = open_writer(failing, repository);
      failing.fail_at(fail_index);
      auto result = try_add_records(*crashing_writer, last_publish_start, added_records);
      if (result) result = crashing_writer->publish();
      reached_end = !failing.fault_triggered();
      EXPECT_TRUE(result || !reached_end);  // Compaction errors do not fail publish().
      crashing_writer.reset();
      EXPECT_EQ(fsck_errors(repository), "");
      const auto next_writer = open_writer(*env, repository);
      ASSERT_TRUE(next_writer);
      add_records(*next_writer, last_publish_start, added_records);
      ASSERT_TRUE(next_writer->publish());
      expect_complete_history();
      EXPECT_TRUE(!expect_same_commits ||
                  git_ok(repository, "rev-parse main") == git_ok(original, "rev-parse main"));
    }
    EXPECT_TRUE(reached_end);
    repository = original;
  }

  // Corrupts object `id` in every pack that contains it.
  void corrupt_object(const std::string& id) {
    const std::string script =
        "cd '" + repository + "/objects/pack' && for index in *.idx; do " +
        "at=$(git show-index <$index | awk '$2 == \"" + id + "\" { print $1 }'); " +
        "[ -z \"$at\" ] || printf zzzzzzzz | dd of=${index%.idx}.pack bs=1 seek=$((at + 8)) "
        "conv=notrunc status=none; done";
    ASSERT_EQ(shell(script).status, 0);
    ASSERT_NE(git(repository, "cat-file commit " + id).status, 0);
  }

  std::uint64_t max_size = kSizeLimit;
  std::size_t batch_size = 40;  // Records per publish.
  bool expect_same_commits =
      true;  // Whether recovery must reproduce the commit IDs of a run without a crash.
  std::uint64_t peak_bytes = 0;
  std::vector<std::size_t> publish_ends;  // End index of the records of each publish.
  std::size_t last_publish_start = 0;     // Index of the first record of the last publish.
  std::mt19937_64 random{3};
};

TEST_F(HistorySizeTest, LogsEveryRecordOnceAcrossEndedAndExpiredEpochs) {
  run_until([&] { return epoch_files() > 0; });
  expect_complete_history();
  // The epoch keeps all its commits, and `main` continues from the corresponding rollup commits.
  const std::string first = epochs().front();
  const std::string end = "--grep='^Previous-Epoch: " + first.substr(first.rfind('/') + 1) + "$'";
  EXPECT_EQ(git_ok(repository, "log --format=%T " + end + " main"),
            git_ok(repository, "log -1 --format=%T " + first));
  EXPECT_NE(git(repository, "merge-base --is-ancestor " + first + " main").status, 0);
  git_ok(repository, "merge-base --is-ancestor rollup/1m main");

  run_until(
      [&] { return epoch_files() > 2 && !std::filesystem::exists(repository + '/' + first); });
  expect_complete_history();
  EXPECT_GE(epochs().size(), 12U);
  EXPECT_LE(peak_bytes, kSizeLimit);
  // No remaining object refers to an expired one.
  const std::string clone = scratch.path() + "/clone.git";
  git_ok(repository, "clone -q --mirror . " + clone);
  EXPECT_EQ(fsck_errors(clone), "");
  // A transaction can be based on a commit from before the epoch boundary.
  reopen();
  run_until([] { return true; });
  expect_complete_history();
}

// The new host fetches `main` from an archive and gets the latest records from a copy of the
// journal.
TEST_F(HistorySizeTest, FailoverWithinEpochProducesSameCommits) {
  run_until([&] { return epoch_files() >= 3; });
  const std::string standby_repository = scratch.path() + "/standby.git";
  git_ok(repository, "clone -q --bare --single-branch --branch main . " + standby_repository);
  const auto next_writer = open_writer(*env, standby_repository, "other", "boot-of-other");
  ASSERT_TRUE(next_writer);
  for (std::size_t from = added_records; epoch_files() < 6 && !HasFailure(); from = added_records) {
    run_until([] { return true; });
    add_records(*next_writer, from, added_records);
    ASSERT_TRUE(next_writer->publish());
    ASSERT_EQ(git_ok(standby_repository, "rev-parse main"), git_ok(repository, "rev-parse main"));
  }
  repository = standby_repository;
  expect_complete_history();
}

/// Scale factor for the number of records: 10 under `tests/long retention`, otherwise 1.
int scale_factor() { return support::run_size(1); }

// Models a host with 50 changes per second and an 8 GiB limit, at 1/40 of the change rate and
// 1/1200 of the size. One simulated day then goes through as many epochs as a month on that host.
// By default the test covers the equivalent of three days on that host; `tests/long retention`
// covers the whole month.
TEST_F(HistorySizeTest, StaysWithinLimitForOneMonthWithoutGaps) {
  const int changes = 10'800 * scale_factor();
  max_size = (std::uint64_t{8} << 30U) / 1200;
  scenario.keep_versions = false;
  scenario.time_step_us = 800'000;
  reopen();
  for (int i = 0; i < changes; ++i) {
    write_as_guest(5);
    if (i % 25 != 24) continue;
    flush();
    const std::uint64_t current_size = directory_size(repository);
    ASSERT_LE(current_size, max_size) << i;
    peak_bytes = std::max(peak_bytes, current_size);
  }
  expect_complete_history();
  EXPECT_GT(peak_bytes, max_size / 2);
  EXPECT_GE(epoch_files(), 12U);
  const std::map<Seq, int> actual = logged_seqs();
  EXPECT_GT(actual.size(), static_cast<std::size_t>(changes) / 20);
  RecordProperty("records_logged", static_cast<int>(actual.size()));
}

// Models twelve days with both the size and the number of changes scaled to 1/400 (1/40 under
// `tests/long retention`).
TEST_F(HistorySizeTest, KeepsFourDaysAtFiveChangesPerSecond) {
  const int changes_per_day = 5 * 86'400 / 400 * scale_factor();
  max_size = (std::uint64_t{8} << 30U) / 400 * static_cast<std::uint64_t>(scale_factor());
  scenario.keep_versions = false;
  scenario.time_step_us = 200'000;
  reopen();
  for (int i = 0; i < 12 * changes_per_day; ++i) {
    write_as_guest(50);
    if (i % 25 == 24) flush();
    if (i % changes_per_day != changes_per_day - 1) continue;
    ASSERT_LE(directory_size(repository), max_size) << i;
  }
  flush();
  // Count only full-resolution commits. Rollup commits have a Squashed trailer.
  const auto individual_commits = lines(git_ok(repository,
                                               "log --format=%h --invert-grep --grep='^Squashed: ' "
                                               "main --glob='refs/epochs/*' --not rollup/1m"))
                                      .size();
  EXPECT_LT(individual_commits, std::size_t{12} * static_cast<std::size_t>(changes_per_day))
      << "no commits expired";
  EXPECT_GE(individual_commits, std::size_t{4} * static_cast<std::size_t>(changes_per_day));
  RecordProperty("days",
                 static_cast<int>(individual_commits / static_cast<std::size_t>(changes_per_day)));
}

// `rollup/1h` has one commit per hour, and its oldest commits are eventually trimmed too.
TEST_F(HistorySizeTest, HourlyRollupReplacesMinutesAndIsTrimmedInTurn) {
  max_size = 1U << 20U;
  scenario.keep_versions = false;
  scenario.time_step_us = 10'000'000;
  reopen();
  const auto write_until = [&](auto&& condition) {
    for (int i = 0; i < 60'000 && !HasFatalFailure(); ++i) {
      write_as_guest(3);
      scenario.write("/tool/beats", std::to_string(i));
      if (i % 20 != 19) continue;
      flush();
      peak_bytes = std::max(peak_bytes, directory_size(repository));
      if (condition()) return;
    }
    FAIL() << "the condition was never met";
  };
  write_until([&] { return rollup_start() != 0; });
  expect_complete_history();
  // `main` still reaches back to the first change.
  EXPECT_EQ(git_ok(repository, "rev-list --max-parents=0 main"),
            git_ok(repository, "rev-list --max-parents=0 rollup/1h"));
  const std::string hour = git_ok(repository, "log -1 --format=%B rollup/1h");
  EXPECT_NE(hour.find("→"), std::string::npos) << hour;
  EXPECT_NE(hour.find(" ×"), std::string::npos) << hour;
  write_until([&] {
    return git_ok(repository, "log --max-parents=0 --format=%s rollup/1h").starts_with("snapshot");
  });
  expect_complete_history();
  reopen();
  write_until([] { return true; });
  expect_complete_history();
  EXPECT_LE(peak_bytes, max_size);
}

// The repository has `rollup/1m`, but neither `rollup/1h` nor the start times of its pack groups.
TEST_F(HistorySizeTest, CreatesMissingHourlyRollup) {
  run_until([&] { return epoch_files() > 3; });
  writer.reset();
  git_ok(repository, "update-ref -d refs/heads/rollup/1h");
  std::filesystem::remove(repository + "/vxenstored/pack-groups");
  std::filesystem::remove(repository + "/vxenstored/rollup-1h");
  reopen();
  while (writer->maintain().value_or(false)) {
  }
  run_until([] { return true; });
  expect_complete_history();
}

// The repository is three times larger than the new limit.
TEST_F(HistorySizeTest, LoweringTheLimitTruncatesTheEpochAndKeepsItsNewestCommits) {
  constexpr std::uint64_t kLarge = 3 * kSizeLimit;
  scenario.time_step_us = 50'000;  // Keeps the rollup small, as on a real host.
  max_size = 0;
  reopen();
  run_until([&] { return directory_size(repository) > 3 * kLarge; });
  const std::size_t individual_commits = lines(git_ok(repository, "rev-list main")).size();
  max_size = kLarge;
  // Truncation restarts after each crash, and nothing is deleted before the rollup is written.
  for (int crashes = 0; crashes < 3; ++crashes) {
    reopen();
    ASSERT_TRUE(writer->maintain());
    expect_complete_history();
  }
  reopen();
  for (int i = 0; i < 100'000; ++i) {
    const auto more = writer->maintain();
    ASSERT_TRUE(more) << more.error().message;
    if (!*more) break;
  }
  expect_complete_history();
  EXPECT_LE(directory_size(repository), kLarge);
  ASSERT_EQ(epochs().size(), 1U);
  const std::size_t retained_commits =
      lines(git_ok(repository, "rev-list " + epochs().front() + " --not rollup/1m")).size();
  EXPECT_GT(retained_commits, individual_commits / 10);
  peak_bytes = 0;
  run_until([&] { return epoch_files() > 8; });
  expect_complete_history();
  EXPECT_LE(peak_bytes, kLarge);
}

// Regression test. Truncating an epoch copies its newest commits, which fails if one is damaged.
// Every new writer restarted that copy, so the size limit was never enforced.
TEST_F(HistorySizeTest, Bug_EpochWithDamagedCommitExpiresEntirely) {
  constexpr std::uint64_t kLarge = 3 * kSizeLimit;
  scenario.time_step_us = 50'000;
  max_size = 0;
  reopen();
  run_until([&] { return directory_size(repository) > 3 * kLarge; });
  max_size = kLarge;
  reopen();
  for (int i = 0; i < 100'000 && epoch_files() == 0; ++i) ASSERT_TRUE(writer->maintain());
  writer.reset();
  corrupt_object(lines(git_ok(repository, "rev-parse " + epochs().front() + "~20")).front());
  reopen();
  int errors = 0;
  for (int i = 0; i < 100'000 && errors < 10; ++i) {
    const auto more = writer->maintain();
    if (more && !*more) break;
    if (!more) ++errors;
  }
  EXPECT_LT(errors, 10);
  EXPECT_EQ(epoch_files(), 0U);
  EXPECT_LE(directory_size(repository), kLarge);
  run_until([&] { return epoch_files() > 1; });
  expect_complete_history();
}

TEST_F(HistorySizeTest, Bug_TrimsRollupDespiteDamagedOldCommit) {
  max_size = 1U << 20U;
  scenario.keep_versions = false;
  scenario.time_step_us = 10'000'000;
  reopen();
  const auto write_until = [&](auto&& condition) {
    for (int i = 0; i < 60'000 && !HasFatalFailure(); ++i) {
      write_as_guest(3);
      if (i % 20 != 19) continue;
      flush();
      if (condition()) return;
    }
    FAIL() << "the condition was never met";
  };
  // Run until trimming has started: the newer half of `rollup/1m` is being rewritten, and
  // `rollup/1h` covers the older half.
  write_until([&] { return std::filesystem::exists(repository + "/refs/heads/rollup/1h"); });
  ASSERT_EQ(rollup_start(), 0U);
  writer.reset();
  corrupt_object(lines(git_ok(repository, "rev-list --first-parent --reverse rollup/1m")).at(5));
  reopen();
  int batches = 0;
  write_until([&] { return ++batches % 20 == 0 && rollup_start() != 0; });
  expect_complete_history();
}

// Regression test. The hourly commit is built from each minute's commit, so one damaged commit
// stopped the history from being written.
TEST_F(HistorySizeTest, Bug_ContinuesDespiteDamagedRollupCommitInCurrentHour) {
  max_size = 1U << 20U;
  scenario.time_step_us = 10'000'000;
  reopen();
  run_until([&] { return epochs().size() > 1; });
  writer.reset();
  corrupt_object(lines(git_ok(repository, "rev-parse rollup/1m~2")).front());
  reopen();
  const std::string newest = epochs().back();
  run_until([&] { return epochs().back() != newest; });
}

class HistorySizeCrashTest : public HistorySizeTest {
 protected:
  HistorySizeCrashTest() {
    max_size = 1U << 20U;
    batch_size = 8;
    writer.reset();
    std::filesystem::remove_all(repository);
    reopen();
  }
};

TEST_F(HistorySizeCrashTest, CrashWhileEndingEpochLosesNothing) {
  run_until([&] { return epoch_files() > 0; });
  expect_recovery_from_crash_at_each_step();
}

TEST_F(HistorySizeCrashTest, CrashWhileTrimmingRollupLosesNothing) {
  scenario.time_step_us = 60'000'000;
  expect_same_commits = false;  // The progress of rollup trimming differs after a crash.
  run_until([&] { return rollup_start() != 0; });
  expect_recovery_from_crash_at_each_step();
}

TEST_F(HistorySizeCrashTest, CrashWhileExpiringEpochLosesNothing) {
  std::string first;
  run_until([&] {
    if (first.empty() && epoch_files() > 0) first = epochs().front();
    return !first.empty() && !std::filesystem::exists(repository + '/' + first);
  });
  expect_recovery_from_crash_at_each_step();
}

}  // namespace
}  // namespace vxs::history_test
