// Tests that recovery treats an unreadable sector like a corrupt one.
#include <gtest/gtest.h>

#include "tests/unit/store/journal/recovery_fixture.hh"

namespace vxs::store::test {
namespace {

class Unreadable : public RecoveryTest {};

TEST_F(Unreadable, Bug_BadSectorInNewestCheckpointLosesNoRecords) {
  for (const std::uint64_t offset : {0U, 300U, 700U}) {
    SCOPED_TRACE(offset);
    env = FaultEnv(offset + 1);
    Workload w(env, small_options(), 8);
    ASSERT_TRUE(w.open());
    for (int i = 0; i < 40; ++i) {
      ASSERT_TRUE(w.commit());
      if (i == 9 || i == 29) {
        ASSERT_TRUE(w.checkpoint());
      }
    }
    ASSERT_TRUE(w.make_durable());
    kill(w);
    env.make_unreadable(std::string(kDirectory) + "/" + checkpoint_name(30), offset);
    ASSERT_TRUE(w.open()) << w.error.message;
    EXPECT_EQ(w.report.checkpoint_seq, 10U);
    EXPECT_EQ(w.journal->last_seq(), 40U);
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(40));
  }
}

// Wherever the sector is, recovery must report the same damage and recover the same records as it
// does for corrupt data at that position.
TEST_F(Unreadable, Bug_BadSectorInSegmentIsTreatedAsCorruption) {
  for (const std::uint64_t page : {0U, 1U, 2U, 3U}) {
    SCOPED_TRACE("page " + std::to_string(page));
    std::string outcome[2];
    for (const bool flipped : {false, true}) {
      env = FaultEnv(7);
      Workload w(env, small_options(), 8);
      fill(w, 150);
      const std::string file = segments().front();
      const std::uint64_t begin = page * 4096;
      if (!flipped) env.make_unreadable(file, begin + 512);
      for (std::uint64_t offset = 0; flipped && offset < 4096; ++offset)
        env.damage(file, begin + offset);
      w.options.accept_damage = true;
      ASSERT_TRUE(w.open()) << w.error.message;
      outcome[flipped ? 1 : 0] = std::to_string(w.journal->last_seq()) + " " + w.report.damage;
      EXPECT_NE(w.report.damage, "");
    }
    EXPECT_EQ(outcome[0], outcome[1]);
  }
}

}  // namespace
}  // namespace vxs::store::test
