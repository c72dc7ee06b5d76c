// Tests appending, the size limit and the removal of segments, with and without a quorum.
#include "store/journal/journal.hh"

#include <gtest/gtest.h>

#include <cerrno>
#include <thread>

#include "store/journal/format/segment_format.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

class JournalTest : public ::testing::TestWithParam<bool> {
 protected:
  [[nodiscard]] JournalOptions options() const { return small_options(GetParam()); }
  void kill(Workload& w) {
    env.freeze();
    w.close_journal();
    env.thaw();
  }
  [[nodiscard]] std::size_t segments() const {
    std::size_t count = 0;
    for (const auto& name : env.names()) count += name.find("segment-") != std::string::npos;
    return count;
  }
  static std::string file(const std::string& name) { return kDirectory + ("/" + name); }

  FaultEnv env{1};
};

// The parameter is JournalOptions::needs_quorum.
INSTANTIATE_TEST_SUITE_P(Quorum, JournalTest, ::testing::Bool());

TEST_P(JournalTest, NewDirectoryStartsEmpty) {
  Workload w(env, options(), 1);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_TRUE(w.report.is_fresh);
  EXPECT_FALSE(w.report.from_other_boot);
  EXPECT_EQ(w.report.start_count, 0U);
  EXPECT_EQ(w.journal->last_seq(), 0U);
  EXPECT_FALSE(w.journal->failing());
  EXPECT_EQ(w.journal->append_is_durable(), !GetParam());
}

TEST_P(JournalTest, DurableRecordsSurviveKillAcrossManySegments) {
  Workload w(env, options(), 2);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 1500; ++i) {
    ASSERT_TRUE(w.commit());
    if (i % 7 == 0) {
      ASSERT_TRUE(w.make_durable());
    }
  }
  ASSERT_TRUE(w.make_durable());
  const Seq durable = w.acknowledged;
  EXPECT_EQ(durable, 1500U);
  EXPECT_GT(w.journal->bytes(), 5 * w.options.segment_bytes);
  kill(w);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_EQ(w.journal->last_seq(), durable);
  EXPECT_EQ(w.report.records_replayed, durable);
  EXPECT_EQ(w.report.last_seq, durable);
  EXPECT_EQ(w.report.start_count, 1U);
  EXPECT_GT(w.report.last_connection, 0U);
  EXPECT_EQ(w.report.bytes_truncated, 0U);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(durable));
}

TEST_P(JournalTest, RecordIsDurableOnAppendOrAfterReplication) {
  Workload w(env, options(), 3);
  ASSERT_TRUE(w.open());
  ASSERT_TRUE(w.commit());
  if (w.journal->append_is_durable()) {
    EXPECT_EQ(w.journal->durable_seq(), 1U);
  } else {
    EXPECT_EQ(w.journal->durable_seq(), 0U);
    EXPECT_EQ(w.journal->last_seq(), 1U);
    ASSERT_TRUE(w.make_durable());
    EXPECT_EQ(w.journal->durable_seq(), 1U);
  }
}

TEST_P(JournalTest, RejectsOutOfOrderOrInvalidRecordWithoutFailing) {
  Workload w(env, options(), 4);
  ASSERT_TRUE(w.open());
  const auto out_of_order = w.journal->append(CommitRecord{.seq = 2});
  ASSERT_FALSE(out_of_order);
  EXPECT_EQ(out_of_order.error().code, EINVAL);
  Change change;
  change.kind = ChangeKind::kCreate;
  change.path = "/x";  // invalid: a new node needs permissions
  EXPECT_EQ(w.journal->append(CommitRecord{.seq = 1, .changes = {&change, 1}}).error().code,
            EINVAL);
  EXPECT_FALSE(w.journal->failing());
  EXPECT_TRUE(w.commit());
}

TEST_P(JournalTest, FullBudgetReturnsEnospcUntilSegmentsAreFreed) {
  Workload w(env, options(), 5);
  w.options.budget_bytes = 4 * w.options.segment_bytes;
  ASSERT_TRUE(w.open());
  while (w.commit(3, 200)) ASSERT_TRUE(w.make_durable());
  EXPECT_TRUE(w.journal->failing());
  EXPECT_FALSE(w.journal->probe());
  const Seq full = w.journal->last_seq();
  EXPECT_EQ(w.journal->append(CommitRecord{.seq = full + 1}).error().code, ENOSPC);
  EXPECT_LE(w.journal->bytes(), w.options.budget_bytes);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(full));

  ASSERT_TRUE(w.checkpoint());
  EXPECT_FALSE(w.journal->probe()) << "history still needs the segments";
  w.journal->history_done(full);
  EXPECT_TRUE(w.journal->probe());
  EXPECT_LT(w.journal->bytes(), w.options.budget_bytes);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.make_durable());
  const Seq last = w.journal->last_seq();
  kill(w);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_EQ(w.journal->last_seq(), last);
  EXPECT_EQ(w.report.checkpoint_seq, full);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(last));
}

TEST_P(JournalTest, RaisingFullBudgetResumesAppends) {
  Workload w(env, options(), 5);
  w.options.budget_bytes = 4 * w.options.segment_bytes;
  ASSERT_TRUE(w.open());
  while (w.commit(3, 200)) ASSERT_TRUE(w.make_durable());
  w.journal->raise_budget(w.options.segment_bytes);
  EXPECT_FALSE(w.journal->probe()) << "a smaller budget should be ignored";
  w.journal->raise_budget(8 * w.options.segment_bytes);
  EXPECT_TRUE(w.journal->probe());
  EXPECT_TRUE(w.commit(3, 200));
  EXPECT_TRUE(w.make_durable());
  EXPECT_GT(w.journal->bytes(), w.options.budget_bytes);
}

TEST_P(JournalTest, OversizedRecordGetsLargerSegment) {
  Workload w(env, options(), 6);
  ASSERT_TRUE(w.open());
  ASSERT_TRUE(w.commit());
  const std::string value(3 * w.options.segment_bytes, 'v');
  Change change;
  change.path = "/";
  change.value = value;
  const CommitRecord commit{.seq = 2, .kind = CommitKind::kSingle, .changes = {&change, 1}};
  // The tree has a separate limit on value size. This test only checks the journal.
  ASSERT_TRUE(w.journal->append(commit).has_value());
  ASSERT_TRUE(w.make_durable());
  EXPECT_GE(w.journal->bytes(), 3 * w.options.segment_bytes);
  ASSERT_TRUE(w.commit());
}

TEST_P(JournalTest, RejectsRecordLargerThanBudgetWithoutFailing) {
  Workload w(env, options(), 7);
  ASSERT_TRUE(w.open());
  const std::string value(w.options.budget_bytes, 'v');
  Change change;
  change.path = "/";
  change.value = value;
  const auto rejected = w.journal->append(
      CommitRecord{.seq = 1, .kind = CommitKind::kSingle, .changes = {&change, 1}});
  ASSERT_FALSE(rejected);
  EXPECT_EQ(rejected.error().code, ENOSPC);
  EXPECT_FALSE(w.journal->failing());
  EXPECT_TRUE(w.commit());
}

TEST_P(JournalTest, RestartsAreCountedAndDoNotConsumeBudget) {
  Workload w(env, options(), 8);
  w.options.budget_bytes = 16 * w.options.segment_bytes;
  for (std::uint64_t start = 0; start < 40; ++start) {
    ASSERT_TRUE(w.open()) << w.error.message;
    ASSERT_FALSE(w.journal->failing()) << start;
    EXPECT_EQ(w.report.start_count, start);
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.make_durable());
    kill(w);
  }
  ASSERT_TRUE(w.open());
  EXPECT_EQ(w.journal->last_seq(), 40U);
}

TEST_P(JournalTest, StateFromAnotherBootIsRestoredOrReset) {
  Workload w(env, options(), 9);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.checkpoint());
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.make_durable());
  kill(w);

  w.options.boot_id = kOtherBoot;
  ASSERT_TRUE(w.open());
  EXPECT_TRUE(w.report.from_other_boot);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(60));
  kill(w);

  // The newest segment now belongs to kOtherBoot, so switching back counts as another reboot.
  // Without restore_on_reboot, the old records are only of use to the history.
  w.options.boot_id = kBoot;
  w.options.restore_on_reboot = false;
  ASSERT_TRUE(w.open());
  EXPECT_TRUE(w.report.from_other_boot);
  EXPECT_FALSE(w.report.is_fresh);
  EXPECT_EQ(w.report.records_replayed, 0U);
  EXPECT_EQ(w.journal->last_seq(), 60U) << "sequence numbers must never be reused";
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(0));
  EXPECT_EQ(w.report.start_count, 2U);
  EXPECT_GT(w.report.last_connection, 0U);
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.make_durable());
  kill(w);

  // A restart in the same boot recovers only the records appended since the reset.
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_FALSE(w.report.from_other_boot);
  EXPECT_EQ(w.report.records_replayed, 10U);
  EXPECT_EQ(w.journal->last_seq(), 70U);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(70));
}

TEST_P(JournalTest, StartsFromExternallyWrittenCheckpoint) {
  const TestStore store;
  const CheckpointMeta meta{.seq = Seq{1} << 32,
                            .time_us = 1,
                            .boot_id = kBoot,
                            .start_count = 4,
                            .last_connection = 9,
                            .clean_shutdown = true};
  ASSERT_TRUE(write_checkpoint(env, kDirectory, meta, store.tree).has_value());
  Workload w(env, options(), 10);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_FALSE(w.report.is_fresh);
  EXPECT_EQ(w.journal->last_seq(), Seq{1} << 32);
  EXPECT_EQ(w.report.start_count, 4U);
  EXPECT_EQ(w.report.last_connection, 9U);
  ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.make_durable());
  EXPECT_EQ(w.journal->durable_seq(), (Seq{1} << 32) + 1);
}

TEST_P(JournalTest, PreparedSegmentAvoidsFileCreationInAppend) {
  Workload w(env, options(), 11);
  ASSERT_TRUE(w.open());
  while (!w.journal->wants_preparation()) {
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.make_durable());
  }
  const std::uint64_t before = w.journal->bytes();
  w.journal->prepare();
  // A background thread creates the segment, and the next prepare() call picks it up.
  while (!w.journal->wants_preparation()) std::this_thread::yield();
  w.journal->prepare();
  EXPECT_FALSE(w.journal->wants_preparation());
  EXPECT_EQ(w.journal->bytes(), before + w.options.segment_bytes);
  env.fail(kCreate | kMap | kPreallocate, 1, EIO, true);
  while (!w.journal->wants_preparation()) {  // true again once the prepared segment is in use
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.make_durable());
  }
  EXPECT_FALSE(env.fault_triggered());
}

TEST_P(JournalTest, CheckpointResetsBytesSinceCheckpoint) {
  Workload w(env, options(), 12);
  ASSERT_TRUE(w.open());
  EXPECT_EQ(w.journal->bytes_since_checkpoint(), 0U);
  for (int i = 0; i < 50; ++i) ASSERT_TRUE(w.commit());
  EXPECT_GT(w.journal->bytes_since_checkpoint(), 1000U);
  ASSERT_TRUE(w.checkpoint());
  EXPECT_EQ(w.journal->bytes_since_checkpoint(), 0U);
}

TEST_P(JournalTest, DeletesSegmentsOnlyWhenCoveredByCheckpointAndHistory) {
  Workload w(env, options(), 13);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 600; ++i) {
    ASSERT_TRUE(w.commit());
    if (i % 10 == 0) {
      ASSERT_TRUE(w.make_durable());
    }
  }
  ASSERT_TRUE(w.make_durable());  // the last records may need another segment
  const std::size_t before = segments();
  ASSERT_GT(before, 3U);
  w.journal->history_done(600);
  EXPECT_EQ(segments(), before);
  ASSERT_TRUE(w.checkpoint());
  EXPECT_EQ(segments(), before) << "the segments are needed if the checkpoint is damaged";
  ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.checkpoint());
  EXPECT_LE(segments(), 2U) << "expected the open segment and at most one prepared segment";
  w.journal->checkpoint_done(1);  // a stale notification has no effect
  EXPECT_LE(segments(), 2U);
}

TEST_P(JournalTest, DamagedNewestCheckpointLosesNoRecords) {
  Workload w(env, options(), 14);
  ASSERT_TRUE(w.open());
  const auto commit = [&w](int count) {
    for (int i = 0; i < count; ++i) {
      ASSERT_TRUE(w.commit());
      if (i % 10 == 9) {
        ASSERT_TRUE(w.make_durable());
      }
    }
  };
  const auto damage_and_reopen = [&](Seq newest, Seq before, Seq last) {
    kill(w);
    env.damage(file(checkpoint_name(newest)), 300);
    ASSERT_TRUE(w.open()) << w.error.message;
    EXPECT_EQ(w.report.checkpoint_seq, before);
    EXPECT_EQ(w.journal->last_seq(), last);
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(last));
    EXPECT_FALSE(env.exists(file(checkpoint_name(newest))))
        << "the damaged checkpoint could be mistaken for a valid one";
  };
  commit(400);
  ASSERT_TRUE(w.checkpoint());
  w.journal->history_done(400);
  ASSERT_NO_FATAL_FAILURE(damage_and_reopen(400, 0, 400));  // replays the whole journal

  for (const Seq seq : {800U, 1200U, 1600U}) {
    commit(400);
    ASSERT_TRUE(w.checkpoint());
    w.journal->history_done(seq);
  }
  EXPECT_FALSE(env.exists(file(segment_name(1)))) << "old segments should eventually be deleted";
  commit(50);
  ASSERT_NO_FATAL_FAILURE(damage_and_reopen(1600, 1200, 1650));

  // Later checkpoints must fall back on the checkpoint that recovery loaded.
  ASSERT_TRUE(w.checkpoint());
  w.journal->history_done(1650);
  commit(50);
  ASSERT_NO_FATAL_FAILURE(damage_and_reopen(1650, 1200, 1700));
}

TEST_P(JournalTest, HalfFullBudgetDeletesFallbackSegments) {
  Workload w(env, options(), 15);
  w.options.budget_bytes = 8 * w.options.segment_bytes;
  ASSERT_TRUE(w.open());
  const auto fill_to = [&w](std::uint64_t count) {
    while (w.journal->bytes() < count * w.options.segment_bytes) {
      ASSERT_TRUE(w.commit());
      ASSERT_TRUE(w.make_durable());
    }
  };
  fill_to(3);
  ASSERT_TRUE(w.checkpoint());
  const Seq covered = w.journal->last_seq();
  w.journal->history_done(covered);
  EXPECT_TRUE(env.exists(file(segment_name(1))));
  fill_to(4);
  ASSERT_TRUE(w.commit());
  EXPECT_FALSE(env.exists(file(segment_name(1))));
  // The whole budget is available for records that no checkpoint covers.
  while (w.commit(3, 200)) ASSERT_TRUE(w.make_durable());
  EXPECT_GT(w.journal->bytes(), 7 * w.options.segment_bytes);
  const Seq last = w.journal->last_seq();
  EXPECT_GT(last, covered);
  kill(w);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_EQ(w.journal->last_seq(), last);
}

}  // namespace
}  // namespace vxs::store::test
