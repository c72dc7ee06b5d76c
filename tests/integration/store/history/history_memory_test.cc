// Checks that the writer's memory use is bounded and that memory limits do not affect its output.
#include <malloc.h>

#include <algorithm>
#include <filesystem>
#include <random>

#include "tests/support/history/history_fixture.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

constexpr std::size_t kSmallCache = 32U << 10U;

class HistoryMemoryTest : public HistoryFixture {
 protected:
  HistoryMemoryTest() { scenario.keep_versions = true; }

  // Creates domains with three devices each, then writes to the devices in random order.
  void make_records(int domains, int writes) {
    for (int domain = 1; domain <= domains; ++domain) {
      for (int device = 0; device < 3; ++device) {
        scenario.write(path(domain, device), "0");
      }
    }
    std::mt19937_64 random(7);
    for (int i = 0; i < writes; ++i) {
      scenario.write(path(1 + static_cast<int>(random() % static_cast<unsigned>(domains)),
                          static_cast<int>(random() % 3)),
                     std::to_string(i));
    }
  }
  static std::string path(int domain, int device) {
    return "/local/domain/" + std::to_string(domain) + "/device/vif/" + std::to_string(device) +
           "/state";
  }
  // Adds all records, publishing them in batches. Returns the peak cache size.
  std::uint64_t write_all() {
    std::uint64_t peak = 0;
    std::size_t batch = 0;
    for (added_records = 0; added_records < scenario.records().size(); ++added_records) {
      add(scenario.records()[added_records]);
      peak = std::max(peak, writer->stats().cache_bytes);
      if (++batch % 57 == 0) publish();
    }
    publish();
    return peak;
  }
  std::string head() { return git_ok(repository, "rev-parse main"); }
  void recreate_repository(std::function<void(store::HistoryOptions&)> configure) {
    writer.reset();
    std::filesystem::remove_all(repository);
    adjust_options = std::move(configure);
    reopen();
  }
};

TEST_F(HistoryMemoryTest, EvictingDirectoriesDoesNotChangeCommits) {
  make_records(60, 600);
  const std::uint64_t unlimited_peak = write_all();
  const std::string expected = head();
  ASSERT_GT(unlimited_peak, 4 * kSmallCache);  // Otherwise nothing would be evicted.

  recreate_repository([](store::HistoryOptions& options) { options.cache_bytes = kSmallCache; });
  EXPECT_LE(write_all(), kSmallCache / 4 * 5);
  EXPECT_EQ(head(), expected);
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(HistoryMemoryTest, CacheGrowsOnlyForDirectoriesThatChangeAgain) {
  constexpr int kDomains = 600;
  constexpr std::size_t kNewBytes = 384U << 10U;  // The benchmark's memory target depends on it.
  scenario.keep_versions = false;
  make_records(kDomains, 0);
  EXPECT_LT(write_all(), kNewBytes + kNewBytes / 8);
  for (int domain = 1; domain <= kDomains; ++domain) {
    scenario.write(path(domain, 0), "1");
    add(scenario.records().back());
  }
  EXPECT_GT(writer->stats().cache_bytes, kNewBytes + kNewBytes / 8);
}

TEST_F(HistoryMemoryTest, TinyMemoryLimitsDoNotChangeCommits) {
  std::mt19937_64 random(11);
  for (int i = 0; i < 500; ++i) scenario.random_step(random);
  write_all();
  const std::string expected = head();
  recreate_repository([](store::HistoryOptions& options) {
    options.cache_bytes = 1024;
    options.pack_bytes = 1500;  // Forces every pack to be streamed.
  });
  write_all();
  EXPECT_EQ(head(), expected);
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(shell("ls '" + repository + "/vxenstored/tmp'").text, "");
}

TEST_F(HistoryMemoryTest, StreamingDoesNotChangeSnapshotCommit) {
  make_records(60, 0);
  const auto snapshot = [&] {
    const auto result =
        writer->add_snapshot(scenario.tree(), scenario.last_seq(), 1'700'000'000'000'000, 1,
                             scenario.last_seq(), 7, "a test");
    ASSERT_TRUE(result) << result.error().message;
    publish();
  };
  snapshot();
  const std::string expected = head();
  const auto check = [&] {
    snapshot();
    EXPECT_EQ(head(), expected);
    EXPECT_EQ(repository_errors(repository), "");
    EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  };
  recreate_repository([](store::HistoryOptions& options) {
    options.cache_bytes = kSmallCache;
    options.pack_bytes = 2000;
  });
  check();
  // Take another snapshot on top of the existing tree, which is reloaded one directory at a time.
  for (int domain = 1; domain <= 60; domain += 3) scenario.write(path(domain, 1), "new");
  scenario.remove("/local/domain/5");
  snapshot();
  EXPECT_LE(writer->stats().cache_bytes, kSmallCache / 4 * 5);
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

#if !defined(VXS_ASAN) && !defined(VXS_TSAN)  // Sanitizer allocators do not support mallinfo2().
// The writer caches the values shown in a commit message, so that the next message can show the old
// value.
TEST_F(HistoryMemoryTest, ReleasesCachedValuesWhenIdle) {
  constexpr int kValues = 8000;  // Each takes 128 bytes, including overhead.
  constexpr std::size_t kSlack = 256U << 10U;
  scenario.keep_versions = false;
  scenario.write("/a", "first");
  for (const std::string name : {"value number 1 ", "value number 2 "}) {
    std::vector<OwnedChange> changes;
    for (int i = 0; i < kValues; ++i) {
      changes.push_back({.kind = store::ChangeKind::kWrite,
                         .path = "/a",
                         .value = name + std::to_string(10'000 + i) + std::string(20, '.'),
                         .perms = {}});
    }
    scenario.commit(std::move(changes), store::CommitKind::kTransaction);
  }
  const auto idle_heap_bytes = [&] {
    add(scenario.records()[added_records++]);
    publish();
    writer->release_memory();
    const auto heap = ::mallinfo2();
    return heap.uordblks + heap.hblkhd;
  };
  (void)idle_heap_bytes();
  const std::size_t before = idle_heap_bytes();  // Baseline after one such record.
  EXPECT_LT(idle_heap_bytes(), before + kSlack);
}

// Repeated daemon crashes leave many commits unindexed.
TEST_F(HistoryMemoryTest, ReleasesIndexingMemoryWhenIdle) {
  constexpr std::size_t kSlack = 64U << 10U;
  scenario.keep_versions = false;
  make_records(60, 4000);
  for (const OwnedRecord& record : scenario.records()) add(record);
  publish();
  const auto idle_heap_bytes = [&] {
    reopen();
    while (writer->maintain().value()) {
    }
    writer->release_memory();
    const auto heap = ::mallinfo2();
    return heap.uordblks + heap.hblkhd;
  };
  (void)idle_heap_bytes();
  const std::size_t baseline = idle_heap_bytes();
  ASSERT_GT(std::filesystem::remove_all(repository + '/' + std::string(store::kIndexDirectory)),
            1U);
  EXPECT_LT(idle_heap_bytes(), baseline + kSlack);
}
#endif

// Fails each file operation in turn while publishing a streamed pack, then continues with a new
// writer, as the daemon does.
TEST(HistoryMemory, RecoversFromAnyWriteErrorInStreamedPack) {
  const auto real = make_posix_env();
  bool reached_end = false;
  for (unsigned fail_index = 0; !reached_end && fail_index < 100; ++fail_index) {
    const support::TempDir scratch(support::scratch_parent());
    store::HistoryOptions options;
    options.repository = scratch.path() + "/h.git";
    options.host = "testhost";
    options.boot_id = "boot-0";
    options.pack_bytes = 300;
    auto env = store::test::FaultEnv::wrapping(*real);
    auto writer = store::open_history_writer(env, options);
    ASSERT_TRUE(writer);
    Scenario scenario;
    std::vector<store::Change> changes;
    const auto add_all = [&] {
      for (const OwnedRecord& record : scenario.records()) {
        ASSERT_TRUE((*writer)->add(record.view(changes)));
      }
    };
    for (int i = 0; i < 5; ++i) scenario.write("/a/b" + std::to_string(i), std::to_string(i));
    env.fail_at(fail_index, 3);
    add_all();
    const auto publish_result = (*writer)->publish();
    reached_end = !env.fault_triggered();
    if (reached_end) {
      EXPECT_TRUE(publish_result) << fail_index;
    }
    env.clear_faults();
    EXPECT_EQ(fsck_errors(options.repository), "") << fail_index;
    writer->reset();
    writer = store::open_history_writer(env, options);
    ASSERT_TRUE(writer) << writer.error().message;
    scenario.write("/b", "1");
    add_all();
    const auto result = (*writer)->publish();
    ASSERT_TRUE(result) << fail_index << ": " << result.error().message;
    EXPECT_EQ((*writer)->durable_seq(), scenario.last_seq());
    EXPECT_EQ(repository_errors(options.repository), "") << fail_index;
    EXPECT_EQ(image_of_commit(options.repository, "main"), image_of(scenario.tree()));
    EXPECT_EQ(shell("ls '" + options.repository + "/vxenstored/tmp'").text, "") << fail_index;
  }
  EXPECT_TRUE(reached_end);
}

}  // namespace
}  // namespace vxs::history_test
