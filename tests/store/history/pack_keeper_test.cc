// Packs that are joined, superseded, read, damaged or missing, below the writer.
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

// A git that reads the repository until it is told to end.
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

// Where packs were joined all the time, some went all the time, five minutes later: no fsck that
// took longer than the pause between could succeed.
TEST_F(HistoryMaintainTest, Bug_SupersededPacksStayWhileGitReadsButNotForEver) {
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

// Each byte is copied once for each tier, and a flood fills all of them within the grace.
TEST_F(HistoryMaintainTest, SupersededPacksNeverTakeMuch) {
  make_packs(14, 512U << 10U, 8);
  OpenPacks packs(*env, repository);
  while (*packs.keeper.step()) continue;
  EXPECT_EQ(packs.keeper.pack_count(), 1U);
  EXPECT_EQ(packs_on_disk(repository), 1U + 11U) << "of 14";
  EXPECT_EQ(fsck_complaints(repository), "");
}

// Each time that they are copied costs the disk as much as they take.
TEST_F(HistoryMaintainTest, Bug_PacksOfAnEpochThatEndedAreCopiedOnce) {
  make_packs(30, 200);
  OpenPacks packs(*env, repository);
  ASSERT_TRUE(packs.keeper.end_stretch(store::epoch_stretch(30)));
  while (*packs.keeper.step()) continue;
  EXPECT_EQ(packs.keeper.pack_count(), 1U);
  EXPECT_EQ(packs_on_disk(repository), 30U + 1U);
}

// Packs of this size come every ten seconds on a host with five changes a second.
TEST_F(HistoryMaintainTest, Bug_PacksThatWereJoinedAreNotJoinedWithTheNextOfTheirParts) {
  make_packs(2 * 24, 45'000);
  OpenPacks packs(*env, repository);
  while (*packs.keeper.step()) continue;
  EXPECT_EQ(packs.keeper.pack_count(), 2U);
  EXPECT_EQ(packs_on_disk(repository), 2U * 24U + 2U);
}

// The hour began anew whenever the repository was opened: every two seconds where its disk is full.
TEST_F(HistoryMaintainTest, Bug_AReaderIsWaitedForAsLongHoweverOftenTheWriterIsOpened) {
  make_packs(8, 200);
  writer.reset();
  OpenPacks packs(*env, repository);
  while (*packs.keeper.step()) continue;
  const auto listed = packs.files.read_own("obsolete");
  ASSERT_TRUE(listed && !listed->empty());
  // As if all that had been two hours ago.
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

// A file of /proc may be there when it is opened, and its process gone when it is read.
TEST_F(HistoryMaintainTest, Bug_ProcessesMayEndWhileReadersAreLookedFor) {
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

// Joining needs room for old and new packs. It is not begun where that is missing, since it would
// take all there is and fail, again and again.
TEST_F(HistoryMaintainTest, PacksThatDoNotFitTheDiskTwiceAreNotJoined) {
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

TEST_F(HistoryMaintainTest, LinesThatGrowTogetherHaveNoMorePacksThanOne) {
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
  // Nowhere are there eight of one line and of about the same size.
  EXPECT_LE(OpenPacks(*env, repository).keeper.pack_count(), 49U);
}

TEST_F(HistoryMaintainTest, ADamagedPackIsReportedOnceAndLeftAlone) {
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

TEST_F(HistoryMaintainTest, JoiningPacksWithTheSameObjectsKeepsChainsShort) {
  // The same directory is written first in full in each pack; joined, later chains hang on the
  // first one's.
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

// A writer that is opened every two seconds gave the packs the whole grace again each time.
TEST_F(HistoryMaintainTest, Bug_TheGraceOfSupersededPacksGoesOnWhenTheWriterIsOpenedAgain) {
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
  // Five minutes later, as the list has it.
  const auto listed = files.read_own("obsolete");
  ASSERT_TRUE(listed);
  std::istringstream lines(*listed);
  std::string sooner;
  std::string name;
  std::int64_t deadline = 0;
  while (lines >> name >> deadline) sooner += name + ' ' + std::to_string(deadline - 300) + '\n';
  ASSERT_TRUE(files.write_own("obsolete", sooner));
  reopen();  // nobody calls maintain() on a disk that is full
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
  EXPECT_EQ(complaints(repository), "");
}

// To remove them something was written first, for which there was no room.
TEST_F(HistoryMaintainTest, Bug_SupersededPacksGoAlsoWhereNothingCanBeWritten) {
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
  EXPECT_FALSE(keeper.remove_due(later)) << "the list cannot be written";
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_EQ(complaints(repository), "");
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

// Git cannot find what it names any more.
TEST_F(HistoryMaintainTest, Bug_AMultiPackIndexOfTheOperatorsGitNamesNoPackThatWent) {
  make_packs(8, 200);
  OpenPacks packs(*env, repository);
  while (*packs.keeper.step()) continue;
  git_ok(repository, "multi-pack-index write");
  while (*packs.keeper.step(store::PackKeeper::Clock::now() + store::PackKeeper::kGrace)) continue;
  EXPECT_EQ(packs_on_disk(repository), 1U);
  EXPECT_FALSE(std::filesystem::exists(pack_path("multi-pack-index")));
  EXPECT_EQ(fsck_complaints(repository), "");
}

// The daemon died after the joined pack became visible and before it could note which it replaces.
TEST_F(HistoryMaintainTest, Bug_APackThatIsJoinedTwiceIsNamedOnce) {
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
    // Joined again, in the order they have then, they may be another pack: too large to be joined
    // with the first, both stayed.
    const std::vector<std::string> names = pack_names();
    const auto joined = std::ranges::find_if(
        names, [&](const std::string& name) { return obsolete.find(name) == std::string::npos; });
    ASSERT_TRUE(files.write_own("repack-state", *joined + '\n' + obsolete));
    store::PackKeeper keeper(files, *objects);
    ASSERT_TRUE(keeper.open());
    EXPECT_EQ(keeper.pack_count(), 1U) << "it is known what was joined";
  }
  ASSERT_TRUE(files.write_own("repack-state", "pack-that-never-came\n" + obsolete));
  store::PackKeeper keeper(files, *objects);
  ASSERT_TRUE(keeper.open());
  EXPECT_EQ(keeper.pack_count(), 9U);
  while (*keeper.step()) continue;
  EXPECT_EQ(keeper.pack_count(), 1U);
  EXPECT_EQ(packs_on_disk(repository), 9U) << "it is the same pack";
  EXPECT_EQ(complaints(repository), "");
}

TEST_F(HistoryMaintainTest, Bug_APackWhoseFilesAreMissingIsReportedOnceAndLeftAlone) {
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

// An object that is no delta was appended in memory though nothing could be written any more.
TEST_F(HistoryMaintainTest, Bug_AMergeThatCannotWriteFailsAtOnce) {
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
  const auto done = merge.copy(left);
  ASSERT_FALSE(done);
  EXPECT_EQ(done.error().kind, store::HistoryError::Kind::kIo);
}

}  // namespace
}  // namespace vxs::history_test
