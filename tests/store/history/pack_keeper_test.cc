// Tests pack compaction directly, including superseded, damaged and missing packs and concurrent
// readers.
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <memory>
#include <sstream>
#include <thread>

#include "store/history/git_processes.hh"
#include "store/history/history_epochs.hh"
#include "store/history/pack_merge.hh"
#include "tests/store/history/failing_env.hh"
#include "tests/store/history/packs_fixture.hh"
#include "tests/support/patience.hh"

namespace vxs::history_test {
namespace {

// A git process that keeps the repository open until this object is destroyed.
class LongReader {
 public:
  explicit LongReader(const std::string& repository)
      : pipe_(popen(("git -C '" + repository + "' cat-file --batch >/dev/null").c_str(), "w")) {
    EXPECT_TRUE(support::eventually([&] { return store::is_read_by_git(repository); }));
  }
  ~LongReader() { pclose(pipe_); }
  LongReader(const LongReader&) = delete;
  LongReader& operator=(const LongReader&) = delete;

 private:
  FILE* pipe_;
};

// Regression test. Continuous compaction caused continuous deletion of packs five minutes later, so
// any fsck that took longer than the interval between two deletions failed.
TEST_F(HistoryMaintainTest, Bug_KeepsSupersededPacksForReadersUntilTimeout) {
  using std::chrono::seconds;
  for (const bool reader_ends : {true, false}) {
    make_packs(8, 200);
    store::RepositoryFiles files(*env, repository, false);
    auto objects = store::ObjectStore::open(repository);
    ASSERT_TRUE(objects);
    store::PackKeeper keeper(files, *objects);
    ASSERT_TRUE(keeper.open());
    while (*keeper.step()) continue;
    const std::size_t all = packs_on_disk(repository);
    const auto due = store::PackKeeper::Clock::now() + store::PackKeeper::kGrace;
    auto reader = std::make_unique<LongReader>(repository);
    EXPECT_FALSE(*keeper.step(due));
    EXPECT_EQ(packs_on_disk(repository), all);
    if (reader_ends) reader.reset();
    EXPECT_TRUE(*keeper.step(due + (reader_ends ? seconds(1) : store::PackKeeper::kPatience)));
    EXPECT_EQ(packs_on_disk(repository), keeper.pack_count());
    reopen();
  }
}

// Each byte is copied once per tier, and a flood passes through all tiers within the grace period.
TEST_F(HistoryMaintainTest, LimitsSizeOfSupersededPacks) {
  make_packs(14, 512U << 10U, 8);
  OpenPacks packs(*env, repository);
  while (*packs.keeper.step()) continue;
  EXPECT_EQ(packs.keeper.pack_count(), 1U);
  EXPECT_EQ(packs_on_disk(repository), 1U + 11U) << "11 of the 14 superseded packs should remain";
  EXPECT_EQ(fsck_complaints(repository), "");
}

// Every copy writes the full size of the packs to disk again.
TEST_F(HistoryMaintainTest, Bug_CopiesPacksOfEndedEpochOnce) {
  make_packs(30, 200);
  OpenPacks packs(*env, repository);
  ASSERT_TRUE(packs.keeper.end_stretch(store::epoch_stretch(30)));
  while (*packs.keeper.step()) continue;
  EXPECT_EQ(packs.keeper.pack_count(), 1U);
  EXPECT_EQ(packs_on_disk(repository), 30U + 1U);
}

// A host with five changes per second produces a pack of this size every ten seconds.
TEST_F(HistoryMaintainTest, Bug_DoesNotMergeCompactedPackWithLowerTier) {
  make_packs(2 * 24, 45'000);
  OpenPacks packs(*env, repository);
  while (*packs.keeper.step()) continue;
  EXPECT_EQ(packs.keeper.pack_count(), 2U);
  EXPECT_EQ(packs_on_disk(repository), 2U * 24U + 2U);
}

// Regression test. The one-hour wait for readers restarted whenever the repository was opened,
// which happens every two seconds if the disk is full.
TEST_F(HistoryMaintainTest, Bug_ReaderTimeoutSurvivesReopen) {
  make_packs(8, 200);
  writer.reset();
  OpenPacks packs(*env, repository);
  while (*packs.keeper.step()) continue;
  const auto listed = packs.files.read_own("obsolete");
  ASSERT_TRUE(listed && !listed->empty());
  // Move the deadlines two hours into the past.
  std::istringstream lines(*listed);
  std::string older;
  std::int64_t deadline = 0;
  for (std::string name; lines >> name >> deadline;) {
    older += name + ' ' + std::to_string(deadline - 7200) + '\n';
  }
  ASSERT_TRUE(packs.files.write_own("obsolete", older));
  const LongReader reader(repository);
  ASSERT_TRUE(packs.keeper.open());
  EXPECT_TRUE(*packs.keeper.remove_due());
  EXPECT_EQ(packs_on_disk(repository), packs.keeper.pack_count());
}

// A process can exit after its /proc file has been opened and before it is read.
TEST_F(HistoryMaintainTest, Bug_ReaderScanToleratesExitingProcesses) {
  std::atomic<bool> done = false;
  std::thread others([&] {
    while (!done) {
      const pid_t child = fork();
      if (child == 0) _exit(0);
      waitpid(child, nullptr, 0);
    }
  });
  const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(1);
  while (std::chrono::steady_clock::now() < until) {
    EXPECT_FALSE(store::is_read_by_git(repository));
  }
  done = true;
  others.join();
}

// Compaction needs space for both the old and the new packs. Without enough free space it must not
// start, because it would repeatedly fill the disk and fail.
TEST_F(HistoryMaintainTest, SkipsCompactionWithoutEnoughFreeSpace) {
  make_packs(8, 200);
  writer.reset();
  FailingEnv disk(*env);
  OpenPacks packs(disk, repository);
  const std::size_t before = packs.keeper.pack_count();
  disk.set_space({.free = 100, .total = 1'000'000});
  EXPECT_FALSE(*packs.keeper.step());
  EXPECT_TRUE(packs.keeper.make_room());
  EXPECT_EQ(packs.keeper.pack_count(), before);
  disk.set_space({});
  while (*packs.keeper.step()) continue;
  EXPECT_LT(packs.keeper.pack_count(), before);
}

TEST_F(HistoryMaintainTest, PackLimitAppliesAcrossPackGroups) {
  std::vector<std::string> known;
  for (const char* line : {"a", "b", "c", "d", "e", "f", "g", "h"}) {
    reopen();
    make_packs(7, 100);
    OpenPacks packs(*env, repository);
    for (const std::string& name : pack_names()) {
      if (std::ranges::find(known, name) != known.end()) continue;
      ASSERT_TRUE(packs.files.label_pack(name, line));
      known.push_back(name);
    }
  }
  // No pack group contains eight packs of similar size.
  EXPECT_LE(OpenPacks(*env, repository).keeper.pack_count(), 49U);
}

TEST_F(HistoryMaintainTest, DamagedPackIsReportedOnceAndSkipped) {
  for (int i = 0; i < 8; ++i) {
    scenario.write("/a", std::string(200, static_cast<char>('a' + i)));
    flush();
  }
  writer.reset();
  std::string victim;
  for (const auto& entry : std::filesystem::directory_iterator(repository + "/objects/pack")) {
    if (entry.path().extension() == ".pack") victim = entry.path();
  }
  ASSERT_EQ(
      shell("printf 'zzzz' | dd of='" + victim + "' bs=1 seek=40 conv=notrunc status=none").status,
      0);
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  store::PackKeeper keeper(files, *objects);
  ASSERT_TRUE(keeper.open());
  const auto step = keeper.step();
  ASSERT_FALSE(step);
  EXPECT_EQ(step.error().kind, store::HistoryError::Kind::kDamaged);
  const auto next = keeper.step();
  ASSERT_TRUE(next);
  EXPECT_FALSE(*next);
  EXPECT_EQ(packs_on_disk(repository), 8U);
}

TEST_F(HistoryMaintainTest, CompactionKeepsDeltaChainsShort) {
  // Each pack starts with a full copy of the same directory. After compaction, the delta chains of
  // later packs extend the chain of the first pack.
  for (int pack = 0; pack < 8; ++pack) {
    for (int i = 0; i < 40; ++i) {
      scenario.write("/dir/key" + std::to_string(i % 20), std::to_string(pack * 100 + i));
    }
    flush();
  }
  ASSERT_TRUE(*writer->maintain());
  EXPECT_EQ(complaints(repository), "");
  const std::string verify = shell("git verify-pack -v $(ls -S '" + repository +
                                   "'/objects/pack/*.idx | head -1) | grep '^chain' | tail -1")
                                 .text;
  ASSERT_TRUE(verify.starts_with("chain length = ")) << verify;
  EXPECT_LE(std::stoul(verify.substr(15)), store::PackMerge::kMaxMergedDepth);
}

// Regression test. Reopening the writer, which can happen every two seconds, restarted the grace
// period.
TEST_F(HistoryMaintainTest, Bug_GracePeriodSurvivesReopen) {
  make_packs(8, 200);
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  {
    store::PackKeeper keeper(files, *objects);
    ASSERT_TRUE(keeper.open());
    ASSERT_TRUE(*keeper.step());
  }
  ASSERT_EQ(packs_on_disk(repository), 9U);
  reopen();
  EXPECT_EQ(packs_on_disk(repository), 9U);
  writer.reset();
  // Move the deadlines back to simulate five minutes passing.
  const auto listed = files.read_own("obsolete");
  ASSERT_TRUE(listed);
  std::istringstream lines(*listed);
  std::string sooner;
  std::string name;
  std::int64_t deadline = 0;
  while (lines >> name >> deadline) sooner += name + ' ' + std::to_string(deadline - 300) + '\n';
  ASSERT_TRUE(files.write_own("obsolete", sooner));
  reopen();  // maintain() is not called while the disk is full.
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(complaints(repository), "");
}

// Regression test. Removal started by writing a file, which failed on a full disk.
TEST_F(HistoryMaintainTest, Bug_RemovesSupersededPacksOnFullDisk) {
  make_packs(8, 200);
  FailingEnv failing(*env);
  store::RepositoryFiles files(failing, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  {
    store::PackKeeper keeper(files, *objects);
    ASSERT_TRUE(keeper.open());
    while (*keeper.step()) continue;
  }
  store::PackKeeper keeper(files, *objects);
  ASSERT_TRUE(keeper.open());
  const auto later = store::PackKeeper::Clock::now() + store::PackKeeper::kGrace;
  failing.be_full(true);
  EXPECT_FALSE(keeper.remove_due(later)) << "writing the list of obsolete packs should fail";
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_EQ(complaints(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

// A multi-pack index that lists a deleted pack makes git fail to find objects.
TEST_F(HistoryMaintainTest, Bug_RemovesStaleMultiPackIndex) {
  make_packs(8, 200);
  OpenPacks packs(*env, repository);
  while (*packs.keeper.step()) continue;
  git_ok(repository, "multi-pack-index write");
  while (*packs.keeper.step(store::PackKeeper::Clock::now() + store::PackKeeper::kGrace)) continue;
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_FALSE(std::filesystem::exists(pack_path("multi-pack-index")));
  EXPECT_EQ(fsck_complaints(repository), "");
}

// Simulates a crash after the compacted pack became visible, but before the superseded packs were
// recorded.
TEST_F(HistoryMaintainTest, Bug_RepeatedCompactionDoesNotDuplicatePack) {
  make_packs(8, 20'000);
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  {
    store::PackKeeper keeper(files, *objects);
    ASSERT_TRUE(keeper.open());
    ASSERT_TRUE(*keeper.step());
  }
  ASSERT_EQ(packs_on_disk(repository), 9U);
  const std::string obsolete = *files.read_own("obsolete");
  ASSERT_TRUE(files.write_own("obsolete", ""));
  {
    // Compacting the same packs again in a different order could produce a different pack. If that
    // was too large to be merged with the first, both would remain.
    const std::vector<std::string> names = pack_names();
    const auto joined = std::ranges::find_if(
        names, [&](const std::string& name) { return obsolete.find(name) == std::string::npos; });
    ASSERT_TRUE(files.write_own("repack-state", *joined + '\n' + obsolete));
    store::PackKeeper keeper(files, *objects);
    ASSERT_TRUE(keeper.open());
    EXPECT_EQ(keeper.pack_count(), 1U) << "repack-state identifies the superseded packs";
  }
  ASSERT_TRUE(files.write_own("repack-state", "pack-that-never-came\n" + obsolete));
  store::PackKeeper keeper(files, *objects);
  ASSERT_TRUE(keeper.open());
  EXPECT_EQ(keeper.pack_count(), 9U);
  while (*keeper.step()) continue;
  EXPECT_EQ(keeper.pack_count(), 1U);
  EXPECT_EQ(packs_on_disk(repository), 9U) << "compaction should reproduce the same pack";
  EXPECT_EQ(complaints(repository), "");
}

TEST_F(HistoryMaintainTest, Bug_PackWithMissingFileIsReportedOnceAndSkipped) {
  make_packs(8, 200);
  const auto names = pack_names();
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  for (const char* suffix : {".idx", ".pack"}) {
    store::PackKeeper keeper(files, *objects);
    ASSERT_TRUE(keeper.open());
    const std::string path = pack_path(names[3]) + suffix;
    std::filesystem::rename(path, path + ".away");
    const auto step = keeper.step();
    ASSERT_FALSE(step) << suffix;
    EXPECT_EQ(step.error().kind, store::HistoryError::Kind::kDamaged) << suffix;
    const auto next = keeper.step();
    ASSERT_TRUE(next) << suffix;
    EXPECT_FALSE(*next) << suffix;
    store::PackKeeper again(files, *objects);
    EXPECT_TRUE(again.open()) << suffix;
    std::filesystem::rename(path + ".away", path);
  }
}

// Regression test. Non-delta objects were still appended in memory after writing had failed.
TEST_F(HistoryMaintainTest, Bug_MergeFailsImmediatelyOnWriteError) {
  make_packs(1, 20'000);
  FailingEnv failing(*env);
  store::RepositoryFiles files(failing, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  const std::string name = pack_names().at(0);
  auto pack = env->open_file(pack_path(name) + ".pack", false);
  const auto index = env->read_file(pack_path(name) + ".idx");
  ASSERT_TRUE(pack && index);
  failing.be_full(true);
  store::PackMerge merge(*objects, files.spool("merge", 1000));
  ASSERT_TRUE(merge.begin(name, *std::move(pack), *index));
  std::uint64_t left = 100'000;
  const auto result = merge.copy(left);
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().kind, store::HistoryError::Kind::kIo);
}

}  // namespace
}  // namespace vxs::history_test
