// Runs random sequences of appends, checkpoints, faults and crashes. After each crash,
// every acknowledged record must be recovered, the state hash must match, and no record may be
// partially applied.
//
// VXS_SIZE sets the number of sequences (default 60).
#include <gtest/gtest.h>

#include <cerrno>
#include <cstdlib>

#include "tests/support/long_run.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/store/local_tail.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

std::uint64_t rounds() { return support::run_size<std::uint64_t>(60); }

class JournalCrashes : public ::testing::TestWithParam<bool> {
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
      } else if (roll < 94) {
        (void)w.make_durable();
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
    (void)w.make_durable();
    const auto tail = open_tail(env, *w.journal, perms, from);
    Seq next = from;
    while (tail->next([&](const Record& r) { EXPECT_EQ(record_seq(r), next); }) ==
           JournalTail::Next::kRecord) {
      ++next;
    }
    EXPECT_EQ(next, w.journal->last_seq() + 1);
  }
};

// The parameter is JournalOptions::needs_quorum.
INSTANTIATE_TEST_SUITE_P(Quorum, JournalCrashes, ::testing::Bool());

TEST_P(JournalCrashes, AcknowledgedRecordsSurviveEveryCrash) {
  const std::uint64_t first_seed = support::run_seed(1);
  for (std::uint64_t seed = first_seed; seed < first_seed + rounds(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    FaultEnv env(seed);
    Workload w(env, small_options(GetParam()), seed * 7919);
    ASSERT_TRUE(w.open());
    for (int run = 0; run < 6; ++run) {
      SCOPED_TRACE("run " + std::to_string(run));
      run_random_steps(env, w, seed % 2 == 0);
      const Seq last = w.journal->last_seq();
      env.freeze();
      w.close_journal();
      env.thaw();
      env.clear_faults();
      ASSERT_TRUE(w.open()) << w.error.message;
      const Seq recovered = w.journal->last_seq();
      ASSERT_GE(recovered, w.acknowledged);
      ASSERT_EQ(recovered, last);
      ASSERT_EQ(w.store->tree.state_hash(), w.hash_at(recovered))
          << "sequence number " << recovered;
      EXPECT_TRUE(w.system_state_matches());
      ASSERT_EQ(w.report.last_seq, recovered);
      expect_tail_agrees(env, w);
      w.acknowledged = recovered;
    }
  }
}

}  // namespace
}  // namespace vxs::store::test
