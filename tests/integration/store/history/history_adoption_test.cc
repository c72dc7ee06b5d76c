// Tests a writer on repositories that Git has created or changed.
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
};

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
