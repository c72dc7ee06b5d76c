// Tests the removal of leaked secrets from the history.
#include "store/history/reader/secret_scan.hh"
#include "tests/integration/store/history/epoch_fixture.hh"

namespace vxs::history_test {
namespace {

class HistoryRedactTest : public EpochFixture {
 protected:
  HistoryRedactTest() {
    settings.max_size = 1U << 20U;
    reopen();
    run_epochs(2);
  }
  /// Writes `value` in every kind of record.
  void leak(const std::string& path, const std::string& value) {
    write(path, value + "-first");
    write(path, value);
    const auto changes = scenario.write_changes(scenario.tree(), path, value + "-tx");
    scenario.commit(changes, store::CommitKind::kMerge, 0, scenario.last_seq() - 9);
    scenario.conflict(changes, 0, scenario.last_seq() - 9, path, 2);
    scenario.write("/local/domain/5/data/x", std::to_string(rounds), 5);
    run_round();
  }
  void expect_removed(const std::string& rule, const std::string& path, const std::string& value) {
    SCOPED_TRACE(path);
    leak(path, value);
    require(writer->pin("leaked", head()));
    run_epochs(1);
    leak(path, value);
    ASSERT_TRUE(holds("hunter2"));
    const std::string before = head().hex();
    require(writer->add_redaction_rules({&rule, 1}));
    EXPECT_EQ(git(repository, "merge-base --is-ancestor " + before + " main").status, 0);
    auto affected = ended_epochs();
    affected.erase(1);
    require(writer->drop_epochs(affected));
    EXPECT_FALSE(holds("hunter2"));
    leak(path, value);  // Its transactions started before the rule was added.
    reopen();
    leak(path, value);
    EXPECT_FALSE(holds("hunter2"));
    EXPECT_TRUE(holds_round(1));
    EXPECT_EQ(fsck_errors(repository), "");
    EXPECT_EQ(fsck_findings(), "");
  }
};

TEST_F(HistoryRedactTest, RemovesValueOfEveryKindOfNode) {
  expect_removed("/local/*/*/data/pw", "/local/domain/5/data/pw", "hunter2");
  expect_removed("/d/still", "/d/still", "hunter2");
  expect_removed("/", "/", "hunter2");
  const std::string name(300, 'n');
  expect_removed("/long/**", "/long/" + name + '/' + name, "hunter2\n\xff");
}

TEST_F(HistoryRedactTest, Bug_ExpiryDuringAScanDoesNotLookLikeDamage) {
  run_epochs(2);
  const std::string rule = "/**/absent";
  store::reader::SecretScanner scanner(repository, store::Redaction({rule}));
  EXPECT_EQ(scanner.scan(epochs().at(1)).value(), store::reader::Exposure::kNone);
  require(writer->drop_epochs(ended_epochs()));
  EXPECT_EQ(scanner.scan(epochs().back()).value(), store::reader::Exposure::kNone);
}

TEST_F(HistoryRedactTest, RemovesCredentialsWithinValues) {
  expect_removed("credentials", "/libxl/1/params", "rbd:a:key=hunter2:id=b");
}

TEST_F(HistoryRedactTest, RemovesVmNameFromSubjectsAndAuthors) {
  expect_removed("/local/domain/*/name", "/local/domain/5/name", "hunter2");
}

TEST_F(HistoryRedactTest, RemovesCopiesByGitAndPacksThatWereSetAside) {
  leak("/pw", "hunter2");
  require(writer->report_damage({3}));
  reopen();
  git_ok(repository, "repack -aq --pack-kept-objects");
  git_ok(repository,
         "show main:pw | sed s/^/x/ | git --git-dir " + repository + " hash-object -w --stdin");
  expect_removed("/pw", "/pw", "hunter2");
}

TEST_F(HistoryRedactTest, RejectsInvalidRuleAndCurrentEpoch) {
  EXPECT_FALSE(writer->add_redaction_rules(std::vector<std::string>{"/d/round", "relative"}));
  EXPECT_FALSE(writer->drop_epochs({1, 3}));
  run_round();
  expect_records_after(0, repository);
  expect_valid();
}

TEST(Redaction, AffectsMatchingPathsAndTheirAncestors) {
  const auto affects_subtree = [](const std::string& glob, const std::string& path) {
    return store::Redaction({glob}).affects_subtree(path);
  };
  for (const char* path : {"/", "/a", "/a/b", "/a/b/c"}) {
    EXPECT_TRUE(affects_subtree("/a/*/c", path)) << path;
    EXPECT_TRUE(affects_subtree("/**/c", path)) << path;
  }
  EXPECT_FALSE(affects_subtree("/a/*/c", "/b"));
  EXPECT_FALSE(affects_subtree("/a/*/c", "/a/b/d"));
  EXPECT_FALSE(affects_subtree("/a/*/c", "/a/b/c/d"));
  EXPECT_TRUE(affects_subtree("/a/**", "/a/b/c/d"));
  EXPECT_TRUE(affects_subtree("/", "/"));
  EXPECT_FALSE(affects_subtree("/", "/a"));
  EXPECT_FALSE(affects_subtree("/**", "@releaseDomain"));
}

}  // namespace
}  // namespace vxs::history_test
