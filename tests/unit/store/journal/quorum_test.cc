// Tests the HA store's journal: when records become durable, and recovery from a replicated copy.
#include <gtest/gtest.h>

#include <cerrno>
#include <cstring>

#include "tests/unit/store/journal/recovery_fixture.hh"

namespace vxs::store::test {
namespace {

class QuorumTest : public RecoveryTest {
 protected:
  /// Replaces `file` with the copy that would be restored if only the first `bytes` bytes of
  /// `original` had been replicated.
  void restore(const std::string& file, const std::string& original, std::uint64_t bytes) {
    std::string copy = original.substr(0, bytes);
    std::memcpy(copy.data() + kPublishedOffset, &bytes, sizeof bytes);
    env.put_file(file, std::move(copy));
  }
};

TEST_F(QuorumTest, RecordIsDurableOnlyOnceReplicated) {
  Workload w(env, small_options(/*needs_quorum=*/true), 1);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(w.commit());
  EXPECT_EQ(w.journal->durable_seq(), 0U);
  w.journal->set_replicated_seq(120);
  EXPECT_EQ(w.journal->durable_seq(), 120U);
  w.journal->set_replicated_seq(100);
  EXPECT_EQ(w.journal->durable_seq(), 120U) << "the durable sequence number must never decrease";
  ASSERT_TRUE(w.commit());
  EXPECT_EQ(w.journal->durable_seq(), 120U);
}

TEST_F(QuorumTest, RecoveredRecordsAreNotInitiallyDurable) {
  Workload w(env, small_options(/*needs_quorum=*/true), 2);
  fill(w, 50);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_EQ(w.journal->last_seq(), 50U);
  EXPECT_EQ(w.journal->durable_seq(), 0U);
}

// The leader's last transaction may end at any byte. Records beyond that point were never
// acknowledged.
TEST_F(QuorumTest, CopyEndingInsideRecordRecoversEarlierRecordsInAnyBoot) {
  Workload w(env, small_options(/*needs_quorum=*/true), 3);
  fill(w, 12);
  const std::string file = segments().front();
  const std::string original = env.contents(file);
  const std::uint64_t end = decode_published_length(original);
  const auto trees = w.trees;
  for (const char* boot : {kBoot, kOtherBoot}) {
    w.options.boot_id = boot;
    Seq recovered = 12;
    for (std::uint64_t bytes = end; bytes >= kSegmentHeaderBytes; --bytes) {
      SCOPED_TRACE(std::to_string(bytes) + " of " + std::to_string(end));
      for (const auto& name : segments()) ASSERT_TRUE(env.remove_file(name));
      restore(file, original, bytes);
      ASSERT_TRUE(w.open()) << w.error.message;
      ASSERT_LE(w.journal->last_seq(), recovered);
      ASSERT_GE(w.journal->last_seq() + 1, recovered) << "a complete record was lost";
      recovered = w.journal->last_seq();
      ASSERT_EQ(w.store->tree.state_hash(), w.hash_at(recovered));
    }
    EXPECT_EQ(recovered, 0U);
    // Appending can continue after a truncated record.
    for (const auto& name : segments()) ASSERT_TRUE(env.remove_file(name));
    restore(file, original, end - 1);
    ASSERT_TRUE(w.open());
    ASSERT_TRUE(w.commit());
    kill(w);
    ASSERT_TRUE(w.open()) << w.error.message;
    EXPECT_EQ(w.journal->last_seq(), 12U);
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(12));
    w.trees = std::map(trees);  // the next iteration restores the original record 12
  }
}

TEST_F(QuorumTest, DamagedRecordIsNeverTruncatedInAnyBoot) {
  for (const char* boot : {kBoot, kOtherBoot}) {
    env = FaultEnv(9);
    Workload w(env, small_options(/*needs_quorum=*/true), 4);
    fill(w, 40);
    const std::string file = segments().front();
    env.damage(file, find_seq(file, 21) + 30);
    w.options.boot_id = boot;
    ASSERT_FALSE(w.open()) << boot;
    EXPECT_EQ(w.error.kind, Error::Kind::kDamaged);
    EXPECT_NE(w.error.message.find("#20 "), std::string::npos) << w.error.message;
  }
}

}  // namespace
}  // namespace vxs::store::test
