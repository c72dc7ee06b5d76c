// Tests `disk` durability when the daemon is killed after writing a batch but before syncing it.
// The next daemon reads the batch from the page cache and treats it as durable, so it must make
// sure that the batch reaches the disk.
#include <gtest/gtest.h>

#include <cerrno>
#include <string>

#include "tests/unit/store/journal/recovery_fixture.hh"

namespace vxs::store::test {
namespace {

constexpr Seq kLastSyncedSeq = 20;
constexpr Seq kLastWrittenSeq = 23;

class LastBatch : public RecoveryTest {
 protected:
  // Leaves the records up to kLastSyncedSeq on the disk, and the rest up to kLastWrittenSeq only in
  // the page cache.
  void write_without_sync(Workload& w) {
    ASSERT_TRUE(w.open()) << w.error.message;
    while (w.journal->last_seq() < kLastSyncedSeq) ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.wait_durable());
    const std::string synced = env.contents(segments().front());
    while (w.journal->last_seq() < kLastWrittenSeq) ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.wait_durable());
    kill(w);
    const std::string cached = env.contents(segments().front());
    env.put_file(segments().front(), synced);
    ASSERT_TRUE((*env.open_file(segments().front(), true))->write_at(0, cached));
  }

  // Checks that the records that recovery reports as durable survive a power cut, as does the next
  // record.
  void expect_survives_power_cut(Workload& w) {
    ASSERT_TRUE(w.open()) << w.error.message;
    if (w.journal->failing()) {
      ASSERT_TRUE(w.wait_until_writable());
    }
    ASSERT_EQ(w.journal->durable_seq(), kLastWrittenSeq);
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.wait_durable());
    kill(w);
    env.clear_faults();
    env.power_cut(false);
    w.options.boot_id = kOtherBoot;
    ASSERT_TRUE(w.open()) << w.error.message;
    EXPECT_EQ(w.journal->last_seq(), kLastWrittenSeq + 1);
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(kLastWrittenSeq + 1));
    EXPECT_TRUE(w.system_state_matches());
  }
};

TEST_F(LastBatch, Bug_IsDurableIfAnySyncFailsDuringStartup) {
  for (std::uint64_t nth = 1; nth < 8; ++nth) {
    SCOPED_TRACE(nth);
    env = FaultEnv(nth);
    Workload w(env, small_options(Durability::kDisk), nth);
    ASSERT_NO_FATAL_FAILURE(write_without_sync(w));
    env.fail(kSync | kSyncDirectory, nth, EIO, false);
    ASSERT_NO_FATAL_FAILURE(expect_survives_power_cut(w));
  }
}

TEST_F(LastBatch, Bug_IsDurableIfStartupIsKilledBeforeSync) {
  Workload w(env, small_options(Durability::kDisk), 3);
  ASSERT_NO_FATAL_FAILURE(write_without_sync(w));
  const auto file = *env.open_file(segments().front(), true);
  const std::string cached = env.contents(segments().front());
  ASSERT_TRUE(file->truncate(cached.find_last_not_of('\0') + 1));
  ASSERT_NO_FATAL_FAILURE(expect_survives_power_cut(w));
}

// The kernel reports a sync failure only once, and then marks the pages clean.
TEST_F(LastBatch, Bug_IsDurableIfPreviousDaemonConsumedSyncError) {
  Workload w(env, small_options(Durability::kDisk), 4);
  ASSERT_NO_FATAL_FAILURE(write_without_sync(w));
  env.fail(kSync, 1, EIO, false);
  ASSERT_FALSE((*env.open_file(segments().front(), true))->sync());
  ASSERT_NO_FATAL_FAILURE(expect_survives_power_cut(w));
}

// Two consecutive start-ups that rewrite the batch may each be interrupted at any step. A complete
// copy of the batch must be on the disk at all times.
TEST_F(LastBatch, SurvivesInterruptedStartups) {
  for (std::uint64_t nth = 1; nth < 16; ++nth) {
    for (std::uint64_t second_nth = 1; second_nth < 16; ++second_nth) {
      SCOPED_TRACE(std::to_string(nth) + ", " + std::to_string(second_nth));
      env = FaultEnv(nth * 16 + second_nth);
      Workload w(env, small_options(Durability::kDisk), 5);
      fill(w, static_cast<int>(kLastWrittenSeq), 5);
      for (const auto step : {nth, second_nth}) {
        env.fail(kAnyModification, step, EIO, true);
        ASSERT_TRUE(w.open()) << w.error.message;
        kill(w);
        env.clear_faults();
      }
      env.power_cut();
      w.options.boot_id = kOtherBoot;
      ASSERT_TRUE(w.open()) << w.error.message;
      EXPECT_EQ(w.journal->last_seq(), kLastWrittenSeq);
      EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(kLastWrittenSeq));
      kill(w);
    }
  }
}

}  // namespace
}  // namespace vxs::store::test
