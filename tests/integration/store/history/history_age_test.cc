// Tests the maximum age: expired changes must be in no file, and all later changes must remain.
#include <gmock/gmock.h>

#include <filesystem>
#include <set>

#include "store/history/reader/change_log.hh"
#include "store/history/reader/check.hh"
#include "tests/support/history/history_fixture.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

class HistoryAgeTest : public HistoryFixture {
 protected:
  static constexpr std::int64_t kHour = 3600;

  HistoryAgeTest() {
    adjust_options = [this](store::HistoryOptions& options) {
      options.max_size = max_size;
      options.max_age_seconds = max_age;
      options.clock = [this] { return now; };
    };
    scenario.time_step_us = 1'000'000;
    reopen();
  }

  /// Adds and publishes the new records, and finishes all background work. Like the daemon, it
  /// opens a new writer after a rewrite.
  void settle() {
    Result<bool> more = true;
    for (int steps = 0; more.value_or(true); ++steps) {
      ASSERT_LT(steps, 1000);
      if (!more) {
        ASSERT_EQ(more.error().code, store::HistoryWriter::kRewritten) << more.error().message;
        ++rewrites;
        reopen();
        added_records = writer->durable_seq();
      }
      more = step();
    }
  }
  Result<bool> step() {
    if (added_records == scenario.records().size()) return writer->maintain();
    std::vector<store::Change> changes;
    for (; added_records < scenario.records().size(); ++added_records) {
      VXS_TRY(writer->add(scenario.records()[added_records].view(changes)));
    }
    VXS_TRY(writer->publish());
    return true;
  }
  /// Lets `seconds` pass, and then writes to a node.
  void write_after(std::int64_t seconds, const std::string& value) {
    const std::int64_t step_us = std::exchange(scenario.time_step_us, seconds * 1'000'000);
    now = scenario.write("/tool/clock", value).commit.time_us / 1'000'000;
    scenario.time_step_us = step_us;
  }
  /// Leaves the name in trees, messages, a failed transaction and a crash pin.
  void run_disposable(const std::string& name) {
    scenario.write("/local/domain/7/name", name);
    const Seq base = scenario.last_seq();
    scenario.write("/local/domain/7/data/" + name, name, 7);
    scenario.conflict({{store::ChangeKind::kWrite, "/local/domain/7/name", name + "x", {}}}, 7,
                      base, "/local/domain/7/name", base);
    scenario.state(store::DomainShutdown{.domid = 7, .seen = true, .reason = 3});
    scenario.remove("/local/domain/7");
    scenario.state(store::DomainRemoved{7});
  }
  /// Searches all objects, including unreachable ones, and the names and contents of all files.
  bool has_trace(const std::string& text) {
    return shell("cd '" + repository + "' && { git cat-file --batch-all-objects --batch; find .; " +
                 "find . -type f -exec cat {} +; } | grep -aqF '" + text + "'")
               .status == 0;
  }
  /// Checks the repository, and that the log lists every change that is at most `age` old.
  void expect_changes_within(std::int64_t age) {
    EXPECT_EQ(fsck_errors(repository), "");
    EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
    const auto opened = store::reader::Repository::open(repository);
    ASSERT_TRUE(opened);
    (void)store::reader::check_history(
        *opened, [](const store::reader::Finding& finding) { ADD_FAILURE() << finding.message; });
    std::set<Seq> logged;
    ASSERT_TRUE(store::reader::walk_log(*opened, *opened->main_head(), {}, [&](const auto& entry) {
      logged.insert(entry.commit.seq());
      return true;
    }));
    for (const OwnedRecord& record : scenario.records()) {
      if (record.kind != OwnedRecord::Kind::kCommit) continue;
      const std::int64_t record_age = now - record.commit.time_us / 1'000'000;
      const bool is_logged = logged.contains(record.commit.seq);
      ASSERT_TRUE(is_logged ? record_age <= max_age : record_age > age)
          << record.commit.seq << " is " << record_age << " s old";
    }
  }

  std::uint64_t max_size = 4U << 20U;  // 32 records per epoch.
  std::int64_t max_age = 16 * kHour;   // The cutoff advances in steps of two hours.
  std::int64_t now = 1'700'000'000;
  int rewrites = 0;
};

TEST_F(HistoryAgeTest, IdleHostKeepsOnlyTheCurrentTree) {
  scenario.write("/tool/live", "still-in-use");
  for (int i = 0; i < 1100; ++i) scenario.write("/tool/n", std::to_string(i));
  run_disposable("disp4711");
  scenario.start("boot-0");
  settle();
  const auto head = store::ObjectId::from_hex(git_ok(repository, "rev-parse main~2").substr(0, 40));
  ASSERT_TRUE(writer->pin("disp4711-pin", *head));
  now += 13 * kHour;
  settle();
  EXPECT_EQ(rewrites, 0);
  ASSERT_TRUE(has_trace("crash-disp4711"));

  now += 4 * kHour;
  settle();
  EXPECT_FALSE(has_trace("disp4711"));
  EXPECT_TRUE(has_trace("still-in-use"));
  EXPECT_EQ(git_ok(repository, "rev-list --all --count"), "1\n");
  EXPECT_EQ(writer->durable_seq(), scenario.last_seq());
  now += 100 * kHour;
  settle();
  EXPECT_EQ(rewrites, 1);

  // The history continues from the snapshot, which can also be the base of a failed transaction.
  const Seq base = scenario.last_seq();
  write_after(200 * kHour, "awake");
  scenario.conflict({}, 3, base, "/tool/clock", scenario.last_seq());
  for (int i = 0; i < 100; ++i) write_after(1, std::to_string(i));
  settle();
  expect_changes_within(kHour);
  EXPECT_NE(git_ok(repository, "for-each-ref refs/conflicts"), "");
}

TEST_F(HistoryAgeTest, Bug_CommitsThatWereSetAsideExpire) {
  run_disposable("disp4711");
  settle();
  writer.reset();
  for (const auto& file : std::filesystem::directory_iterator(repository + "/objects/pack")) {
    if (file.path().extension() == ".pack") std::filesystem::resize_file(file, 20);
  }
  now += 10 * kHour;
  reopen();
  ASSERT_TRUE(writer->needs_snapshot());
  const Seq seq = scenario.last_seq();
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), seq, now * 1'000'000, seq, seq, 0, "damage"));
  ASSERT_TRUE(writer->publish());
  settle();
  const std::string set_aside = repository + "/vxenstored/damaged/objects/pack";
  ASSERT_FALSE(std::filesystem::is_empty(set_aside));
  now += 7 * kHour;
  settle();
  EXPECT_TRUE(std::filesystem::is_empty(set_aside));
}

// The size limit expires epochs and trims rollups at the same time.
TEST_F(HistoryAgeTest, BusyHostKeepsRecentChangesAndNoOthers) {
  max_size = 1U << 20U;
  reopen();
  std::mt19937_64 random{5};
  for (int hour = 0; hour < 44 && !HasFailure(); ++hour) {
    SCOPED_TRACE(hour);
    run_disposable("disp" + std::to_string(100 + hour) + "z");
    for (int i = 0; i < 12; ++i) {
      scenario.random_step(random);
      write_after(298, std::to_string(i));
    }
    settle();
    if (hour < 17 || hour % 9 != 7) continue;
    EXPECT_FALSE(has_trace("disp" + std::to_string(100 + hour - 17) + "z"));
    EXPECT_TRUE(has_trace("disp" + std::to_string(100 + hour - 10) + "z"));
    expect_changes_within(4 * kHour);
  }
  EXPECT_THAT(rewrites, testing::AllOf(testing::Ge(13), testing::Le(16)));
}

TEST_F(HistoryAgeTest, AppliesToAnExistingHistoryWithoutSizeLimit) {
  max_age = 0;
  max_size = 0;
  reopen();
  run_disposable("disp-old");
  write_after(100 * kHour, "later");
  run_disposable("disp-new");
  write_after(13 * kHour, "even later");
  settle();
  max_age = 16 * kHour;
  reopen();
  settle();
  EXPECT_FALSE(has_trace("disp-old"));
  EXPECT_THAT(
      git_ok(repository, "for-each-ref"),
      testing::AllOf(testing::HasSubstr("crash-disp-new"), testing::HasSubstr("conflicts")));
  expect_changes_within(14 * kHour);
}

TEST_F(HistoryAgeTest, ClockThatWasOnceAheadDoesNotPreventExpiry) {
  write_after(10'000 * kHour, "wrong clock");
  write_after(-10'000 * kHour, "corrected");
  run_disposable("disp4711");
  settle();
  write_after(17 * kHour, "later");
  settle();
  EXPECT_FALSE(has_trace("disp4711"));
}

TEST_F(HistoryAgeTest, ClockThatIsSetBackCausesOneRewriteAndNoLoss) {
  run_disposable("disp4711");
  settle();
  now -= 1000 * kHour;
  settle();
  now += 2 * kHour;
  settle();
  EXPECT_EQ(rewrites, 1);
  EXPECT_TRUE(has_trace("crash-disp4711"));
}

TEST_F(HistoryAgeTest, FailureAtAnyStepOnlyDelaysExpiry) {
  run_disposable("disp4711");
  write_after(10 * kHour, "retained");
  for (int i = 0; i < 40; ++i) write_after(1, std::to_string(i));
  settle();
  now += 7 * kHour;
  writer.reset();
  const std::string original = std::exchange(repository, scratch.path() + "/trial.git");
  const std::unique_ptr<Env> posix = std::move(env);
  bool reached_end = false;
  for (int index = 0; !reached_end && !HasFailure(); index += 1 + index / 4) {
    SCOPED_TRACE(index);
    writer.reset();
    std::filesystem::remove_all(repository);
    std::filesystem::copy(original, repository, std::filesystem::copy_options::recursive);
    auto failing = std::make_unique<store::test::FaultEnv>(store::test::FaultEnv::wrapping(*posix));
    auto& faults = *failing;
    env = std::move(failing);
    reopen();
    faults.fail_at(index);
    while (writer->maintain().value_or(false)) {
    }
    reached_end = !faults.fault_triggered();
    writer.reset();
    env = make_posix_env();
    reopen();
    settle();
    EXPECT_FALSE(has_trace("disp4711"));
    expect_changes_within(14 * kHour);
  }
}

}  // namespace
}  // namespace vxs::history_test
