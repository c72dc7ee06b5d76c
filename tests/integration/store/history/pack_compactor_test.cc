// Tests pack compaction directly, including superseded, damaged and missing packs and concurrent
// readers.
#include <chrono>
#include <filesystem>
#include <fstream>
#include <memory>
#include <sstream>

#include "store/history/format/epochs.hh"
#include "store/history/git/pack_merger.hh"
#include "store/history/git/tree_object.hh"
#include "tests/integration/store/history/packs_fixture.hh"
#include "tests/support/eventually.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::history_test {
namespace {

// Regression test. Any local user could postpone the deletion of packs, and thus lift the size
// limit, with a process whose name started with "git" and whose arguments named the repository.
TEST_F(PackCompactionTest, Bug_NoProcessExtendsGracePeriod) {
  make_packs(8, 200);
  StandaloneCompactor packs(*env, repository);
  while (*packs.compactor.step()) continue;
  const std::size_t total_packs = packs_on_disk(repository);
  const std::string impostor = scratch.path() + "/git-x";
  std::filesystem::create_symlink("/bin/sh", impostor);
  const std::string started = scratch.path() + "/started";
  FILE* const process =
      popen((impostor + " -c ': >" + started + "; read line' " + repository).c_str(), "w");
  EXPECT_TRUE(support::eventually([&] { return std::filesystem::exists(started); }));
  const auto now = store::PackCompactor::Clock::now();
  EXPECT_FALSE(*packs.compactor.step(now));
  EXPECT_EQ(packs_on_disk(repository), total_packs);
  EXPECT_TRUE(*packs.compactor.step(now + store::PackCompactor::kGracePeriod));
  EXPECT_EQ(packs_on_disk(repository), packs.compactor.packs().size());
  pclose(process);
}

// Compaction copies each byte once per size tier. A flood of writes can pass through all tiers
// within one grace period, so the total size of the superseded packs must be limited.
TEST_F(PackCompactionTest, LimitsSizeOfSupersededPacks) {
  make_packs(14, 256U << 10U, 16);
  StandaloneCompactor packs(*env, repository);
  while (*packs.compactor.step()) continue;
  EXPECT_EQ(packs.compactor.packs().size(), 1U);
  EXPECT_EQ(packs_on_disk(repository), 1U + 11U) << "11 of the 14 superseded packs should remain";
  EXPECT_EQ(fsck_errors(repository), "");
}

// Regression test. The packs of an ended epoch must be compacted in a single merge, because every
// further merge writes all their data to disk again.
TEST_F(PackCompactionTest, Bug_CopiesPacksOfEndedEpochOnce) {
  make_packs(30, 200);
  StandaloneCompactor packs(*env, repository);
  packs.publish_blob("next", 2);
  while (*packs.compactor.step()) continue;
  EXPECT_EQ(packs.compactor.packs().size(), 2U);
  EXPECT_EQ(packs_on_disk(repository), 30U + 2U);
}

// A host with five changes per second produces a 45 KB pack every ten seconds.
TEST_F(PackCompactionTest, Bug_DoesNotMergeCompactedPackWithLowerTier) {
  make_packs(2 * 24, 45'000);
  StandaloneCompactor packs(*env, repository);
  while (*packs.compactor.step()) continue;
  EXPECT_EQ(packs.compactor.packs().size(), 2U);
  EXPECT_EQ(packs_on_disk(repository), 2U * 24U + 2U);
}

// The repository is opened every two seconds if the disk is full.
TEST_F(PackCompactionTest, RemovesPacksWhoseGracePeriodEndedBeforeOpen) {
  make_packs(8, 200);
  writer.reset();
  StandaloneCompactor packs(*env, repository);
  while (*packs.compactor.step()) continue;
  const auto listed = packs.files.read_state("obsolete");
  ASSERT_TRUE(listed && !listed->empty());
  // Move the deadlines two hours into the past.
  std::istringstream lines(*listed);
  std::string updated;
  std::int64_t deadline = 0;
  for (std::string name; lines >> name >> deadline;) {
    updated += name + ' ' + std::to_string(deadline - 7200) + '\n';
  }
  ASSERT_TRUE(packs.files.write_state("obsolete", updated));
  ASSERT_TRUE(packs.compactor.open());
  EXPECT_TRUE(*packs.compactor.remove_expired());
  EXPECT_EQ(packs_on_disk(repository), packs.compactor.packs().size());
}

// Compaction needs space for both the old and the new packs. Without enough free space it must not
// start, because it would repeatedly fill the disk and fail.
TEST_F(PackCompactionTest, SkipsCompactionWithoutEnoughFreeSpace) {
  make_packs(8, 200);
  writer.reset();
  auto disk = store::test::FaultEnv::wrapping(*env);
  StandaloneCompactor packs(disk, repository);
  const std::size_t before = packs.compactor.packs().size();
  disk.set_space({.free = 100, .total = 1'000'000});
  EXPECT_FALSE(*packs.compactor.step());
  EXPECT_TRUE(packs.compactor.reduce_backlog());
  EXPECT_EQ(packs.compactor.packs().size(), before);
  disk.set_space({});
  while (*packs.compactor.step()) continue;
  EXPECT_LT(packs.compactor.packs().size(), before);
}

TEST_F(PackCompactionTest, PackLimitAppliesAcrossEpochs) {
  StandaloneCompactor packs(*env, repository);
  for (unsigned i = 0; i < 84; ++i) {  // No epoch has eight packs of similar size.
    packs.publish_blob(std::to_string(i), 1 + i / 7);
    ASSERT_TRUE(packs.compactor.reduce_backlog());
  }
  EXPECT_LE(packs.compactor.packs().size(), store::PackCompactor::kMaxPacks);
}

TEST_F(PackCompactionTest, DamagedPackIsReportedOnceAndSkipped) {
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
  store::PackCompactor compactor(files, *objects);
  ASSERT_TRUE(compactor.open());
  const auto step = compactor.step();
  ASSERT_FALSE(step);
  EXPECT_EQ(step.error().kind, Error::Kind::kDamaged);
  const auto next = compactor.step();
  ASSERT_TRUE(next);
  EXPECT_FALSE(*next);
  EXPECT_EQ(packs_on_disk(repository), 8U);
}

TEST_F(PackCompactionTest, CompactionKeepsDeltaChainsShort) {
  // Each pack starts with a full copy of the same directory. After compaction, the delta chains of
  // later packs extend the chain of the first pack.
  for (int pack = 0; pack < 8; ++pack) {
    for (int i = 0; i < 40; ++i) {
      scenario.write("/dir/key" + std::to_string(i % 20), std::to_string(pack * 100 + i));
    }
    flush();
  }
  ASSERT_TRUE(*writer->maintain());
  EXPECT_EQ(repository_errors(repository), "");
  const std::string verify = shell("git verify-pack -v $(ls -S '" + repository +
                                   "'/objects/pack/*.idx | head -1) | grep '^chain' | tail -1")
                                 .text;
  ASSERT_TRUE(verify.starts_with("chain length = ")) << verify;
  EXPECT_LE(std::stoul(verify.substr(15)), store::PackMerger::kMaxMergedDepth);
}

// Regression test. Reopening the writer, which can happen every two seconds, restarted the grace
// period.
TEST_F(PackCompactionTest, Bug_GracePeriodSurvivesReopen) {
  make_packs(8, 200);
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  {
    store::PackCompactor compactor(files, *objects);
    ASSERT_TRUE(compactor.open());
    ASSERT_TRUE(*compactor.step());
  }
  ASSERT_EQ(packs_on_disk(repository), 9U);
  reopen();
  EXPECT_EQ(packs_on_disk(repository), 9U);
  writer.reset();
  // Move the deadlines back to simulate five minutes passing.
  const auto listed = files.read_state("obsolete");
  ASSERT_TRUE(listed);
  std::istringstream lines(*listed);
  std::string updated;
  std::string name;
  std::int64_t deadline = 0;
  while (lines >> name >> deadline) updated += name + ' ' + std::to_string(deadline - 300) + '\n';
  ASSERT_TRUE(files.write_state("obsolete", updated));
  reopen();  // maintain() is not called while the disk is full.
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(repository_errors(repository), "");
}

// Regression test. The removal of superseded packs started by writing a file, which failed on a
// full disk.
TEST_F(PackCompactionTest, Bug_RemovesSupersededPacksOnFullDisk) {
  make_packs(8, 200);
  auto failing = store::test::FaultEnv::wrapping(*env);
  store::RepositoryFiles files(failing, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  {
    store::PackCompactor compactor(files, *objects);
    ASSERT_TRUE(compactor.open());
    while (*compactor.step()) continue;
  }
  store::PackCompactor compactor(files, *objects);
  ASSERT_TRUE(compactor.open());
  const auto later = store::PackCompactor::Clock::now() + store::PackCompactor::kGracePeriod;
  failing.fail(store::test::kCreate, 1, ENOSPC, true);
  EXPECT_TRUE(compactor.remove_expired(later));
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

// A multi-pack index that lists a deleted pack makes git fail to find objects.
TEST_F(PackCompactionTest, Bug_RemovesStaleMultiPackIndex) {
  make_packs(8, 200);
  StandaloneCompactor packs(*env, repository);
  while (*packs.compactor.step()) continue;
  git_ok(repository, "multi-pack-index write");
  while (*packs.compactor.step(store::PackCompactor::Clock::now() +
                               store::PackCompactor::kGracePeriod))
    continue;
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_FALSE(std::filesystem::exists(pack_path("multi-pack-index")));
  EXPECT_EQ(fsck_errors(repository), "");
}

// Simulates a crash after the compacted pack became visible, but before the superseded packs were
// recorded.
TEST_F(PackCompactionTest, Bug_RepeatedCompactionDoesNotDuplicatePack) {
  make_packs(8, 20'000);
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  {
    store::PackCompactor compactor(files, *objects);
    ASSERT_TRUE(compactor.open());
    ASSERT_TRUE(*compactor.step());
  }
  ASSERT_EQ(packs_on_disk(repository), 9U);
  const std::string obsolete = *files.read_state("obsolete");
  ASSERT_TRUE(files.write_state("obsolete", ""));
  {
    // Compacting the same packs again in a different order could produce a different pack. If that
    // was too large to be merged with the first, both would remain.
    const std::vector<std::string> names = pack_names();
    const auto compacted = std::ranges::find_if(
        names, [&](const std::string& name) { return obsolete.find(name) == std::string::npos; });
    ASSERT_TRUE(files.write_state("repack-state", *compacted + '\n' + obsolete));
    store::PackCompactor compactor(files, *objects);
    ASSERT_TRUE(compactor.open());
    EXPECT_EQ(compactor.packs().size(), 1U) << "repack-state identifies the superseded packs";
  }
  ASSERT_TRUE(files.write_state("repack-state", "pack-nonexistent\n" + obsolete));
  store::PackCompactor compactor(files, *objects);
  ASSERT_TRUE(compactor.open());
  EXPECT_EQ(compactor.packs().size(), 9U);
  while (*compactor.step()) continue;
  EXPECT_EQ(compactor.packs().size(), 1U);
  EXPECT_EQ(packs_on_disk(repository), 9U) << "compaction should reproduce the same pack";
  EXPECT_EQ(repository_errors(repository), "");
}

TEST_F(PackCompactionTest, Bug_PackWithMissingFileIsReportedOnceAndSkipped) {
  make_packs(8, 200);
  const auto names = pack_names();
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  for (const char* suffix : {".idx", ".pack"}) {
    store::PackCompactor compactor(files, *objects);
    ASSERT_TRUE(compactor.open());
    const std::string path = pack_path(names[3]) + suffix;
    std::filesystem::rename(path, path + ".away");
    const auto step = compactor.step();
    ASSERT_FALSE(step) << suffix;
    EXPECT_EQ(step.error().kind, Error::Kind::kDamaged) << suffix;
    const auto next = compactor.step();
    ASSERT_TRUE(next) << suffix;
    EXPECT_FALSE(*next) << suffix;
    store::PackCompactor reopened(files, *objects);
    EXPECT_TRUE(reopened.open()) << suffix;
    std::filesystem::rename(path + ".away", path);
  }
}

// The merger reads the input indexes in slices. Each input here shares objects with the others.
TEST_F(PackCompactionTest, MergesLargePacksWithDuplicates) {
  constexpr int kPacks = 3, kObjects = 6000, kStride = 4000;
  writer.reset();
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  std::vector<std::string> stems;
  for (int pack = 0; pack < kPacks; ++pack) {
    store::PackBuilder builder;
    store::ObjectBuffer blob;
    blob.replace(0, 0, std::string(200, 'x'));
    for (int i = 0; i < kObjects; ++i) {
      blob.replace(0, 6, std::to_string(100'000 + pack * kStride + i));
      blob.write(store::ObjectType::kBlob, builder, objects->hasher());
    }
    const auto finished = builder.finish(objects->hasher());
    ASSERT_TRUE(finished && files.publish_pack(*finished, "pack-" + finished->pack.checksum.hex()));
    stems.push_back(pack_path("pack-" + finished->pack.checksum.hex()));
  }
  store::PackMerger merge(*objects, files.spool("merge", 10'000), stems);
  std::uint64_t budget = 1U << 30U;
  ASSERT_TRUE(merge.copy(budget).value_or(false));
  const auto merged = merge.finish();
  ASSERT_TRUE(merged && files.publish_pack(*merged, "pack-" + merged->pack.checksum.hex()));
  EXPECT_EQ(merged->objects, std::size_t{(kPacks - 1) * kStride + kObjects});
  git_ok(repository, "verify-pack " + pack_path("pack-" + merged->pack.checksum.hex()) + ".idx");
}

// Regression test. Non-delta objects were still appended in memory after writing had failed.
TEST_F(PackCompactionTest, Bug_MergeFailsImmediatelyOnWriteError) {
  make_packs(1, 20'000);
  auto failing = store::test::FaultEnv::wrapping(*env);
  store::RepositoryFiles files(failing, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  const std::string name = pack_names().at(0);
  failing.fail(store::test::kCreate, 1, ENOSPC, true);
  store::PackMerger merge(*objects, files.spool("merge", 1000), {pack_path(name)});
  std::uint64_t budget = 100'000;
  const auto result = merge.copy(budget);
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().kind, Error::Kind::kIo);
}

}  // namespace
}  // namespace vxs::history_test
