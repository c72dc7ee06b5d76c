// Tests pack compaction as driven by the history writer.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <random>
#include <sstream>

#include "tests/store/history/packs_fixture.hh"

namespace vxs::history_test {
namespace {

TEST_F(HistoryMaintainTest, CompactsSmallPacks) {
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
  EXPECT_EQ(complaints(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  reopen();
  for (int i = 0; i < 20; ++i) scenario.random_step(random);
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistoryMaintainTest, PackCountStaysBoundedDuringCatchUp) {
  // While catching up, the writer never reaches the end of the journal, so maintain() is not
  // called.
  std::mt19937_64 random(3);
  for (int i = 0; i < 300; ++i) {
    scenario.random_step(random);
    flush();
    ASSERT_LE(writer->stats().packs, 50U);
  }
  EXPECT_EQ(complaints(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  const auto count = [&] { return packs_on_disk(repository); };
  EXPECT_GT(count(), 300U);  // Superseded packs remain for the grace period.
  reopen();
  EXPECT_LE(writer->stats().packs, 50U);
}

TEST_F(HistoryMaintainTest, RemovesSupersededPacksAfterGracePeriodAcrossRestart) {
  std::mt19937_64 random(2);
  for (int i = 0; i < 100; ++i) {
    scenario.random_step(random);
    flush();
  }
  writer.reset();
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  const auto now = store::PackKeeper::Clock::now();
  store::PackKeeper keeper(files, *objects);
  ASSERT_TRUE(keeper.open());
  while (*keeper.step(now)) {
  }
  const std::size_t needed = keeper.pack_count();
  EXPECT_LT(needed, 20U);
  EXPECT_GT(packs_on_disk(repository), 90U);
  EXPECT_EQ(fsck_complaints(repository), "");

  store::PackKeeper later(files, *objects);
  ASSERT_TRUE(later.open());
  EXPECT_EQ(later.pack_count(), needed);
  EXPECT_FALSE(*later.step(now + store::PackKeeper::kGrace / 2));
  EXPECT_TRUE(*later.step(store::PackKeeper::Clock::now() + store::PackKeeper::kGrace));
  EXPECT_EQ(packs_on_disk(repository), needed);
  EXPECT_EQ(complaints(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  reopen();
  for (int i = 0; i < 50; ++i) scenario.random_step(random);
  flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(complaints(repository), "");
}

// Regression test. New commits had to wait until the entire compaction had finished.
TEST_F(HistoryMaintainTest, Bug_CompactsLargePacksIncrementallyBetweenCommits) {
  constexpr int kPacks = 16;
  make_packs(kPacks, 300U << 10U, 6);
  reopen();
  int pieces = 0;
  for (bool joined = false; !joined; ++pieces) {
    ASSERT_LT(pieces, 20);
    ASSERT_TRUE(*writer->maintain());
    scenario.write("/between", std::to_string(pieces));
    flush();  // This also advances the compaction.
    joined = writer->stats().packs < kPacks;
    EXPECT_EQ(git_ok(repository, "show main:between"), std::to_string(pieces) + "\n");
  }
  EXPECT_GT(pieces, 1);
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(complaints(repository), "");
}

// Regression test. A merge needs memory for each object, and originally up to half of the history
// was merged at once. Later, packs with many objects were merged whenever there were more than
// forty, which copied the same large packs repeatedly.
TEST_F(HistoryMaintainTest, Bug_PacksWithManyObjectsAreCompactedOnlyOnce) {
  constexpr std::size_t kMostObjects = 30;
  make_packs(34, 10, 3);  // Each pack has a dozen objects.
  store::RepositoryFiles files(*env, repository, false);
  auto objects = store::ObjectStore::open(repository);
  ASSERT_TRUE(objects);
  const auto join_all = [&] {
    store::PackKeeper keeper(files, *objects, 4096, kMostObjects);
    EXPECT_TRUE(keeper.open());
    // Ignore errors, because some of the packs were written by git.
    for (auto more = keeper.step(); !more || *more;) more = keeper.step();
    return keeper.pack_count();
  };
  const std::size_t joined = join_all();
  EXPECT_EQ(joined, 17U);
  const std::string left = *files.read_own("obsolete");
  std::vector<std::string> full = pack_names();
  std::erase_if(full,
                [&](const std::string& name) { return left.find(name) != std::string::npos; });
  EXPECT_EQ(full.size(), joined);
  const std::vector<std::string> objects_of_main =
      lines(git_ok(repository, "rev-list --objects main"));
  for (std::size_t i = 0; i < 50; ++i) {  // Create packs of three objects each.
    std::ofstream three(scratch.path() + "/three");
    for (std::size_t k = 3 * i; k < 3 * i + 3; ++k) three << objects_of_main.at(k) << '\n';
    three.close();
    git_ok(repository,
           "pack-objects -q --window=0 objects/pack/pack < " + scratch.path() + "/three");
    if (i % 10 == 9) join_all();
  }
  const std::string obsolete = *files.read_own("obsolete");
  for (const std::string& name : full) {
    EXPECT_EQ(obsolete.find(name), std::string::npos) << name << " was copied again";
  }
  for (const std::string& name : pack_names()) {
    // A pack index consists of this fixed overhead plus 28 bytes per object.
    constexpr std::size_t kFrame = 8 + 4 * 256 + 2 * 20;
    const std::size_t count = (std::filesystem::file_size(pack_path(name) + ".idx") - kFrame) / 28;
    EXPECT_LE(count, kMostObjects);
  }
  EXPECT_EQ(complaints(repository), "");
}

}  // namespace
}  // namespace vxs::history_test
