// Runs random sequences of appends, flushes, checkpoints, faults and crashes. After each crash,
// every acknowledged record must be recovered, the state hash must match, and no record may be
// partially applied.
//
// VXS_CRASH_ROUNDS sets the number of sequences per durability mode (default 60).
#include <gtest/gtest.h>

#include <cerrno>
#include <cstdlib>

#include "tests/support/store/fault_env.hh"
#include "tests/support/store/local_tail.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

struct CrashMode {
  const char* name;
  Durability durability;
  bool memory_file_system;
  bool power_cuts;
};

std::uint64_t rounds() {
  const char* value = std::getenv("VXS_CRASH_ROUNDS");
  return value != nullptr ? std::strtoull(value, nullptr, 10) : 60;
}

class JournalCrashes : public ::testing::TestWithParam<CrashMode> {
 protected:
  // Simulates one run of the daemon with a random number of steps. Leaves the journal open.
  static void run_random_steps(FaultEnv& env, Workload& w, bool faults) {
    const int steps = static_cast<int>(w.random() % 200);
    if (faults && w.random() % 2 == 0) {
      constexpr int kCodes[] = {ENOSPC, EIO, EROFS};
      env.fail(kAnyModification, 1 + w.random() % 60, kCodes[w.random() % 3], w.random() % 2 == 0);
    }
    for (int i = 0; i < steps; ++i) {
      const auto roll = w.random() % 100;
      if (roll < 80) {
        (void)w.commit(1 + w.random() % 6, roll == 0 ? 3000 : 30);
      } else if (roll < 92) {
        (void)w.flush();
      } else if (roll < 94) {
        (void)w.wait_durable();
      } else if (roll < 96) {
        if (w.checkpoint() && w.random() % 2 == 0)
          w.journal->history_done(w.journal->durable_seq());
      } else if (roll < 98) {
        if (w.journal->wants_preparation()) w.journal->prepare();
      } else {
        env.clear_faults();
        (void)w.journal->probe();
      }
    }
    w.acknowledged = std::max(w.acknowledged, w.journal->durable_seq());
  }

  // Checks that a tail starting after the checkpoint returns the records that recovery replayed.
  static void expect_tail_agrees(FaultEnv& env, Workload& w) {
    PermTable perms;
    const Seq from = w.report.checkpoint_seq + 1;
    (void)w.wait_durable();
    const auto tail = open_tail(env, *w.journal, perms, from);
    Seq next = from;
    while (tail->next([&](const Record& r) { EXPECT_EQ(record_seq(r), next); }) ==
           JournalTail::Next::kRecord) {
      ++next;
    }
    EXPECT_EQ(next, w.journal->last_seq() + 1);
  }
};

INSTANTIATE_TEST_SUITE_P(
    Policies, JournalCrashes,
    ::testing::Values(CrashMode{"ProcessMappedKill", Durability::kProcess, true, false},
                      CrashMode{"ProcessFileKill", Durability::kProcess, false, false},
                      CrashMode{"ProcessFilePowerCut", Durability::kProcess, false, true},
                      CrashMode{"DiskKill", Durability::kDisk, false, false},
                      CrashMode{"DiskPowerCut", Durability::kDisk, false, true},
                      CrashMode{"MemoryKill", Durability::kMemory, true, false},
                      CrashMode{"QuorumKill", Durability::kQuorum, true, false}),
    [](const auto& info) { return info.param.name; });

TEST_P(JournalCrashes, AcknowledgedRecordsSurviveEveryCrash) {
  const CrashMode& mode = GetParam();
  for (std::uint64_t seed = 1; seed <= rounds(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    FaultEnv env(seed);
    env.set_memory_file_system(mode.memory_file_system);
    Workload w(env, small_options(mode.durability), seed * 7919);
    ASSERT_TRUE(w.open());
    int boots = 0;
    for (int run = 0; run < 6; ++run) {
      SCOPED_TRACE("run " + std::to_string(run));
      run_random_steps(env, w, seed % 2 == 0);
      // A power cut also erases the information about which records were lost
      // (docs/internals/journal-format.md).
      const Seq last = w.journal->failing() ? w.trees.rbegin()->first : w.journal->last_seq();
      env.freeze();
      w.close_journal();
      env.thaw();
      env.clear_faults();
      if (mode.power_cuts) {
        env.power_cut();
        w.options.lost.reset();
        w.options.boot_id = std::string(kBoot) + std::to_string(++boots);
      }
      ASSERT_TRUE(w.open()) << w.error.message;
      const Seq recovered = w.journal->last_seq();
      const bool guarantees_durability =
          mode.durability == Durability::kDisk || mode.durability == Durability::kQuorum ||
          (mode.durability == Durability::kProcess && !mode.power_cuts);
      if (guarantees_durability) {
        ASSERT_GE(recovered, w.acknowledged);
      }
      ASSERT_LE(recovered, std::max(last, w.acknowledged));
      ASSERT_EQ(w.store->tree.state_hash(), w.hash_at(recovered))
          << "sequence number " << recovered;
      EXPECT_TRUE(w.system_state_matches());
      ASSERT_EQ(w.report.last_seq, recovered);
      if (guarantees_durability) expect_tail_agrees(env, w);
      w.acknowledged = recovered;
    }
  }
}

}  // namespace
}  // namespace vxs::store::test
