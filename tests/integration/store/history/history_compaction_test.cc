// Tests pack compaction as driven by the history writer.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <random>
#include <sstream>

#include "tests/integration/store/history/packs_fixture.hh"

namespace vxs::history_test {
namespace {

TEST_F(PackCompactionTest, CompactsSmallPacks) {
  std::mt19937_64 random(1);
  for (int i = 0; i < 300; ++i) {
    scenario.random_step(random);
    flush();
    for (;;) {
      const auto more = writer->maintain();
      ASSERT_TRUE(more) << more.error().message;
      if (!*more) break;
    }
    ASSERT_LE(writer->stats().packs, 50U);
  }
  EXPECT_LE(writer->stats().packs, 24U);
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  reopen();
  for (int i = 0; i < 20; ++i) scenario.random_step(random);
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(PackCompactionTest, PackCountStaysBoundedDuringCatchUp) {
  // While catching up, the writer never reaches the end of the journal, so maintain() is not
  // called.
  std::mt19937_64 random(3);
  for (int i = 0; i < 300; ++i) {
    scenario.random_step(random);
    flush();
    ASSERT_LE(writer->stats().packs, 50U);
  }
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  const auto count = [&] { return packs_on_disk(repository); };
  EXPECT_GT(count(), 300U);  // Superseded packs remain for the grace period.
  reopen();
  EXPECT_LE(writer->stats().packs, 50U);
}

TEST_F(PackCompactionTest, RemovesSupersededPacksAfterGracePeriodAcrossRestart) {
  std::mt19937_64 random(2);
  for (int i = 0; i < 100; ++i) {
    scenario.random_step(random);
    flush();
  }
  writer.reset();
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  const auto now = store::PackCompactor::Clock::now();
  store::PackCompactor compactor(files, *objects);
  ASSERT_TRUE(compactor.open());
  while (*compactor.step(now)) {
  }
  const std::size_t needed = compactor.packs().size();
  EXPECT_LT(needed, 20U);
  EXPECT_GT(packs_on_disk(repository), 90U);
  EXPECT_EQ(fsck_errors(repository), "");

  store::PackCompactor restarted(files, *objects);
  ASSERT_TRUE(restarted.open());
  EXPECT_EQ(restarted.packs().size(), needed);
  EXPECT_FALSE(*restarted.step(now + store::PackCompactor::kGracePeriod / 2));
  EXPECT_TRUE(
      *restarted.step(store::PackCompactor::Clock::now() + store::PackCompactor::kGracePeriod));
  EXPECT_EQ(packs_on_disk(repository), needed);
  EXPECT_EQ(repository_errors(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  reopen();
  for (int i = 0; i < 50; ++i) scenario.random_step(random);
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(repository_errors(repository), "");
}

// Regression test. New commits had to wait until the entire compaction had finished.
TEST_F(PackCompactionTest, Bug_CompactsLargePacksIncrementallyBetweenCommits) {
  constexpr int kPacks = 16;
  make_packs(kPacks, 300U << 10U, 6);
  reopen();
  int steps = 0;
  for (bool compacted = false; !compacted; ++steps) {
    ASSERT_LT(steps, 20);
    ASSERT_TRUE(*writer->maintain());
    scenario.write("/between", std::to_string(steps));
    flush();  // This also advances the compaction.
    compacted = writer->stats().packs < kPacks;
    EXPECT_EQ(git_ok(repository, "show main:between"), std::to_string(steps) + "\n");
  }
  EXPECT_GT(steps, 1);
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(repository_errors(repository), "");
}

// Regression test. A merge needs memory for each object that it copies, and originally up to half
// of the history was merged at once. A later version merged packs with many objects whenever there
// were more than 40 packs, so it copied the same large packs repeatedly.
TEST_F(PackCompactionTest, Bug_PacksWithManyObjectsAreCompactedOnlyOnce) {
  constexpr std::size_t kMaxObjects = 30;
  make_packs(34, 10, 3);  // Each pack has a dozen objects.
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  const auto compact_all = [&] {
    store::PackCompactor compactor(files, *objects, 4096, kMaxObjects);
    EXPECT_TRUE(compactor.open());
    while (compactor.step().value()) continue;
    return compactor.packs().size();
  };
  const std::size_t compacted = compact_all();
  EXPECT_EQ(compacted, 17U);
  const std::string superseded = *files.read_state("obsolete");
  std::vector<std::string> full_packs = pack_names();
  std::erase_if(full_packs, [&](const std::string& name) {
    return superseded.find(name) != std::string::npos;
  });
  EXPECT_EQ(full_packs.size(), compacted);
  const std::vector<std::string> main_objects =
      lines(git_ok(repository, "rev-list --objects main"));
  for (std::size_t i = 0; i < 50; ++i) {  // Create packs of three objects each.
    std::ofstream object_list(scratch.path() + "/three");
    for (std::size_t k = 3 * i; k < 3 * i + 3; ++k) object_list << main_objects.at(k) << '\n';
    object_list.close();
    git_ok(repository, "pack-objects -q --window=0 --no-reuse-delta objects/pack/pack-1 < " +
                           scratch.path() + "/three");
    if (i % 10 == 9) compact_all();
  }
  const std::string obsolete = *files.read_state("obsolete");
  for (const std::string& name : full_packs) {
    EXPECT_EQ(obsolete.find(name), std::string::npos) << name << " was copied again";
  }
  for (const std::string& name : pack_names()) {
    // A pack index consists of this fixed overhead plus 28 bytes per object.
    constexpr std::size_t kIndexOverhead = 8 + 4 * 256 + 2 * 20;
    const std::size_t count =
        (std::filesystem::file_size(pack_path(name) + ".idx") - kIndexOverhead) / 28;
    EXPECT_LE(count, kMaxObjects);
  }
  EXPECT_EQ(repository_errors(repository), "");
}

}  // namespace
}  // namespace vxs::history_test
