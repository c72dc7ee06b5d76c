// Injects ENOSPC, EIO and EROFS into each system call in turn. No acknowledged record may be lost,
// the tree must stay readable, and writing must resume when the disk recovers.
#include <gtest/gtest.h>

#include <cerrno>
#include <chrono>
#include <set>
#include <thread>

#include "tests/support/store/fault_env.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

struct Mode {
  const char* name;
  Durability durability;
  bool memory_file_system;
};

class JournalFaults : public ::testing::TestWithParam<Mode> {
 protected:
  // Attempts to append `records` records in small batches, and probes the journal after each
  // failure.
  static void drive(Workload& w, int records) {
    for (int i = 0; i < records; ++i) {
      if (w.journal->wants_preparation()) w.journal->prepare();
      if (!w.commit()) {
        EXPECT_TRUE(w.journal->failing());
        (void)w.flush();
        if (!w.journal->probe()) continue;
      }
      if (i % 4 == 0) (void)w.wait_durable();
    }
    (void)w.wait_durable();
  }
  // Checks that the journal accepts records again without delay.
  static void expect_resumed(Workload& w) {
    (void)w.flush();
    for (int i = 0; w.journal->failing() && i < 20; ++i) (void)w.journal->probe();
    ASSERT_FALSE(w.journal->failing());
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.wait_durable());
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

const Mode kProcessMapped{"ProcessMapped", Durability::kProcess, true};
const Mode kProcessFile{"ProcessFile", Durability::kProcess, false};
const Mode kDisk{"Disk", Durability::kDisk, false};

std::string mode_name(const ::testing::TestParamInfo<Mode>& info) { return info.param.name; }

INSTANTIATE_TEST_SUITE_P(Policies, JournalFaults,
                         ::testing::Values(kProcessMapped, kProcessFile, kDisk), mode_name);

// The modes that can lose appended records. A record in a mapped journal is durable immediately.
class LossyJournals : public JournalFaults {};
INSTANTIATE_TEST_SUITE_P(Policies, LossyJournals, ::testing::Values(kProcessFile, kDisk),
                         mode_name);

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
      env.set_memory_file_system(GetParam().memory_file_system);
      Workload w(env, small_options(GetParam().durability), nth);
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
      env.set_memory_file_system(GetParam().memory_file_system);
      Workload w(env, small_options(GetParam().durability), nth + 1000);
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
  env.set_memory_file_system(GetParam().memory_file_system);
  Workload w(env, small_options(GetParam().durability), 3);
  env.set_capacity(5 * w.options.segment_bytes);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 5000 && !w.journal->failing(); ++i) {
    (void)w.commit();
    if (i % 4 == 0) (void)w.wait_durable();
  }
  ASSERT_TRUE(w.journal->failing());
  EXPECT_FALSE(w.journal->probe());
  (void)w.flush();
  EXPECT_EQ(w.journal->append(CommitRecord{.seq = w.journal->last_seq() + 1}).error().code, ENOSPC);
  env.set_capacity(0);
  for (int i = 0; i < 20 && !w.journal->probe(); ++i) continue;
  ASSERT_FALSE(w.journal->failing());
  ASSERT_TRUE(w.commit());
  expect_recovered(env, w, "full disk");
}

// The opening block of the next segment reaches the disk although the write reports an error, and
// the file cannot be removed. That block marks later records in the previous segment as abandoned.
TEST_P(JournalFaults, OpeningStoredByFailedWriteDoesNotHideLaterRecords) {
  for (std::uint64_t nth = 1; nth < 40; ++nth) {
    FaultEnv env(nth);
    env.set_memory_file_system(GetParam().memory_file_system);
    Workload w(env, small_options(GetParam().durability), nth + 500);
    ASSERT_TRUE(w.open());
    drive(w, 30);
    env.fail(kWrite, nth, EIO, false, true);
    env.fail(kRemove, 1, EIO, true);
    // Mix large records that need a new segment with small ones that still fit in the previous one.
    for (int i = 0; i < 12; ++i) {
      (void)w.commit(1, i % 3 == 0 ? 16000 : 20);
      (void)w.wait_durable();
      if (w.journal->failing()) (void)w.journal->probe();
    }
    expect_resumed(w);
    expect_recovered(env, w, "write " + std::to_string(nth));
    if (HasFatalFailure()) return;
  }
}

// The records that are already queued fail to be written while append() is waiting for space.
// append() must detect the failure instead of appending after a gap.
TEST_P(JournalFaults, BlockedAppendIsRejectedIfQueuedRecordsFail) {
  for (std::uint64_t seed = 1; seed <= 300; seed += kStride) {
    FaultEnv env(seed);
    env.set_memory_file_system(GetParam().memory_file_system);
    Workload w(env, small_options(GetParam().durability), seed);
    ASSERT_TRUE(w.open());
    // Both attempts to write the first batch fail. Later writes succeed.
    env.fail(kWrite, 1, EIO, false);
    env.fail(kWrite, 2, EIO, false);
    for (int i = 0; i < 200; ++i) {
      if (!w.commit(6, 200)) break;
    }
    (void)w.wait_durable();
    ASSERT_EQ(w.journal->durable_seq(), w.journal->last_seq()) << "seed " << seed;
    expect_resumed(w);
    expect_recovered(env, w, "seed " + std::to_string(seed));
    if (HasFatalFailure()) return;
  }
}

// Regression test: each retry left an empty segment that counted in full against the budget, so the
// budget was exhausted by the time the disk recovered.
TEST_P(LossyJournals, Bug_RetriesOnFailingDiskDoNotConsumeBudget) {
  FaultEnv env;
  Workload w(env, small_options(GetParam().durability), 3);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.wait_durable());
  env.freeze();
  w.close_journal();
  env.thaw();
  env.fail(kSync, 1, EIO, true);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 100; ++i) ASSERT_FALSE(w.journal->probe());
  env.clear_faults();
  ASSERT_TRUE(w.wait_until_writable());
  ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.wait_durable());
  EXPECT_LT(w.journal->bytes(), 2 * w.options.segment_bytes);
}

// An abandoned segment must release its unused share of the budget.
TEST_P(LossyJournals, Bug_FailedSegmentsDoNotConsumeBudget) {
  FaultEnv env;
  Workload w(env, small_options(GetParam().durability), 3);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(w.commit());
    env.fail(kWrite, 1, EIO, false);
    ASSERT_TRUE(w.wait_durable()) << "expected a retry in a new segment, iteration " << i;
  }
  EXPECT_EQ(w.journal->last_seq(), 100U);
}

// A record whose request failed with an error must not reappear, even after a crash.
TEST_P(LossyJournals, LostRecordDoesNotReappear) {
  for (std::uint64_t seed = 1; seed < 60; ++seed) {
    FaultEnv env(seed);
    Workload w(env, small_options(GetParam().durability), seed);
    ASSERT_TRUE(w.open());
    for (int i = 0; i < 20; ++i) ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.wait_durable());
    // The write or its sync fails, and no replacement segment can be created.
    env.fail(GetParam().durability == Durability::kDisk && seed % 2 == 0 ? kSync : kWrite, 1, EIO,
             false, seed % 3 == 0);
    env.fail(kCreate | kTruncate, 1, EIO, true);
    for (int i = 0; i < 5; ++i) ASSERT_TRUE(w.commit());
    ASSERT_FALSE(w.wait_durable());
    EXPECT_EQ(w.journal->last_seq(), 20U);
    EXPECT_TRUE(w.journal->failing());
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(20));
    EXPECT_TRUE(w.system_state_matches());
    // Kill the daemon both before and after the disk recovers.
    for (const bool disk_recovered : {false, true}) {
      if (disk_recovered) {
        env.clear_faults();
        ASSERT_TRUE(w.wait_until_writable());
        w.options.lost.reset();  // the journal itself now records the loss
      }
      env.freeze();
      w.close_journal();
      env.thaw();
      ASSERT_TRUE(w.open()) << w.error.message;
      EXPECT_EQ(w.journal->last_seq(), 20U) << seed;
      EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(20));
    }
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.wait_durable());
    expect_recovered(env, w, "seed " + std::to_string(seed));
    if (HasFatalFailure()) return;
  }
}

TEST_P(LossyJournals, JournalOpenedAsFailingDoesNotWriteBeforeFirstProbe) {
  FaultEnv env;
  Workload w(env, small_options(GetParam().durability), 3);
  ASSERT_TRUE(w.open());
  ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.wait_durable());
  w.options.start_failing = true;
  const auto before = env.names();
  ASSERT_TRUE(w.open());
  EXPECT_EQ(env.names(), before);
  EXPECT_FALSE(w.commit());
  EXPECT_TRUE(w.journal->failing());
  expect_resumed(w);
  expect_recovered(env, w, "opened as failing");
}

// Regression test: if a write failed while append() was making space, the journal rejected records
// indefinitely. flush() had nothing to write, so it never reported the lost records.
TEST_P(LossyJournals, Bug_FlushReportsWriteFailureDuringAppend) {
  FaultEnv env;
  Workload w(env, small_options(GetParam().durability), 5);
  ASSERT_TRUE(w.open());
  while (w.journal->bytes_since_checkpoint() < w.options.segment_bytes * 3 / 4) {
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.wait_durable());
    if (w.journal->wants_preparation()) w.journal->prepare();
  }
  const Seq durable = w.journal->last_seq();
  env.fail(kWrite, 1, EIO, true);
  for (int i = 0; i < 10000 && w.commit(); ++i) continue;
  ASSERT_TRUE(env.fault_triggered());
  ASSERT_GT(w.journal->last_seq(), durable);
  EXPECT_FALSE(w.wait_durable());
  EXPECT_EQ(w.journal->last_seq(), durable);
  env.clear_faults();
  expect_resumed(w);
  expect_recovered(env, w, "failure during append()");
}

}  // namespace
}  // namespace vxs::store::test
