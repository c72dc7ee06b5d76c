// Unit tests of the Leader state machine, using an in-memory etcd that replies immediately. Also
// tests the leader key format and the linearizability checker.
#include "replication/leader/leader.hh"

#include <gmock/gmock.h>

#include <algorithm>
#include <cstdio>

#include "tests/support/replication/fake_etcd.hh"
#include "tests/support/replication/journal_builder.hh"
#include "tests/support/replication/linearizable.hh"
#include "tests/support/store/memory_env.hh"

namespace vxs::test {
namespace {

using namespace replication;
using std::chrono::milliseconds;
using testing::HasSubstr;

constexpr Time kTtl = milliseconds(1000);

// A simulated host with its own journal directory and clock.
struct Host {
  explicit Host(FakeEtcd& cluster, std::string host_name)
      : etcd(cluster), name(std::move(host_name)) {}

  LeaderOptions options(LeaderOptions::Role role = LeaderOptions::Role::kServe) {
    return {.store = "s",
            .host = name,
            .id = name + std::to_string(++starts),
            .role = role,
            .ttl = kTtl,
            .interval = kTtl / 6,
            .journal_dir = "/d",
            .last_written = leader_marker,
            .local_seq = *last_seq(env, "/d")};
  }
  void start() { leader.emplace(env, options()); }

  // Executes the state machine's actions for `duration`, in steps of 1 ms. Returns nullopt if it is
  // still running, "exited" if it has exited, and the reason if it has failed.
  std::optional<std::string> run(Time duration) {
    for (const Time end = now + duration; now < end; now += milliseconds(1)) {
      Action action = leader->next_action(now, "t");
      if (auto* failure = std::get_if<Fail>(&action)) return failure->reason;
      if (std::holds_alternative<Exit>(action)) return "exited";
      if (auto* read = std::get_if<ReadRequest>(&action))
        leader->on_reply(now, now, etcd.read(*read));
      if (auto* commit = std::get_if<Commit>(&action)) {
        leader->on_reply(now, now, etcd.commit(*commit->transaction));
      }
      if (std::get_if<Fence>(&action) != nullptr) leader->on_fence_result(now, true);
      if (std::get_if<Install>(&action) != nullptr) install();
      if (auto* step_down = std::get_if<StepDown>(&action)) {
        step_down_reason = step_down->reason;
        leader->on_stepped_down();
      }
      if (leader->is_active()) leader_marker = leader->key();
    }
    return std::nullopt;
  }
  void install() {
    ++restores;
    const auto names = *env.list_directory("/d.new");
    for (const std::string& file : names) (void)env.rename_file("/d.new/" + file, "/d/" + file);
    leader->on_installed();
  }

  FakeEtcd& etcd;
  std::string name;
  fuzz::MemoryEnv env;
  JournalBuilder journal{env, "/d"};
  std::optional<LeaderKey> leader_marker;
  std::optional<Leader> leader;
  std::string step_down_reason;
  Time now = milliseconds(100'000);
  int starts = 0, restores = 0;
};

class LeaderTest : public testing::Test {
 protected:
  // Host a starts as the leader of a store that has two records.
  void SetUp() override {
    a_.start();
    EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
    EXPECT_TRUE(a_.leader->is_active());
    a_.journal.begin_segment(1, 11);
    a_.journal.append(1, "one");
    a_.journal.append(2, "two");
    a_.leader->wake();
    EXPECT_EQ(a_.run(milliseconds(20)), std::nullopt);
    EXPECT_EQ(a_.leader->lease().seq, 2u);
  }

  FakeEtcd etcd_;
  Host a_{etcd_, "a"}, b_{etcd_, "b"};
};

TEST_F(LeaderTest, FailsOverOnlyAfterTtlExpires) {
  b_.start();
  EXPECT_EQ(b_.run(kTtl - milliseconds(10)), std::nullopt);
  EXPECT_FALSE(b_.leader->is_active());
  EXPECT_EQ(b_.run(milliseconds(200)), std::nullopt);
  EXPECT_TRUE(b_.leader->is_active());
  EXPECT_EQ(b_.leader->lease().seq, 2u);
  EXPECT_EQ(b_.leader->key().term, 2u);
  // The old leader detects the failover on its next transaction.
  EXPECT_EQ(a_.run(milliseconds(200)), std::nullopt);
  EXPECT_THAT(a_.step_down_reason, HasSubstr("b is now the leader of store 's' (term 2)"));
  EXPECT_FALSE(a_.leader->is_active());
}

TEST_F(LeaderTest, FailsOverImmediatelyAfterResignation) {
  a_.journal.append(3, "three");
  a_.leader->resign();
  EXPECT_EQ(a_.run(milliseconds(50)), "exited");
  b_.start();
  EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);
  EXPECT_TRUE(b_.leader->is_active());
  EXPECT_EQ(b_.leader->lease().seq, 3u);
}

TEST_F(LeaderTest, RestartedLeaderResumesWithoutRestore) {
  a_.journal.append(3, "not replicated");
  a_.start();
  EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  EXPECT_TRUE(a_.leader->is_active());
  EXPECT_EQ(a_.restores, 1);  // the only restore was during the initial start
  EXPECT_EQ(a_.leader->lease().seq, 3u);
}

TEST_F(LeaderTest, WipedEtcdIsNotMistakenForEmptyStore) {
  etcd_.keys().clear();
  a_.start();
  EXPECT_EQ(a_.run(kTtl),
            "store 's' is missing from etcd, but this host has records up to #2: run 'vxs fleet "
            "bootstrap s --journal-dir /d' on this host to upload them. To start with an empty "
            "store instead, remove that directory and the file 'last-leader' in the state "
            "directory on every host");
  EXPECT_TRUE(etcd_.keys().empty());
  EXPECT_EQ(*last_seq(a_.env, "/d"), 2u);
}

// Regression test: if etcd was wiped, a host that had only ever been a standby created an empty
// store after restarting.
TEST_F(LeaderTest, Bug_CandidateRemembersLastSeenLeaderKey) {
  const auto backup = etcd_.keys();
  a_.journal.append(3, "three");
  a_.leader->wake();
  EXPECT_EQ(a_.run(milliseconds(400)), std::nullopt);
  b_.start();
  EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);
  LeaderOptions restart_options = b_.options();
  restart_options.last_seen = b_.leader->latest_seen();
  etcd_.keys().clear();
  b_.leader.emplace(b_.env, restart_options);
  EXPECT_THAT(b_.run(kTtl).value_or(""),
              HasSubstr("store 's' is missing from etcd, but a had records up to #3"));
  etcd_.keys() = backup;
  b_.leader.emplace(b_.env, restart_options);
  EXPECT_THAT(b_.run(2 * kTtl).value_or(""), HasSubstr("etcd was probably restored from a backup"));
}

// Regression test: after etcd was wiped, bootstrapping used a lower term than the host had already
// seen, so the host then rejected the store as outdated.
TEST_F(LeaderTest, Bug_BootstrapUsesHigherTermThanHostHasSeen) {
  for (int starts = 0; starts < 3; ++starts) {
    a_.start();
    EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  }
  ASSERT_EQ(a_.leader->key().term, 4u);
  etcd_.keys().clear();
  a_.leader.emplace(a_.env, a_.options(LeaderOptions::Role::kBootstrap));
  a_.leader->resign();
  EXPECT_EQ(a_.run(kTtl), "exited");
  EXPECT_EQ(a_.leader->key().term, 5u);
  a_.start();
  EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  EXPECT_TRUE(a_.leader->is_active());
  EXPECT_EQ(a_.leader->lease().seq, 2u);
}

// Regression test: if a standby had a shorter `ttl-ms` than the leader, it failed over while the
// leader was healthy.
TEST_F(LeaderTest, Bug_CandidateHonoursLongerTtlOfLeader) {
  LeaderOptions long_ttl = a_.options();
  long_ttl.ttl = 5 * kTtl;
  long_ttl.interval = long_ttl.ttl / 6;
  a_.leader.emplace(a_.env, long_ttl);
  EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  b_.start();
  EXPECT_EQ(b_.run(5 * kTtl - milliseconds(10)), std::nullopt);
  EXPECT_FALSE(b_.leader->is_active());
  EXPECT_EQ(b_.run(milliseconds(200)), std::nullopt);
  EXPECT_TRUE(b_.leader->is_active());
}

TEST_F(LeaderTest, WipedEtcdStopsRunningLeader) {
  etcd_.keys().clear();
  EXPECT_THAT(a_.run(kTtl).value_or(""), HasSubstr("this host has records up to #2"));
  EXPECT_THAT(a_.step_down_reason, HasSubstr("the leader key of store 's' is missing"));
}

TEST_F(LeaderTest, RejectsFormat1StoreAndLeavesItUnchanged) {
  const std::string old_key = "/vxs/store/s/writer";
  etcd_.keys().erase(leader_key_name("s"));
  etcd_.keys()[old_key] = {old_key, "host=a id=1 epoch=1 beat=1 seq=2 state=serving", 1};
  const std::size_t key_count = etcd_.keys().size();
  using Role = LeaderOptions::Role;
  for (const Role role : {Role::kMirror, Role::kServe, Role::kBootstrap}) {
    b_.leader.emplace(b_.env, b_.options(role));
    EXPECT_THAT(b_.run(2 * kTtl).value_or(""),
                testing::AllOf(HasSubstr("unsupported format of store 's'"),
                               HasSubstr("etcdctl del --prefix /vxs/store/s/")));
    EXPECT_EQ(etcd_.keys().size(), key_count);
  }
}

TEST_F(LeaderTest, RejectsEtcdRestoredFromBackup) {
  const auto backup = etcd_.keys();
  a_.journal.append(3, "three");
  a_.leader->wake();
  EXPECT_EQ(a_.run(milliseconds(400)), std::nullopt);
  b_.start();
  EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);  // the standby sees #3 too
  etcd_.keys() = backup;
  for (Host* host : {&a_, &b_}) {
    EXPECT_THAT(
        host->run(2 * kTtl).value_or(""),
        HasSubstr("etcd has term 1 and #2 for store 's', but this host has seen term 1 and #3"));
  }
}

TEST_F(LeaderTest, RejectsJournalWithMissingCommittedRecords) {
  etcd_.keys().erase(etcd_.keys().lower_bound("/vxs/store/s/journal/"));
  b_.start();
  EXPECT_THAT(b_.run(2 * kTtl).value_or(""),
              HasSubstr("ends at #0, but the last leader committed #2"));
}

TEST_F(LeaderTest, MirrorCannotUseNameOfHaStore) {
  b_.leader.emplace(b_.env, b_.options(LeaderOptions::Role::kMirror));
  EXPECT_THAT(b_.run(kTtl).value_or(""), HasSubstr("as an HA store: choose another name"));
}

TEST_F(LeaderTest, CommitsQueuedChangesWithOrWithoutJournal) {
  const auto start = [&](const std::string& journal_dir) {
    LeaderOptions options = b_.options(LeaderOptions::Role::kMirror);
    options.store = "b";
    options.journal_dir = journal_dir;
    b_.leader.emplace(b_.env, options);
    EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);
    ASSERT_TRUE(b_.leader->is_active());
  };
  const auto value = [&](const std::string& key) { return etcd_.read({.from = key})->keys; };
  b_.journal.begin_segment(1, 11);
  b_.journal.append(1, "one");
  start("/d");
  b_.journal.append(2, "two");
  b_.leader->queue_changes({.deleted_prefixes = {}, .puts = {{"/x", "1"}, {"/y", "2"}}});
  b_.leader->resign();
  EXPECT_EQ(b_.run(milliseconds(50)), "exited");
  EXPECT_EQ(value("/x").at(0).value, "1");
  EXPECT_EQ(b_.leader->key().seq, 2u);  // the last record was uploaded too

  b_.leader_marker.reset();
  start("");
  EXPECT_EQ(value("/vxs/store/b/journal/segment-0000000001/0000000000").size(), 0u);
  b_.leader->queue_changes({.deleted_prefixes = {"/x"}, .puts = {}});
  EXPECT_TRUE(b_.leader->has_queued_changes());
  EXPECT_EQ(b_.run(milliseconds(5)), std::nullopt);
  EXPECT_FALSE(b_.leader->has_queued_changes());
  EXPECT_TRUE(value("/x").empty());
  EXPECT_EQ(value("/y").size(), 1u);
  const auto heartbeat = b_.leader->key().heartbeat;
  EXPECT_EQ(b_.run(kTtl), std::nullopt);
  EXPECT_THAT(b_.leader->key().heartbeat - heartbeat,
              testing::AllOf(testing::Ge(5u), testing::Le(7u)));
}

TEST_F(LeaderTest, FailsOverOnlyIfFencingSucceeds) {
  b_.start();
  Time& now = b_.now;
  bool fence_requested = false;
  for (const Time end = now + 2 * kTtl; now < end && !fence_requested; now += milliseconds(1)) {
    const Action action = b_.leader->next_action(now, "t");
    if (const auto* read = std::get_if<ReadRequest>(&action))
      b_.leader->on_reply(now, now, etcd_.read(*read));
    if (const auto* fence = std::get_if<Fence>(&action)) {
      fence_requested = true;
      EXPECT_EQ(fence->previous_leader.host, "a");
      b_.leader->on_fence_result(now, false);
    }
  }
  EXPECT_TRUE(fence_requested);
  EXPECT_EQ(b_.run(kTtl / 2), std::nullopt);
  EXPECT_FALSE(b_.leader->is_active());
  EXPECT_EQ(b_.run(kTtl), std::nullopt);  // the second fencing attempt succeeds
  EXPECT_TRUE(b_.leader->is_active());
}

TEST(LeaderKeyTest, RoundTripsAsTextAndIgnoresUnknownFields) {
  const LeaderKey key{.host = "a",
                      .id = "5f3a",
                      .term = 12,
                      .heartbeat = 3456,
                      .seq = 1234,
                      .state = LeaderKey::State::kServing,
                      .time = "2026-12-19T23:00:01Z"};
  const std::string text =
      "format=2 host=a id=5f3a term=12 heartbeat=3456 seq=1234 state=serving "
      "time=2026-12-19T23:00:01Z";
  EXPECT_EQ(format_leader_key(key), text);
  EXPECT_EQ(parse_leader_key(text + " new=1"), key);
  for (const char* bad :
       {"", "format=2 host=a", "format=2 host=a id=b term=x state=serving",
        "format=2 host=a id=b term=1 state=unknown", "format=2 id=b term=1 state=serving",
        "host=a id=b term=1 state=serving", "format=3 host=a id=b term=1 state=serving"}) {
    EXPECT_EQ(parse_leader_key(bad), std::nullopt) << bad;
  }
}

TEST(LinearizableTest, AcceptsValidAndRejectsInvalidHistories) {
  const auto write = [](std::uint64_t value, std::int64_t begin, std::int64_t end) {
    return Operation{.key = 0, .value = value, .begin = begin, .end = end, .is_write = true};
  };
  const auto read = [](std::uint64_t value, std::int64_t begin, std::int64_t end) {
    return Operation{.key = 0, .value = value, .begin = begin, .end = end, .is_write = false};
  };
  EXPECT_EQ(find_violation({write(1, 1, 2), read(1, 3, 4), write(2, 5, 6), read(2, 7, 8)}), "");
  EXPECT_EQ(find_violation({read(0, 1, 2), write(1, 1, 9), read(1, 3, 4), read(1, 5, 6)}), "");
  // Concurrent writes may take effect in either order.
  EXPECT_EQ(find_violation({write(1, 1, 5), write(2, 1, 5), read(1, 6, 7)}), "");
  // A write with an unknown outcome may take effect later, or never.
  EXPECT_EQ(find_violation({write(1, 1, kNever), read(0, 2, 3), read(1, 4, 5)}), "");
  EXPECT_EQ(find_violation({write(1, 1, kNever), read(0, 2, 3), read(0, 8, 9)}), "");

  EXPECT_NE(find_violation({write(1, 1, 2), write(2, 3, 4), read(1, 5, 6)}), "");
  EXPECT_NE(find_violation({write(1, 1, 2), read(0, 3, 4)}), "");
  EXPECT_NE(find_violation({write(1, 1, kNever), read(1, 2, 3), read(0, 4, 5)}), "");
  EXPECT_NE(
      find_violation({write(1, 1, 9), write(2, 1, 9), read(1, 2, 3), read(2, 4, 5), read(1, 6, 7)}),
      "");
  EXPECT_NE(find_violation({write(1, 1, 2), read(1, 9, 10), write(2, 4, 5)}), "");
  EXPECT_NE(find_violation({read(1, 1, 2), write(1, 3, 4)}), "");
}

// Uploading a 30 MB checkpoint takes 480 transactions. Records that are written in the meantime
// must not wait for it.
TEST_F(LeaderTest, LargeCheckpointDelaysWritesByAtMostFourTransactions) {
  a_.journal.checkpoint(2, 5, std::string(30'000'000, 'c'));
  Seq seq = 2;
  int transactions = 0, max_waits = 0, waits = -1;
  for (Time now = a_.now; waits != 0 || seq < 300; now += milliseconds(1)) {
    Action action = a_.leader->next_action(now, "t");
    auto* const commit = std::get_if<Commit>(&action);
    ASSERT_TRUE(commit != nullptr || std::holds_alternative<Wait>(action));
    if (commit == nullptr) continue;
    // Worst case: the write arrives just after a transaction has been sent.
    if (seq < 300 && a_.leader->lease().seq == seq) {
      ++seq;
      a_.journal.append(seq, std::string(seq * 100, 'r'));
      a_.leader->wake();
      waits = 0;
    }
    a_.leader->on_reply(now, now, etcd_.commit(*commit->transaction));
    ++transactions;
    max_waits = std::max(max_waits, ++waits);
    if (a_.leader->lease().seq == seq) waits = 0;
  }
  EXPECT_GT(transactions, 480);
  std::printf("longest wait: %d of %d transactions\n", max_waits, transactions);
  EXPECT_LE(max_waits, 4);
}

}  // namespace
}  // namespace vxs::test
