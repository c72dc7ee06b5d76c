// Tests UploadPlanner and JournalRestorer. However the journal directory changes, etcd must hold a
// valid journal after every transaction, and that journal must contain all records that the planner
// reports as replicated.
#include "replication/ha/journal/upload_planner.hh"

#include <gmock/gmock.h>

#include <optional>
#include <random>

#include "replication/ha/journal/journal_restorer.hh"
#include "tests/support/replication/fake_etcd.hh"
#include "tests/support/replication/journal_builder.hh"
#include "tests/support/store/fault_sweep.hh"

namespace vxs::test {
namespace {

using replication::Batch;
using replication::JournalRestorer;
using replication::UploadPlanner;

constexpr const char* kPrefix = "/j/";

class UploadPlannerTest : public testing::Test {
 protected:
  // Commits one batch. Returns false if there was nothing to upload.
  bool step() {
    const auto batch = planner_->next();
    EXPECT_TRUE(batch.has_value());
    last_ = *batch;
    if (batch->empty()) {
      planner_->confirm();
      return false;
    }
    std::size_t bytes = 0;
    for (const auto& put : batch->puts) {
      bytes += put.value.size();
      for (const auto& prefix : batch->deleted_prefixes) EXPECT_FALSE(put.key.starts_with(prefix));
    }
    EXPECT_LE(bytes, 5u * replication::kMaxChunkBytes);
    EXPECT_LE(batch->puts.size() + batch->deleted_prefixes.size(), 127u);
    EXPECT_EQ(
        etcd_.commit({.deleted_prefixes = batch->deleted_prefixes, .puts = batch->puts}).outcome,
        replication::CommitResult::Outcome::kCommitted);
    planner_->confirm();
    return true;
  }
  void upload_all() {
    while (step()) {
    }
    EXPECT_TRUE(last_.is_complete);
  }
  // Restores the journal into a separate directory, as a new leader would.
  replication::RestoreResult restore_journal() {
    JournalRestorer restorer(env_, "/r", kPrefix);
    for (;;) {
      const auto is_last = restorer.add_page(*etcd_.read(restorer.next()));
      EXPECT_TRUE(is_last.has_value()) << is_last.error().message;
      if (!is_last || *is_last) return restorer.result();
    }
  }
  std::string content(const std::string& path) { return env_.read_file(path).value_or("none"); }
  std::string restored_segment(std::uint64_t number) {
    return content("/r/" + store::segment_name(number));
  }

  store::test::FaultEnv env_;
  FakeEtcd etcd_;
  Batch last_;  // from the latest step()
  JournalBuilder journal_{env_, "/d"};
  std::optional<UploadPlanner> planner_{std::in_place, env_, "/d", kPrefix};
};

TEST_F(UploadPlannerTest, RestoredFilesMatchOriginals) {
  journal_.begin_segment(1, 11);
  for (Seq seq = 1; seq <= 100; ++seq) {
    journal_.append(seq, std::string(seq * 20, 'a'));
    if (seq % 7 == 0) step();
  }
  journal_.checkpoint(50, 5, std::string(200'000, 'c'));
  upload_all();
  EXPECT_EQ(last_.seq, 100u);
  const auto restored = restore_journal();
  EXPECT_EQ(restored.seq, 100u);
  EXPECT_EQ(restored.files, 2u);
  EXPECT_EQ(restored_segment(1), content("/d/" + store::segment_name(1)));
  EXPECT_EQ(content("/r/" + store::checkpoint_name(50)),
            content("/d/" + store::checkpoint_name(50)));
}

TEST_F(UploadPlannerTest, InterruptedRestoreFailsAndCanBeRepeated) {
  journal_.begin_segment(1, 11);
  journal_.append(1, "x");
  journal_.checkpoint(1, 5, std::string(200'000, 'c'));
  upload_all();
  store::test::for_each_fault([this](const store::test::FaultPoint& fault) {
    if (fault.is_power_cut()) return false;  // The journal is on a tmpfs.
    env_.put_file("/r/" + store::segment_name(2), "from an earlier restore");
    Result<bool> result = false;
    const bool was_triggered = fault.interrupt(env_, [&] {
      JournalRestorer restorer(env_, "/r", kPrefix);
      while (result && !*result) result = restorer.add_page(*etcd_.read(restorer.next()));
    });
    EXPECT_NE(result.has_value(), was_triggered);
    EXPECT_EQ(restore_journal().seq, 1U);
    EXPECT_EQ(restored_segment(2), "none");
    for (const std::string& name : {store::segment_name(1), store::checkpoint_name(1)})
      EXPECT_EQ(content("/r/" + name), content("/d/" + name));
    return was_triggered;
  });
}

TEST_F(UploadPlannerTest, SkipsPreallocatedSegment) {
  journal_.begin_segment(1, 11);
  upload_all();
  EXPECT_TRUE(etcd_.keys().empty());
}

TEST_F(UploadPlannerTest, UploadsRecordsAheadOfIncompleteCheckpoint) {
  journal_.begin_segment(1, 11);
  journal_.append(1, "x");
  journal_.checkpoint(1, 5, std::string(1'000'000, 'c'));
  ASSERT_TRUE(step());
  EXPECT_EQ(last_.seq, 1u);
  EXPECT_FALSE(last_.is_complete);
  journal_.append(2, "y");
  ASSERT_TRUE(step());
  EXPECT_EQ(last_.seq, 2u);
  // The partially uploaded checkpoint must not be restored.
  EXPECT_EQ(restore_journal().files, 1u);
  upload_all();
  EXPECT_EQ(restore_journal().files, 2u);
}

TEST_F(UploadPlannerTest, LargeRecordCountsOnlyWhenFullyUploaded) {
  journal_.begin_segment(1, 11);
  journal_.append(1, "x");
  journal_.append(2, std::string(1'000'000, 'y'));
  ASSERT_TRUE(step());
  EXPECT_EQ(last_.seq, 1u);
  const auto restored = restore_journal();
  EXPECT_EQ(restored.seq, 1u);
  // The published length ends at the last complete record.
  EXPECT_EQ(store::decode_published_length(restored_segment(1)),
            store::kSegmentHeaderBytes + store::frame_bytes(1));
  upload_all();
  EXPECT_EQ(last_.seq, 2u);
  EXPECT_EQ(restore_journal().seq, 2u);
}

TEST_F(UploadPlannerTest, DeletesSegmentOnlyAfterCheckpointIsUploaded) {
  journal_.begin_segment(1, 11);
  journal_.append(1, std::string(100'000, 'x'));
  upload_all();
  journal_.begin_segment(2, 12, 2);
  journal_.append(2, "y");
  journal_.checkpoint(2, 5, std::string(300'000, 'c'));
  journal_.remove(store::segment_name(1));
  do {
    EXPECT_GE(restore_journal().seq, last_.seq);
    EXPECT_TRUE(etcd_.keys().contains("/j/segment-0000000001/0000000000"));
    ASSERT_TRUE(step());
  } while (!last_.is_complete);
  EXPECT_FALSE(etcd_.keys().contains("/j/segment-0000000001/0000000000"));
  EXPECT_EQ(restore_journal().files, 2u);
}

TEST_F(UploadPlannerTest, RewrittenCheckpointDoesNotReplaceCompleteUpload) {
  journal_.checkpoint(7, 5, std::string(100'000, 'c'));
  upload_all();
  EXPECT_EQ(last_.seq, 7u);
  journal_.checkpoint(7, 6, std::string(120'000, 'd'));
  EXPECT_FALSE(step());
  EXPECT_EQ(restore_journal().seq, 7u);
  // A partially uploaded checkpoint is not usable yet, so its upload restarts if it is rewritten.
  journal_.checkpoint(9, 1, std::string(200'000, 'e'));
  ASSERT_TRUE(step());
  journal_.checkpoint(9, 2, std::string(300'000, 'f'));
  upload_all();
  EXPECT_EQ(restore_journal().seq, 9u);
  EXPECT_EQ(content("/r/" + store::checkpoint_name(9)), content("/d/" + store::checkpoint_name(9)));
}

TEST_F(UploadPlannerTest, NewPlannerResumesFromUploadedChunks) {
  journal_.begin_segment(1, 11);
  for (Seq seq = 1; seq <= 50; ++seq) {
    journal_.append(seq, std::string(5'000, 'a'));
    step();
  }
  journal_.checkpoint(50, 5, std::string(500'000, 'c'));
  step();
  journal_.append(51, "b");
  planner_.emplace(env_, "/d", kPrefix);
  const auto keys =
      etcd_.read({.from = kPrefix, .to = "/j0", .limit = 0, .revision = 0, .keys_only = true});
  ASSERT_TRUE(planner_->resume_from(keys->keys).has_value());
  ASSERT_TRUE(step());
  // All earlier records were already in etcd, so only the last chunk is resent.
  EXPECT_EQ(last_.seq, 51u);
  EXPECT_EQ(restore_journal().seq, 51u);
  upload_all();
  EXPECT_EQ(restored_segment(1), content("/d/" + store::segment_name(1)));
  EXPECT_EQ(restore_journal().files, 2u);
}

TEST_F(UploadPlannerTest, RestoreRejectsUnknownKeysAndMissingChunks) {
  etcd_.keys()["/j/segment-0000000001/x"] = {"/j/segment-0000000001/x", "v", 1};
  JournalRestorer restorer(env_, "/r", kPrefix);
  EXPECT_FALSE(restorer.add_page(*etcd_.read(restorer.next())).has_value());
  etcd_.keys().clear();
  const std::string misplaced_key = "/j/segment-0000000001/0000001000";
  etcd_.keys()[misplaced_key] = {misplaced_key, "v", 1};
  JournalRestorer second_restorer(env_, "/r", kPrefix);
  const auto result = second_restorer.add_page(*etcd_.read(second_restorer.next()));
  ASSERT_FALSE(result.has_value());
  EXPECT_EQ(result.error().message,
            "cannot restore segment-0000000001 from etcd: data is missing at offset 0");
}

// Applies all of the daemon's journal operations in random order and restarts the planner at random
// points. After every transaction, a restore must yield the records that the planner reports as
// replicated.
TEST_F(UploadPlannerTest, RestoreFindsReplicatedRecordsAfterRandomOperations) {
  for (std::uint32_t seed = 0; seed < 30; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    env_ = {};
    etcd_.keys().clear();
    planner_.emplace(env_, "/d", kPrefix);
    std::uint64_t segment = 1;
    last_ = {};
    Seq seq = 0, checkpoint_seq = 0;
    std::vector<std::pair<std::uint64_t, Seq>> segments{{1, 0}};
    journal_.begin_segment(1, 100);
    for (int i = 0; i < 150; ++i) {
      const auto roll = random() % 20;
      if (roll < 12) journal_.append(++seq, std::string(random() % 30'000, 'r'));
      if (roll == 12) {
        segments.back().second = seq;
        ++segment;
        journal_.begin_segment(segment, 100 + segment, seq + 1);
        segments.emplace_back(segment, 0);
      }
      if (roll == 13 && seq > checkpoint_seq) {
        // Delete the segments that the previous checkpoint covers.
        while (segments.size() > 1 && segments.front().second <= checkpoint_seq) {
          journal_.remove(store::segment_name(segments.front().first));
          segments.erase(segments.begin());
        }
        journal_.checkpoint(seq, static_cast<std::uint32_t>(random()),
                            std::string(1'000 + random() % 300'000, 'c'));
        checkpoint_seq = seq;
      }
      if (roll == 14) {
        planner_.emplace(env_, "/d", kPrefix);
        ASSERT_TRUE(
            planner_->resume_from(etcd_.read({.from = kPrefix, .to = "/j0"})->keys).has_value());
      }
      if (roll > 14) step();
      if (roll > 17) {
        ASSERT_GE(restore_journal().seq, last_.seq);
      }
    }
    upload_all();
    EXPECT_EQ(last_.seq, seq);
    EXPECT_EQ(restore_journal().seq, seq);
  }
}

}  // namespace
}  // namespace vxs::test
