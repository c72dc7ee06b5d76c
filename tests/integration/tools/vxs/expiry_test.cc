// Tests queries on a history from which the writer has dropped epochs, and on clones of it.
// tests/integration/recordings/boundary_test.py covers the diagnosis of VMs.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>

#include "store/history/reader/change_log.hh"
#include "store/history/reader/load_tree.hh"
#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/history/history_fixture.hh"
#include "tools/vxs/commits/later_writers.hh"

namespace vxs::history_test {
namespace {

using testing::AllOf;
using testing::ContainsRegex;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

/// Four epochs, which end at #3, #7, #10 and #13. Record N is written at second 1,700,000,000 + N.
class VxsExpiryTest : public HistoryFixture {
 protected:
  VxsExpiryTest() {
    scenario.time_step_us = 1'000'000;
    adjust_options = [this](store::HistoryOptions& options) {
      options.clock = [this] {
        return static_cast<std::int64_t>(1'700'000'000 + scenario.last_seq());
      };
    };
    reopen();
    scenario.write("/local/domain/5/name", "web");
    scenario.write("/old", "1", 3);
    scenario.conflict({}, 9, 1, "/old", 2);
    start_epoch();
    scenario.write("/kept", "1", 4);
    scenario.write("/a", "1", 4);
    scenario.conflict({}, 9, 1, "/old", 2);
    scenario.write("/a", "2", 4);
    start_epoch();
    scenario.write("/a", "3", 6);
    scenario.conflict({}, 9, 7, "/a", 8);
    scenario.remove("/local/domain/5");
    start_epoch();
    store::Origin& origin = scenario.write("/new", "1").commit.origin;
    origin.pid = 812;
    origin.command = "xl";
    origin.first_seq = 1;
    scenario.conflict({}, 8, 10, "/new", 11).conflict.blocking_domid = 7;
    scenario.write("/new", "2");
    flush();
  }

  void start_epoch() {
    flush();
    ASSERT_TRUE(writer->add_redaction_rules({}));
  }
  void drop(const std::set<store::EpochNumber>& epochs) {
    ASSERT_TRUE(writer->drop_epochs(epochs));
  }

  /// Returns the exit status, stdout and stderr, which must not depend on the index.
  std::string vxs(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository});
    const test::VxsResult result = test::run_vxs(arguments);
    arguments.insert(arguments.begin(), "--trust-index");
    const test::VxsResult indexed = test::run_vxs(arguments);
    // A suggested command repeats the option.
    std::string errors = indexed.err;
    const std::string option = " --trust-index";
    if (const auto at = errors.find(option); at != std::string::npos)
      errors.erase(at, option.size());
    EXPECT_EQ(indexed.out + errors, result.out + result.err);
    return fmt::format("{} {}{}", result.exit_code, result.out, result.err);
  }
  std::vector<std::string> logged_seqs() {
    return test::SampleTest::seqs(test::run_vxs({"--repository", repository, "log"}).out);
  }
};

TEST_F(VxsExpiryTest, MarkersAreInvisible) {
  start_epoch();
  EXPECT_THAT(logged_seqs(), ElementsAre("13", "11", "10", "8", "7", "5", "4", "2", "1"));
  EXPECT_THAT(vxs({"--json", "top", "time", "--intervals", "1"}),
              HasSubstr(R"("commit_count":9,)"));
  EXPECT_EQ(vxs({"show", "HEAD"}), vxs({"show", "13"}));
  EXPECT_EQ(vxs({"show", "HEAD~3"}), vxs({"show", "8"}));
  EXPECT_THAT(vxs({"log"}), Not(HasSubstr("missing")));
}

TEST_F(VxsExpiryTest, RedactionIsNotAGap) {
  ASSERT_TRUE(writer->add_redaction_rules(std::vector<std::string>{"/new"}));
  EXPECT_THAT(vxs({"log", "--op", "snapshot"}), StartsWith("0 "));
  EXPECT_EQ(vxs({"log", "--op", "gap"}), "1 vxs: no matching changes\n");
}

TEST_F(VxsExpiryTest, ReportsExpiryOnlyIfItLimitsTheAnswer) {
  drop({1});
  using Queries = std::vector<std::vector<std::string>>;
  for (const auto& query : Queries{{"log"},
                                   {"log", "web"},
                                   {"blame", "/old"},
                                   {"top"},
                                   {"top", "time"},
                                   {"vms", "--names"},
                                   {"vms"},
                                   {"log", "--failed"},
                                   {"show", "11"},
                                   {"log", "/old"}}) {
    EXPECT_THAT(vxs(query), AllOf(StartsWith("0 "), HasSubstr("older history is missing")))
        << query[0];
  }
  for (const auto& query : Queries{{"log", "/old", "--op", "create"},
                                   {"log", "--vm", "db"},
                                   {"show", "2"},
                                   {"show", "3"},
                                   {"show", "4^"},
                                   {"show", "4^^"},
                                   {"top", "--until", "2"},
                                   {"top", "time", "--until", "3"},
                                   {"vms", "db"}}) {
    EXPECT_THAT(vxs(query), AllOf(StartsWith("1 vxs: "), HasSubstr("is missing"))) << query[0];
  }
  for (const auto& query : Queries{
           {"diff", "@1700000001"}, {"ls", "--at", "2", "/"}, {"ls", "--at", "@1700000002", "/"}}) {
    EXPECT_THAT(vxs(query), AllOf(StartsWith("5 "), HasSubstr("older history is missing")))
        << query[0];
  }
  for (const auto& query : Queries{{"log", "-n", "2"},
                                   {"log", "3.."},
                                   {"blame", "/a"},
                                   {"show", "4"},
                                   {"read", "--at", "3", "/old"},
                                   {"log", "--failed", "-n", "1"},
                                   {"top", "--since", "@1700000004"}}) {
    EXPECT_THAT(vxs(query), AllOf(StartsWith("0 "), Not(HasSubstr("missing")))) << query[0];
  }
}

TEST_F(VxsExpiryTest, ContinuesAcrossAHole) {
  drop({1, 3});
  EXPECT_THAT(logged_seqs(), ElementsAre("13", "11", "-", "7", "5", "4"));
  EXPECT_THAT(vxs({"log", "-p", "/a"}),
              AllOf(HasSubstr("gap: history from #8 to #10 is missing"), HasSubstr("/a: 2 → 3")));
  EXPECT_THAT(vxs({"--json", "log"}), HasSubstr(R"("missing/v1","first_seq":8,"last_seq":10,)"));
  EXPECT_THAT(vxs({"--json", "top", "time", "--intervals", "1"}),
              HasSubstr(R"("commit_count":5,)"));
  EXPECT_THAT(vxs({"blame", "/"}),
              AllOf(ContainsRegex(R"(\(missing\) +/a = 3)"),
                    ContainsRegex(R"(\(missing\) +/old = 1)"), ContainsRegex("dom4 +/kept = 1")));
  EXPECT_EQ(vxs({"read", "--at", "7", "/a"}), "0 2\n");
  EXPECT_EQ(vxs({"read", "--at", "@1700000007", "/a"}), "0 2\n");
  EXPECT_EQ(vxs({"read", "--at", "10", "/a"}), "0 3\n");
  for (const char* const revision : {"8", "9", "@1700000009"}) {
    const auto names_hole = HasSubstr("is missing after #7");
    EXPECT_THAT(vxs({"show", revision}), AllOf(StartsWith("1 "), names_hole));
    EXPECT_THAT(vxs({"diff", revision}), AllOf(StartsWith("5 "), names_hole));
  }
  EXPECT_THAT(vxs({"why", "web"}), AllOf(StartsWith("5 "), HasSubstr("missing")));
}

TEST_F(VxsExpiryTest, RestoreRefusesANodeThatChangedInAHole) {
  drop({3});
  const auto opened = open_with_index(repository);
  const auto writers = tools::LaterWriters::read(*opened, *opened->main_head(), "/", 3);
  ASSERT_TRUE(writers);
  EXPECT_EQ(writers->describe_conflict("/kept"), "");
  EXPECT_THAT(writers->describe_conflict("/a"), HasSubstr("is missing"));
  EXPECT_THAT(writers->describe_recreate_conflict("/local/domain/5/name"), HasSubstr("is missing"));
}

TEST_F(VxsExpiryTest, FailedTransactionsExpireWithTheirEpoch) {
  drop({1, 3});
  EXPECT_THAT(vxs({"log", "--failed"}), AllOf(HasSubstr("with #11 by"), Not(HasSubstr("with #8")),
                                              HasSubstr("with #2 (missing) by")));
  EXPECT_THAT(vxs({"--json", "show", "6"}), HasSubstr(R"("is_removed":true)"));
  for (const char* const loser : {"--by=8", "dom8"}) {
    EXPECT_THAT(vxs({"log", "--failed", loser}),
                AllOf(HasSubstr("with #11"), Not(HasSubstr("with #2"))));
  }
  EXPECT_THAT(vxs({"log", "--failed", "--until", "11"}),
              AllOf(Not(HasSubstr("with #11")), HasSubstr("with #2")));
}

TEST_F(VxsExpiryTest, ReadsPlainAndShallowClones) {
  drop({1});
  const std::string original = repository;
  std::filesystem::remove(original + "/vxenstored/missing");  // A clone lacks the causes.
  const std::string expected = vxs({"log"}) + vxs({"log", "--failed"});
  int clones = 0;
  const auto clone = [&](const std::string& options) {
    const std::string path = fmt::format("{}/clone{}", scratch.path(), ++clones);
    git_ok(original, fmt::format("-c init.defaultRefFormat=files clone -q {} file://{} {}", options,
                                 original, path));
    repository = path + "/.git";
  };
  clone("");
  EXPECT_EQ(vxs({"log"}) + vxs({"log", "--failed"}), expected);
  clone("--depth 2");
  EXPECT_THAT(logged_seqs(), ElementsAre("13"));
  EXPECT_THAT(vxs({"blame", "/"}), Not(HasSubstr("xl")));
  EXPECT_THAT(vxs({"log", "--failed"}), HasSubstr("no branch 'failed'"));
  clone("--depth 3 --no-single-branch");
  EXPECT_THAT(vxs({"log", "--failed"}),
              AllOf(StartsWith("0 "), HasSubstr("with #11"), HasSubstr("is missing")));
}

TEST_F(VxsExpiryTest, ExpiryDuringAQueryIsNotReportedAsDamage) {
  // With the same path, libgit2 would share the packs that the writer has open.
  const auto indexed = open_with_index(repository + "/.");
  const auto unindexed = store::reader::Repository::open(repository + "/.");
  drop({1, 2});
  Seq oldest = 0;
  const auto walk = [&](const store::reader::Repository& opened) {
    return store::reader::walk_log(opened, *opened.main_head(), {}, [&](const auto& entry) {
      oldest = entry.seq();
      return true;
    });
  };
  const auto interrupted = walk(*unindexed);
  ASSERT_FALSE(interrupted);
  EXPECT_THAT(interrupted.error().message, HasSubstr("was removed during this command"));
  ASSERT_TRUE(unindexed->refresh());
  EXPECT_TRUE(walk(*unindexed));
  EXPECT_TRUE(walk(*indexed));
  EXPECT_EQ(oldest, 8U);
}

TEST_F(VxsExpiryTest, RecoversTheTreeIfTheHeadIsABoundary) {
  start_epoch();
  drop({1, 2, 3, 4});
  store::PermTable perms;
  store::TreeStats stats;
  const store::PermRef owner = perms.intern(std::vector<protocol::PermEntry>(1));
  store::Tree tree(stats, owner, owner, owner);
  std::vector<std::string> missing;
  ASSERT_TRUE(store::load_tree_from_history(repository, perms, tree, missing));
  EXPECT_EQ(tree.find("/old")->value(), "1");
  EXPECT_EQ(tree.find("/new")->value(), "2");
  EXPECT_THAT(vxs({"log"}), StartsWith("1 vxs: no matching changes; older history is missing"));
}

TEST_F(VxsExpiryTest, NamesAnUnsupportedGitFormat) {
  std::ofstream(repository + "/refs/heads/main") << std::string(64, 'a') << '\n';
  EXPECT_THAT(vxs({"log"}), AllOf(StartsWith("3 "), HasSubstr("--object-format=sha1")));
  std::filesystem::create_directory(repository + "/reftable");
  std::ofstream(repository + "/reftable/tables.list").flush();
  EXPECT_THAT(vxs({"log"}), AllOf(StartsWith("3 "), HasSubstr("--ref-format=files")));
}

}  // namespace
}  // namespace vxs::history_test
