// Tests JournalMirror and JournalRestorer. However the journal directory changes, etcd must hold a
// valid journal after every transaction, and that journal must contain all records that the mirror
// reports as replicated.
#include "replication/copy/copier.hh"

#include <gmock/gmock.h>

#include <optional>
#include <random>

#include "replication/copy/restore.hh"
#include "tests/fuzz/memory_env.hh"
#include "tests/replication/fake_etcd.hh"
#include "tests/replication/journal_maker.hh"

namespace vxs::test {
namespace {

using replication::Batch;
using replication::Copier;
using replication::Restore;

constexpr const char* kPrefix = "/j/";

class CopierTest : public testing::Test {
 protected:
  // Commits one batch. Returns false if there was nothing to upload.
  bool step() {
    const auto batch = copier_->next();
    EXPECT_TRUE(batch.has_value());
    if (batch->empty()) {
      copier_->confirm();
      return false;
    }
    std::size_t bytes = 0;
    for (const auto& put : batch->puts) {
      bytes += put.value.size();
      for (const auto& removed : batch->removed) EXPECT_FALSE(put.key.starts_with(removed));
    }
    EXPECT_LE(bytes, 5u * replication::kPieceBytes);
    EXPECT_LE(batch->puts.size() + batch->removed.size(), 127u);
    EXPECT_EQ(
        etcd_
            .commit(
                {.guard = "g", .guard_revision = 0, .removed = batch->removed, .puts = batch->puts})
            .outcome,
        replication::Committed::Outcome::kDone);
    copier_->confirm();
    return true;
  }
  void copy_all() {
    while (step()) {
    }
    EXPECT_TRUE(copier_->is_complete());
  }
  // Restores the journal into a separate directory, as a new leader would.
  replication::Restored restore() {
    Restore restore(env_, "/r", kPrefix);
    for (;;) {
      const auto is_last = restore.take(*etcd_.read(restore.next()));
      EXPECT_TRUE(is_last.has_value()) << is_last.error();
      if (!is_last || *is_last) return restore.result();
    }
  }
  std::string content(const std::string& path) { return env_.read_file(path).value_or("none"); }
  std::string restored_segment(std::uint64_t number) {
    return content("/r/" + store::segment_name(number));
  }

  fuzz::MemoryEnv env_;
  FakeEtcd etcd_;
  JournalMaker journal_{env_, "/d"};
  std::optional<Copier> copier_{std::in_place, env_, "/d", kPrefix};
};

TEST_F(CopierTest, RestoredFilesMatchOriginals) {
  journal_.begin_segment(1, 11);
  for (Seq seq = 1; seq <= 100; ++seq) {
    journal_.append(seq, std::string(seq * 20, 'a'));
    if (seq % 7 == 0) step();
  }
  journal_.checkpoint(50, 5, std::string(200'000, 'c'));
  copy_all();
  EXPECT_EQ(copier_->seq(), 100u);
  const auto restored = restore();
  EXPECT_EQ(restored.seq, 100u);
  EXPECT_EQ(restored.files, 2u);
  EXPECT_EQ(restored_segment(1), content("/d/" + store::segment_name(1)));
  EXPECT_EQ(content("/r/" + store::checkpoint_name(50)),
            content("/d/" + store::checkpoint_name(50)));
}

TEST_F(CopierTest, SkipsPreallocatedSegment) {
  journal_.begin_segment(1, 11);
  copy_all();
  EXPECT_TRUE(etcd_.keys().empty());
}

TEST_F(CopierTest, UploadsRecordsAheadOfIncompleteCheckpoint) {
  journal_.begin_segment(1, 11);
  journal_.append(1, "x");
  journal_.checkpoint(1, 5, std::string(1'000'000, 'c'));
  ASSERT_TRUE(step());
  EXPECT_EQ(copier_->seq(), 1u);
  EXPECT_FALSE(copier_->is_complete());
  journal_.append(2, "y");
  ASSERT_TRUE(step());
  EXPECT_EQ(copier_->seq(), 2u);
  // The partially uploaded checkpoint must not be restored.
  EXPECT_EQ(restore().files, 1u);
  copy_all();
  EXPECT_EQ(restore().files, 2u);
}

TEST_F(CopierTest, LargeRecordCountsOnlyWhenFullyUploaded) {
  journal_.begin_segment(1, 11);
  journal_.append(1, "x");
  journal_.append(2, std::string(1'000'000, 'y'));
  ASSERT_TRUE(step());
  EXPECT_EQ(copier_->seq(), 1u);
  const auto restored = restore();
  EXPECT_EQ(restored.seq, 1u);
  // The published length ends at the last complete record.
  EXPECT_EQ(store::decode_published(restored_segment(1)),
            store::kSegmentHeaderBytes + store::frame_bytes(1));
  copy_all();
  EXPECT_EQ(copier_->seq(), 2u);
  EXPECT_EQ(restore().seq, 2u);
}

TEST_F(CopierTest, DeletesSegmentOnlyAfterCheckpointIsUploaded) {
  journal_.begin_segment(1, 11);
  journal_.append(1, std::string(100'000, 'x'));
  copy_all();
  journal_.begin_segment(2, 12, 2);
  journal_.append(2, "y");
  journal_.checkpoint(2, 5, std::string(300'000, 'c'));
  journal_.remove(store::segment_name(1));
  do {
    EXPECT_GE(restore().seq, copier_->seq());
    EXPECT_TRUE(etcd_.keys().contains("/j/segment-0000000001/0000000000"));
    ASSERT_TRUE(step());
  } while (!copier_->is_complete());
  EXPECT_FALSE(etcd_.keys().contains("/j/segment-0000000001/0000000000"));
  EXPECT_EQ(restore().files, 2u);
}

TEST_F(CopierTest, RewrittenCheckpointDoesNotReplaceCompleteUpload) {
  journal_.checkpoint(7, 5, std::string(100'000, 'c'));
  copy_all();
  EXPECT_EQ(copier_->seq(), 7u);
  journal_.checkpoint(7, 6, std::string(120'000, 'd'));
  EXPECT_FALSE(step());
  EXPECT_EQ(restore().seq, 7u);
  // A partially uploaded checkpoint is not usable yet, so its upload restarts if it is rewritten.
  journal_.checkpoint(9, 1, std::string(200'000, 'e'));
  ASSERT_TRUE(step());
  journal_.checkpoint(9, 2, std::string(300'000, 'f'));
  copy_all();
  EXPECT_EQ(restore().seq, 9u);
  EXPECT_EQ(content("/r/" + store::checkpoint_name(9)), content("/d/" + store::checkpoint_name(9)));
}

TEST_F(CopierTest, NewMirrorResumesFromUploadedChunks) {
  journal_.begin_segment(1, 11);
  for (Seq seq = 1; seq <= 50; ++seq) {
    journal_.append(seq, std::string(5'000, 'a'));
    step();
  }
  journal_.checkpoint(50, 5, std::string(500'000, 'c'));
  step();
  journal_.append(51, "b");
  copier_.emplace(env_, "/d", kPrefix);
  const auto keys =
      etcd_.read({.from = kPrefix, .to = "/j0", .limit = 0, .revision = 0, .keys_only = true});
  ASSERT_TRUE(copier_->adopt(keys->keys).has_value());
  ASSERT_TRUE(step());
  // All earlier records were already in etcd, so only the last chunk is resent.
  EXPECT_EQ(copier_->seq(), 51u);
  EXPECT_EQ(restore().seq, 51u);
  copy_all();
  EXPECT_EQ(restored_segment(1), content("/d/" + store::segment_name(1)));
  EXPECT_EQ(restore().files, 2u);
}

TEST_F(CopierTest, RestoreRejectsUnknownKeysAndMissingChunks) {
  etcd_.keys()["/j/segment-0000000001/x"] = {"/j/segment-0000000001/x", "v", 1};
  Restore restore(env_, "/r", kPrefix);
  EXPECT_FALSE(restore.take(*etcd_.read(restore.next())).has_value());
  etcd_.keys().clear();
  const std::string late = "/j/segment-0000000001/0000001000";
  etcd_.keys()[late] = {late, "v", 1};
  Restore another(env_, "/r", kPrefix);
  const auto lacking = another.take(*etcd_.read(another.next()));
  ASSERT_FALSE(lacking.has_value());
  EXPECT_EQ(lacking.error(),
            "cannot restore segment-0000000001 from etcd: data is missing at offset 0");
}

// Applies all of the daemon's journal operations in random order and restarts the mirror at random
// points. After every transaction, a restore must yield the records that the mirror reports as
// replicated.
TEST_F(CopierTest, RestoreFindsReplicatedRecordsAfterRandomOperations) {
  for (std::uint32_t seed = 0; seed < 30; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    env_ = {};
    etcd_.keys().clear();
    copier_.emplace(env_, "/d", kPrefix);
    std::uint64_t segment = 1;
    Seq seq = 0, covered = 0;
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
      if (roll == 13 && seq > covered) {
        // Delete the segments that the previous checkpoint covers.
        while (segments.size() > 1 && segments.front().second <= covered) {
          journal_.remove(store::segment_name(segments.front().first));
          segments.erase(segments.begin());
        }
        journal_.checkpoint(seq, static_cast<std::uint32_t>(random()),
                            std::string(1'000 + random() % 300'000, 'c'));
        covered = seq;
      }
      if (roll == 14) {
        copier_.emplace(env_, "/d", kPrefix);
        ASSERT_TRUE(copier_->adopt(etcd_.read({.from = kPrefix, .to = "/j0"})->keys).has_value());
      }
      if (roll > 14) step();
      if (roll > 17) {
        ASSERT_GE(restore().seq, copier_->seq());
      }
    }
    copy_all();
    EXPECT_EQ(copier_->seq(), seq);
    EXPECT_EQ(restore().seq, seq);
  }
}

}  // namespace
}  // namespace vxs::test
