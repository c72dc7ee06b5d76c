// Tests recovery when segments from another boot, as in a copy from etcd, precede those of this
// boot.
#include <gtest/gtest.h>

#include "tests/unit/store/journal/recovery_fixture.hh"

namespace vxs::store::test {
namespace {

class EarlierBoot : public RecoveryTest {
 protected:
  // Writes several segments in one boot, then 10 records in the next boot.
  void write_across_two_boots(Workload& w) {
    fill(w, 300);
    earlier_segments_ = segments();
    ASSERT_GE(earlier_segments_.size(), 3U);
    w.options.boot_id = kOtherBoot;
    ASSERT_TRUE(w.open()) << w.error.message;
    ASSERT_EQ(w.journal->last_seq(), 300U);
    for (int i = 0; i < 10; ++i) ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.make_durable());
    kill(w);
  }

  void expect_damage(Workload& w) {
    const auto before = segments();
    ASSERT_FALSE(w.open());
    EXPECT_EQ(w.error.kind, Error::Kind::kDamaged);
    EXPECT_EQ(segments(), before) << "segments with records acknowledged in this boot must be kept";
    w.options.boot_id = "boot-03";
    ASSERT_FALSE(w.open()) << "a reboot does not excuse damage";
  }

  std::vector<std::string> earlier_segments_;
};

TEST_F(EarlierBoot, Bug_CorruptRecordBeforeCurrentBootIsDamage) {
  Workload w(env, small_options(), 3);
  ASSERT_NO_FATAL_FAILURE(write_across_two_boots(w));
  env.damage(earlier_segments_[1], kSegmentHeaderBytes + 100);
  expect_damage(w);
}

TEST_F(EarlierBoot, Bug_CorruptHeaderBeforeCurrentBootIsDamage) {
  Workload w(env, small_options(), 4);
  ASSERT_NO_FATAL_FAILURE(write_across_two_boots(w));
  env.damage(earlier_segments_[1], 9);
  env.damage(earlier_segments_[1], 30);
  expect_damage(w);
}

TEST_F(EarlierBoot, Bug_MissingSegmentBeforeCurrentBootIsDamage) {
  Workload w(env, small_options(), 5);
  ASSERT_NO_FATAL_FAILURE(write_across_two_boots(w));
  ASSERT_TRUE(env.remove_file(earlier_segments_[1]));
  expect_damage(w);
}

}  // namespace
}  // namespace vxs::store::test
