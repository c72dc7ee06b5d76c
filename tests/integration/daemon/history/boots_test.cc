// Tests how the history process processes a journal that spans several host boots, each of which
// started with an empty tree.
#include <chrono>
#include <fstream>
#include <thread>

#include "store/journal/writer/open_journal.hh"
#include "tests/integration/daemon/history/history_driver.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

class BootsTest : public ::testing::Test {
 protected:
  BootsTest() {
    options_.directory = dir_.path() + "/journal";
    options_.restore_on_reboot = false;
  }

  // Simulates a boot in which the daemon starts with an empty tree and creates `node`. With
  // `crash_immediately`, the daemon crashes before it writes any record.
  void boot(const std::string& id, const std::string& node, bool crash_immediately = false) {
    options_.boot_id = id;
    journal_.reset();
    tree_.emplace(stats_, default_perms_, default_perms_, default_perms_);
    store::RecoveryReport report;
    journal_ = store::open_journal(*env_, options_, perms_, *tree_, report).value();
    if (crash_immediately) return;
    EXPECT_EQ(tree_->node_count(), 1U);
    append(store::StartRecord{.seq = next_seq(), .boot_id = id, .version = "0"});
    const std::vector<store::Change> changes = {{.kind = store::ChangeKind::kCreate,
                                                 .implicit = false,
                                                 .path = node,
                                                 .value = "v",
                                                 .perms = default_perms_}};
    append(store::CommitRecord{.seq = next_seq(), .changes = changes});
  }
  [[nodiscard]] Seq next_seq() const { return journal_->last_seq() + 1; }
  void append(const store::Record& record) { ASSERT_TRUE(journal_->append(record)); }

  // Leaves the marker of a history writer that was killed with an aggregate commit still pending.
  void lose_aggregate() {
    std::ofstream(repository_ + "/vxenstored/over-quota") << "aggregate-pending\n";
    lost_aggregate_ = true;
  }
  [[nodiscard]] bool aggregate_pending() const {
    const std::string text = support::contents(repository_ + "/vxenstored/over-quota");
    return text.find("aggregate-pending") != std::string::npos;
  }

  // Runs a history process until it has caught up. With `stop_immediately`, a clean shutdown is
  // requested right after the process starts.
  void run_history(bool stop_immediately = false) {
    config::Config config;
    config.state_dir = dir_.path();
    config.journal_dir = options_.directory;
    config.journal_max_bytes = 0;
    daemon::history::HistoryDriver history(config, *journal_, *tree_);
    if (stop_immediately) {
      history.stop();
    } else {
      EXPECT_TRUE(history.run_until(
          [&] { return history->durable_seq() == journal_->last_seq() && !aggregate_pending(); }));
    }
    EXPECT_TRUE(lost_aggregate_ || history.snapshot_count() == 0)
        << "the journal is complete, so no snapshot is needed";
    for (const std::string& line : history.log()) EXPECT_TRUE(line.starts_with("info")) << line;
  }

  support::TempDir dir_{"/dev/shm"};
  std::string repository_ = dir_.path() + "/history.git";
  std::unique_ptr<Env> env_ = make_posix_env();
  store::PermTable perms_;
  store::PermRef default_perms_ = perms_.intern(std::vector<protocol::PermEntry>{{}});
  store::TreeStats stats_;
  std::optional<store::Tree> tree_;
  store::JournalOptions options_;
  std::unique_ptr<store::Journal> journal_;
  bool lost_aggregate_ = false;
};

// Regression test: only the first daemon after a reboot knew where the previous boot's state ended.
// If it crashed before the history reached that point, the following records could never be applied
// to the history's tree.
TEST_F(BootsTest, Bug_RecordsEveryRebootEvenIfItsDaemonCrashed) {
  boot("one", "/a");
  run_history();
  boot("two", "/a");
  boot("three", "/lost", true);
  boot("three", "/b");
  boot("four", "/a");
  run_history();
  EXPECT_EQ(git_ok(repository_, "log --reverse --format='%s|%(trailers:key=Boot,valueonly)' main"),
            "dom0: create /a v|one\n\n"
            "reset: empty tree at #3: host rebooted|two\n\n"
            "dom0: create /a v|two\n\n"
            "reset: empty tree at #5: host rebooted|three\n\n"
            "dom0: create /b v|three\n\n"
            "reset: empty tree at #7: host rebooted|four\n\n"
            "dom0: create /a v|four\n\n");
  EXPECT_EQ(git_ok(repository_, "ls-tree --name-only main~2"), ".meta\n.special\nb\n");
  EXPECT_EQ(repository_errors(repository_), "");
}

// After a reset, sequence numbers continue above the last one in the history. Only the first
// journal segment records this starting point, so it must not be deleted early.
TEST_F(BootsTest, KeepsEmptyFirstSegmentUntilHistoryHasRecordedReset) {
  options_.reset_above = 1000;
  boot("one", "", true);
  options_.reset_above = 0;
  boot("one", "", true);
  journal_->history_done(10);
  boot("one", "/a");
  EXPECT_EQ(journal_->last_seq(), 1002U);
  run_history();
  EXPECT_EQ(git_ok(repository_, "log --reverse --format=%s main"),
            "reset: empty tree at #1001 (earlier changes may be missing): earlier history is "
            "unavailable; records are no longer in the journal\ndom0: create /a v\n");
}

// The recovery commit must be published even though no further record arrives.
TEST_F(BootsTest, RecoversLostAggregateWithoutNewRecord) {
  boot("one", "/a");
  run_history();
  for (const bool stop_immediately : {false, true}) {
    const std::string path = stop_immediately ? "/c" : "/b";
    ASSERT_TRUE(tree_->apply({.kind = store::ChangeKind::kCreate,
                              .implicit = false,
                              .path = path,
                              .value = "aggregated",
                              .perms = default_perms_},
                             journal_->last_seq()));
    lose_aggregate();
    run_history(stop_immediately);
    EXPECT_FALSE(aggregate_pending());
    EXPECT_EQ(git_ok(repository_, "cat-file blob main:" + path.substr(1)), "aggregated\n");
  }
}

// A snapshot that was pinned to recover the aggregate commit is obsolete after the reboot.
TEST_F(BootsTest, RebootWithLostAggregateLeavesNoTreePinned) {
  boot("one", "/a");
  run_history();
  lose_aggregate();
  boot("two", "/b");
  run_history();
  EXPECT_EQ(git_ok(repository_, "ls-tree --name-only main"), ".meta\n.special\nb\n");
}

}  // namespace
}  // namespace vxs::history_test
