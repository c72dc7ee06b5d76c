// Tests a writer on repositories that Git or a backup has created or changed.
#include "store/history/format/newest_seq.hh"
#include "tests/integration/store/history/epoch_fixture.hh"

namespace vxs::history_test {
namespace {

class HistoryAdoptionTest : public EpochFixture {
 protected:
  /// Runs until everything that is now in the repository has expired.
  void expect_orderly_expiry() {
    const int old_round = rounds;
    for (int i = 0; i < 4; ++i) {
      run_epochs(4);
      expect_valid();
    }
    EXPECT_FALSE(holds_round(old_round));
    EXPECT_THAT(files_of(0, ""), testing::IsEmpty());
    EXPECT_EQ(damage_report(), "");
  }

  void back_up() { ASSERT_EQ(shell("cp -a " + repository + ' ' + backup).status, 0); }

  [[nodiscard]] std::string boundaries() const {
    auto list = epochs();
    for (store::Epoch& epoch : list) epoch = {epoch.number, epoch.start, epoch.end};
    return store::format_epochs(list);
  }

  /// Copies `paths` from the backup over the repository, which must keep all its commits.
  void restore(const std::string& paths) {
    const std::string commits = log("--all --format=%H");
    writer.reset();
    ASSERT_EQ(shell("cd " + backup + " && cp -af --parents " + paths + ' ' + repository).status, 0);
    EXPECT_EQ(store::newest_history_seq(*env, repository), scenario.last_seq());
    reopen();
    EXPECT_EQ(log("--all --format=%H"), commits);
    EXPECT_THAT(damage_report(), testing::EndsWith("kept the newer epochs\n"));
    std::filesystem::remove_all(repository + "/vxenstored/damaged");
    expect_valid();
  }

  const std::string backup = scratch.path() + "/backup";
};

TEST_F(HistoryAdoptionTest, OldStateFilesKeepNewerEpochs) {
  run_round();
  back_up();
  for (const char* paths : {".", "vxenstored/epochs", "vxenstored", "vxenstored refs"}) {
    SCOPED_TRACE(paths);
    run_epochs(1);
    write("/after", paths);
    require(catch_up());
    const std::string before = boundaries();
    restore(paths);
    EXPECT_EQ(boundaries(), before);
  }
  expect_orderly_expiry();
}

TEST_F(HistoryAdoptionTest, OldStateFilesKeepEpochsAroundDeletedOnes) {
  run_epochs(1);
  back_up();
  run_epochs(4);
  require(writer->drop_epochs({1, 2, 4}));
  write("/after", "1");
  require(catch_up());
  const std::string before = boundaries();
  restore("vxenstored refs");
  EXPECT_EQ(boundaries(), before);
  expect_orderly_expiry();
}

TEST_F(HistoryAdoptionTest, OldStateFilesKeepThePacksOfAnAdoptedEpoch) {
  run_round();
  back_up();
  for (const char* name : {"epochs", "epochs-copy"})
    std::filesystem::remove(repository + "/vxenstored/" + name);
  reopen();
  write("/after", "1");
  require(catch_up());
  restore("vxenstored refs");
  EXPECT_TRUE(epochs().front().is_adopted);
  expect_orderly_expiry();
}

TEST_F(HistoryAdoptionTest, ContinuesFullAndShallowClones) {
  run_epochs(2);
  for (const std::string options : {"--no-local", "--no-local", "--no-local --depth=3"}) {
    SCOPED_TRACE(options);
    const std::string clone = scratch.path() + '/' + std::to_string(rounds);
    git_ok(repository, "clone -q --bare --template= --no-single-branch " + options + " . " + clone);
    repository = clone;
    const std::string before = log("--all --format=%H");
    reopen();
    require(catch_up());
    EXPECT_EQ(log("--all --format=%H"), before);
    expect_orderly_expiry();
  }
}

TEST_F(HistoryAdoptionTest, ContinuesLocalCloneWhosePacksHaveEpochNumbers) {
  run_epochs(3);
  git_ok(repository, "clone -q --bare --template= . ../clone.git");
  repository = scratch.path() + "/clone.git";
  reopen();
  run_round();
  expect_records_after(0, repository);
  expect_orderly_expiry();
}

// The second fetch must not be attributed to the epoch that was adopted after the first.
TEST_F(HistoryAdoptionTest, AdoptsFetchedCommits) {
  run_epochs(1);
  for (const std::string unpack_limit : {"1", "1000"}) {
    const std::string own = repository, other = scratch.path() + '/' + unpack_limit;
    std::filesystem::copy(own, other, std::filesystem::copy_options::recursive);
    repository = other;
    reopen();
    run_round();
    repository = own;
    git_ok(own, "-c maintenance.auto=false -c fetch.unpackLimit=" + unpack_limit + " fetch -q " +
                    other + " main:main failed:failed");
    reopen();
    run_epochs(1);
    expect_records_after(0, repository);
  }
  expect_orderly_expiry();
}

TEST_F(HistoryAdoptionTest, GitMaintenanceNeitherBreaksNorPreventsExpiry) {
  run_epochs(2);
  for (const char* command : {"gc -q --prune=now", "gc -q --aggressive",
                              "repack -adq --pack-kept-objects", "multi-pack-index write"}) {
    SCOPED_TRACE(command);
    git_ok(repository, "-c user.name=a -c user.email=a@b tag -a -m note mine");
    git_ok(repository, "pack-refs --all");
    git_ok(repository, command);
    for (int i = 0; i < 6; ++i)
      run_round();  // Git's copies are not counted until an expiry deletes them.
    expect_orderly_expiry();
  }
}

}  // namespace
}  // namespace vxs::history_test
