#include "tests/support/store/local_tail.hh"

#include <gtest/gtest.h>

#include <atomic>
#include <thread>

#include "tests/support/store/fault_env.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

class TailTest : public ::testing::TestWithParam<bool> {
 protected:
  FaultEnv env{1};
};

// The parameter is JournalOptions::needs_quorum.
INSTANTIATE_TEST_SUITE_P(Quorum, TailTest, ::testing::Bool());

// Applies the records from a tail to a separate tree.
struct Follower {
  JournalTail::Next step(JournalTail& tail) {
    return tail.next([this](const Record& record) {
      last = record_seq(record);
      const auto* commit = std::get_if<CommitRecord>(&record);
      if (commit == nullptr) return;
      for (const Change& change : commit->changes) {
        EXPECT_TRUE(store.tree.apply(change, commit->seq));
      }
    });
  }
  TestStore store;
  Seq last = 0;
};

TEST_P(TailTest, FollowsWriterAcrossSegmentsFromAnotherThread) {
  Workload w(env, small_options(GetParam()), 1);
  ASSERT_TRUE(w.open());
  std::atomic<Seq> final_seq{0};
  Follower follower;
  std::thread thread([&] {
    const auto tail = open_tail(env, *w.journal, follower.store.perms, 1);
    while (final_seq == 0 || follower.last < final_seq) {
      const Seq before = follower.last;
      const auto next = follower.step(*tail);
      if (next == JournalTail::Next::kLost) {
        ADD_FAILURE() << "the tail lost records after sequence number " << before;
        return;
      }
      if (next == JournalTail::Next::kEnd) {
        std::this_thread::yield();
        continue;
      }
      EXPECT_EQ(follower.last, before + 1);
      EXPECT_EQ(tail->position(), follower.last + 1);
    }
    EXPECT_EQ(follower.step(*tail), JournalTail::Next::kEnd);
  });
  for (int i = 0; i < 1500; ++i) {
    EXPECT_TRUE(w.commit());
    if (i % 50 == 0) {
      EXPECT_TRUE(w.make_durable());
    }
  }
  EXPECT_TRUE(w.make_durable());
  final_seq = w.journal->last_seq();
  thread.join();
  EXPECT_EQ(follower.store.tree.state_hash(), w.hash_at(1500));
}

TEST_P(TailTest, DeliversOnlyDurableRecords) {
  Workload w(env, small_options(GetParam()), 2);
  ASSERT_TRUE(w.open());
  Follower follower;
  const auto tail = open_tail(env, *w.journal, follower.store.perms, 0);
  EXPECT_EQ(tail->position(), 1U);
  EXPECT_EQ(follower.step(*tail), JournalTail::Next::kEnd);
  ASSERT_TRUE(w.commit());
  if (!w.journal->append_is_durable()) {
    EXPECT_EQ(follower.step(*tail), JournalTail::Next::kEnd);
  }
  ASSERT_TRUE(w.make_durable());
  EXPECT_EQ(follower.step(*tail), JournalTail::Next::kRecord);
  EXPECT_EQ(follower.step(*tail), JournalTail::Next::kEnd);
}

TEST_P(TailTest, ReadsRecordsFromEarlierRuns) {
  Workload w(env, small_options(GetParam()), 3);
  for (int run = 0; run < 4; ++run) {
    ASSERT_TRUE(w.open()) << w.error.message;
    for (int i = 0; i < 120; ++i) {
      ASSERT_TRUE(w.commit());
      if (i % 11 == 0) {
        ASSERT_TRUE(w.make_durable());
      }
    }
    ASSERT_TRUE(w.make_durable());
    env.freeze();
    w.close_journal();
    env.thaw();
  }
  ASSERT_TRUE(w.open());
  ASSERT_TRUE(w.make_durable());
  Follower follower;
  const auto tail = open_tail(env, *w.journal, follower.store.perms, 1);
  while (follower.step(*tail) == JournalTail::Next::kRecord) continue;
  EXPECT_EQ(follower.last, 480U);
  EXPECT_EQ(follower.store.tree.state_hash(), w.hash_at(480));
  // A tail can also start in the middle.
  Seq first = 0;
  TestStore store;
  const auto middle_tail = open_tail(env, *w.journal, store.perms, 250);
  ASSERT_EQ(middle_tail->next([&](const Record& record) { first = record_seq(record); }),
            JournalTail::Next::kRecord);
  EXPECT_EQ(first, 250U);
}

TEST_P(TailTest, ReturnsLostWhenSegmentIsDeleted) {
  Workload w(env, small_options(GetParam()), 4);
  ASSERT_TRUE(w.open());
  TestStore store;
  const auto tail = open_tail(env, *w.journal, store.perms, 1);
  for (int i = 0; i < 400; ++i) ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.checkpoint());
  ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.checkpoint());
  w.journal->history_done(401);
  EXPECT_EQ(tail->next([](const Record&) {}), JournalTail::Next::kLost);
  const auto new_tail = open_tail(env, *w.journal, store.perms, 402);
  EXPECT_EQ(new_tail->next([](const Record&) {}), JournalTail::Next::kEnd);
}

}  // namespace
}  // namespace vxs::store::test
