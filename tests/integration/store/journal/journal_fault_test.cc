// Injects ENOSPC, EIO and EROFS into each system call in turn. No acknowledged record may be lost,
// the tree must stay readable, and writing must resume when the disk recovers.
#include <gtest/gtest.h>

#include <cerrno>

#include "tests/support/store/fault_env.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

class JournalFaults : public ::testing::TestWithParam<bool> {
 protected:
  // Attempts to append `records` records in small batches, and probes the journal after each
  // failure.
  static void drive(Workload& w, int records) {
    for (int i = 0; i < records; ++i) {
      if (w.journal->wants_preparation()) w.journal->prepare();
      if (!w.commit()) {
        EXPECT_TRUE(w.journal->failing());
        if (!w.journal->probe()) continue;
      }
      if (i % 4 == 0) (void)w.make_durable();
    }
    (void)w.make_durable();
  }
  // Checks that the journal accepts records again without delay.
  static void expect_resumed(Workload& w) {
    for (int i = 0; w.journal->failing() && i < 20; ++i) (void)w.journal->probe();
    ASSERT_FALSE(w.journal->failing());
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.make_durable());
  }
  static void expect_recovered(FaultEnv& env, Workload& w, const std::string& context) {
    const Seq acknowledged = w.acknowledged;
    const Seq last = w.journal->last_seq();
    env.freeze();
    w.close_journal();
    env.thaw();
    ASSERT_TRUE(w.open()) << context << ": " << w.error.message;
    EXPECT_GE(w.journal->last_seq(), acknowledged) << context;
    EXPECT_LE(w.journal->last_seq(), last) << context;
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(w.journal->last_seq())) << context;
    EXPECT_TRUE(w.system_state_matches());
  }
};

// The parameter is JournalOptions::needs_quorum.
INSTANTIATE_TEST_SUITE_P(Quorum, JournalFaults, ::testing::Bool());

// Sanitiser builds test only a sample of the failure points. Other builds test all of them.
#if defined(VXS_ASAN) || defined(VXS_TSAN)
constexpr std::uint64_t kStride = 3;
#else
constexpr std::uint64_t kStride = 1;
#endif

TEST_P(JournalFaults, SingleFailureAtAnyCallLosesNoAcknowledgedRecord) {
  for (const int code : {ENOSPC, EIO, EROFS}) {
    for (std::uint64_t nth = 1; nth < 400; nth += kStride) {
      FaultEnv env(nth);
      Workload w(env, small_options(GetParam()), nth);
      ASSERT_TRUE(w.open());
      env.fail(kAnyModification, nth, code, false);
      drive(w, 250);
      const std::string context = "call " + std::to_string(nth) + ", errno " + std::to_string(code);
      expect_resumed(w);
      expect_recovered(env, w, context);
      if (HasFatalFailure()) return;
      if (!env.fault_triggered()) break;
    }
  }
}

TEST_P(JournalFaults, PersistentFailureRejectsAppendsUntilDiskRecovers) {
  for (const int code : {ENOSPC, EIO, EROFS}) {
    for (std::uint64_t nth = 1; nth < 120; nth += 3) {
      FaultEnv env(nth);
      Workload w(env, small_options(GetParam()), nth + 1000);
      ASSERT_TRUE(w.open());
      env.fail(kAnyModification, nth, code, true);
      drive(w, 250);
      const bool triggered = env.fault_triggered();
      if (triggered && w.journal->failing()) {
        const auto rejected = w.journal->append(CommitRecord{.seq = w.journal->last_seq() + 1});
        ASSERT_FALSE(rejected);
        EXPECT_EQ(rejected.error().code, code);
        EXPECT_EQ(w.journal->last_seq(), w.journal->durable_seq());
        // The in-memory tree matches the last durable record, so it can still serve reads.
        EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(w.journal->durable_seq()));
      }
      env.clear_faults();
      const std::string context =
          "from call " + std::to_string(nth) + ", errno " + std::to_string(code);
      expect_resumed(w);
      expect_recovered(env, w, context);
      if (HasFatalFailure()) return;
    }
  }
}

TEST_P(JournalFaults, FullDiskRejectsAppendsUntilProbeFindsSpace) {
  FaultEnv env;
  Workload w(env, small_options(GetParam()), 3);
  env.set_capacity(5 * w.options.segment_bytes);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 5000 && !w.journal->failing(); ++i) {
    (void)w.commit();
    if (i % 4 == 0) (void)w.make_durable();
  }
  ASSERT_TRUE(w.journal->failing());
  EXPECT_FALSE(w.journal->probe());
  EXPECT_EQ(w.journal->append(CommitRecord{.seq = w.journal->last_seq() + 1}).error().code, ENOSPC);
  env.set_capacity(0);
  for (int i = 0; i < 20 && !w.journal->probe(); ++i) continue;
  ASSERT_FALSE(w.journal->failing());
  ASSERT_TRUE(w.commit());
  expect_recovered(env, w, "full disk");
}

}  // namespace
}  // namespace vxs::store::test
