// Checks how the changes of over-quota guests appear to a restarted writer, to readers, and when
// the tree is restored from the history.
#include <array>

#include "store/history/reader/blame.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/load_tree.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tests/integration/store/history/history_over_quota_fixture.hh"

namespace vxs::history_test {
namespace {

namespace reader = store::reader;

// A crash loses the pending aggregate, which exists only in memory, so its changes are recovered
// from the store's tree. Changes by other domains in the meantime keep their own commits.
TEST_F(HistoryOverQuotaTest, RecoversAggregateLostInCrash) {
  exhaust_quota();
  scenario.write("/local/domain/5/data/new", "by the guest", 5);
  scenario.remove("/local/domain/5/misc", 5);
  flush();
  reopen();  // Simulates kill -9.
  ASSERT_TRUE(writer->has_lost_aggregate());
  EXPECT_EQ(over_quota_domains(), std::vector<DomId>{5}) << "a restart must not reset the quota";
  scenario.write("/local/domain/5/data/new", "by dom0", 0);
  scenario.write("/tool/x", "1", 0);
  scenario.write("/local/domain/5/misc/child", "by dom0", 0);
  scenario.write("/local/domain/5/data/newer", "by the guest", 5);
  flush();
  EXPECT_EQ(lines(log("-3 --format=%s --author=dom0@")).size(), 3U);
  EXPECT_EQ(git_ok(repository, "cat-file blob main:local/domain/~0xx/5/data/new"), "by dom0\n");
  const auto result = writer->recover_aggregate(scenario.tree(), scenario.last_seq(), 0);
  ASSERT_TRUE(result) << result.error().message;
  EXPECT_FALSE(writer->has_lost_aggregate());
  publish();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()))
      << "values of nodes owned by dom0 must be restored";
  reopen();
  EXPECT_FALSE(writer->has_lost_aggregate());
  expect_valid_history();
}

TEST_F(HistoryOverQuotaTest, AggregateRecoveryKeepsStoredValues) {
  const auto guest_perms = scenario.perms({{5, protocol::Access::kNone, 0}});
  scenario.set_perms("/local/domain/5/data/old", guest_perms);
  exhaust_quota();
  scenario.write("/local/domain/5/data/new", "by the guest", 5);
  scenario.set_perms("/local/domain/5/data/new", guest_perms);
  scenario.write("/local/domain/5/data/new", "another", 5);
  flush();
  reopen();
  ASSERT_TRUE(writer->recover_aggregate(scenario.tree(), scenario.last_seq(), 0));
  publish();
  const std::string data = "cat-file blob main:local/domain/~0xx/5/data/";
  EXPECT_EQ(git_ok(repository, data + "old"), "old value\n");
  EXPECT_EQ(git_ok(repository, data + "new"), "<omitted>\n");
}

TEST_F(HistoryOverQuotaTest, OverQuotaStateSurvivesWriterRestartAndReboot) {
  const auto domain_discovered = [](DomId domid) {
    return store::DomainDiscovered{.domid = domid, .incarnation = 0, .handle = {1, 2, 3, 200}};
  };
  add_state_record(domain_discovered(5));
  exhaust_quota();
  flush_aggregate();
  reopen();
  add_state_record(store::DomainRemoved{.domid = 5});
  add_state_record(domain_discovered(6));
  scenario.write("/local/domain/6/name", "x", 6);
  flush();
  EXPECT_TRUE(is_over_quota(6));
}

TEST_F(HistoryOverQuotaTest, CleanShutdownLeavesNoPendingAggregate) {
  exhaust_quota();
  scenario.write("/local/domain/5/data/new", "by the guest", 5);
  flush_aggregate();
  reopen();
  EXPECT_FALSE(writer->has_lost_aggregate());
  scenario.write("/local/domain/5/data/new", "by dom0", 0);
  flush();
  EXPECT_EQ(subject(), "dom0: write /local/domain/5/data/new <omitted>→\"by dom0\"\n");
}

TEST_F(HistoryOverQuotaTest, ReadersFindChangesInAggregateCommit) {
  exhaust_quota();
  flush_aggregate();
  for (int i = 0; i < 100; ++i) {
    scenario.write("/local/domain/5/data/n" + std::to_string(100 + i), "v", 5);
  }
  const Seq last_listed = scenario.last_seq() - 50;
  scenario.write("/tool/x", "meanwhile");
  const Seq dom0_seq = scenario.last_seq();
  flush_aggregate();
  const auto opened = *open_with_index(repository);
  const auto head = *opened.main_head();
  const auto subjects_for = [&](const std::string& path) {
    std::vector<std::string> subjects;
    reader::LogFilter filter;
    filter.path = path;
    const auto result = reader::walk_log(opened, head, filter, [&](const auto& entry) {
      subjects.push_back(entry.subject);
      return true;
    });
    EXPECT_TRUE(result);
    return subjects;
  };
  const auto listed = subjects_for("/local/domain/5/data/n120");
  ASSERT_FALSE(listed.empty());
  EXPECT_TRUE(listed.back().starts_with("dom5: create data/n120 <omitted> 1 bytes"))
      << listed.back();
  const auto unlisted = subjects_for("/local/domain/5/data/n199");
  ASSERT_EQ(unlisted.size(), 1U);
  EXPECT_TRUE(unlisted.front().starts_with("dom5: … and ")) << unlisted.front();
  EXPECT_EQ(subjects_for("/tool/x").size(), 2U);

  EXPECT_EQ(*reader::find_seq(opened, last_listed), head);
  const auto dom0_commit = reader::find_seq(opened, dom0_seq);
  ASSERT_TRUE(dom0_commit);
  EXPECT_EQ(reader::read_commit(opened, *dom0_commit)->subject, "dom0: write /tool/x 0→meanwhile");
  const auto revision =
      reader::resolve_revision(opened, {reader::Revision::Kind::kSeq, dom0_seq, 0, 0, ""});
  ASSERT_TRUE(revision);
  EXPECT_EQ(*revision, head)
      << "the tree at this revision must include the guest's earlier changes";

  const auto blamed = reader::blame(opened, head, "/local/domain/5/data/n120");
  ASSERT_TRUE(blamed);
  ASSERT_EQ(blamed->size(), 1U);
  EXPECT_EQ(blamed->front().value, "<omitted>");
  EXPECT_EQ(reader::domain_of(blamed->front().value_change), DomId{5});
}

TEST_F(HistoryOverQuotaTest, LoadingTreeReportsOmittedValues) {
  exhaust_quota();
  scenario.write("/local/domain/5/data/empty", "", 5);
  flush_aggregate();
  store::PermTable perms;
  store::TreeStats stats;
  const auto owner = perms.intern(std::array{protocol::PermEntry{}});
  store::Tree loaded(stats, owner, owner, owner);
  std::vector<std::string> missing;
  ASSERT_TRUE(store::load_tree_from_history(repository, perms, loaded, missing));
  EXPECT_EQ(missing, std::vector<std::string>{"/local/domain/5/data/full"});
  EXPECT_EQ(loaded.find("/local/domain/5/data/full")->value(), "");
  EXPECT_EQ(loaded.find("/local/domain/5/data/old")->value(), "old value");
}

}  // namespace
}  // namespace vxs::history_test
