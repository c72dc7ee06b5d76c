// Unit tests of the Leader state machine, using an in-memory etcd that replies immediately. Also
// tests the leader key format and the linearizability checker.
#include "replication/writer/writer.hh"

#include <gmock/gmock.h>

#include <algorithm>
#include <cstdio>

#include "tests/fuzz/memory_env.hh"
#include "tests/replication/fake_etcd.hh"
#include "tests/replication/journal_maker.hh"
#include "tests/replication/linearizable.hh"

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

  WriterOptions options(WriterOptions::Role role = WriterOptions::Role::kServe) {
    return {.store = "s",
            .host = name,
            .id = name + std::to_string(++starts),
            .role = role,
            .ttl = kTtl,
            .interval = kTtl / 6,
            .journal_dir = "/d",
            .last = note,
            .local_seq = *last_seq(env, "/d")};
  }
  void start() { writer.emplace(env, options()); }

  // Executes the state machine's actions for `duration`, in steps of 1 ms. Returns nullopt if it is
  // still running, "end" if it has exited, and the reason if it has failed.
  std::optional<std::string> run(Time span) {
    for (const Time end = now + span; now < end; now += milliseconds(1)) {
      Action action = writer->next(now, "t");
      if (auto* refuse = std::get_if<Refuse>(&action)) return refuse->why;
      if (std::holds_alternative<End>(action)) return "end";
      if (auto* read = std::get_if<Read>(&action)) writer->answer(now, now, etcd.read(*read));
      if (auto* commit = std::get_if<Commit>(&action)) {
        writer->answer(now, now, etcd.commit(*commit->transaction));
      }
      if (std::get_if<Fence>(&action) != nullptr) writer->fenced(now, true);
      if (std::get_if<Install>(&action) != nullptr) install();
      if (auto* stop = std::get_if<Stop>(&action)) {
        stopped = stop->why;
        writer->stopped();
      }
      if (writer->is_serving()) note = writer->key();
    }
    return std::nullopt;
  }
  void install() {
    ++restores;
    const auto names = *env.list_directory("/d.new");
    for (const std::string& file : names) (void)env.rename_file("/d.new/" + file, "/d/" + file);
    writer->installed();
  }

  FakeEtcd& etcd;
  std::string name;
  fuzz::MemoryEnv env;
  JournalMaker journal{env, "/d"};
  std::optional<WriterKey> note;
  std::optional<Writer> writer;
  std::string stopped;
  Time now = milliseconds(100'000);
  int starts = 0, restores = 0;
};

class WriterTest : public testing::Test {
 protected:
  // Host a starts as the leader of a store that has two records.
  void SetUp() override {
    a_.start();
    EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
    EXPECT_TRUE(a_.writer->is_serving());
    a_.journal.begin_segment(1, 11);
    a_.journal.append(1, "one");
    a_.journal.append(2, "two");
    a_.writer->wake();
    EXPECT_EQ(a_.run(milliseconds(20)), std::nullopt);
    EXPECT_EQ(a_.writer->grant().seq, 2u);
  }

  FakeEtcd etcd_;
  Host a_{etcd_, "a"}, b_{etcd_, "b"};
};

TEST_F(WriterTest, FailsOverOnlyAfterTtlExpires) {
  b_.start();
  EXPECT_EQ(b_.run(kTtl - milliseconds(10)), std::nullopt);
  EXPECT_FALSE(b_.writer->is_serving());
  EXPECT_EQ(b_.run(milliseconds(200)), std::nullopt);
  EXPECT_TRUE(b_.writer->is_serving());
  EXPECT_EQ(b_.writer->grant().seq, 2u);
  EXPECT_EQ(b_.writer->key().epoch, 2u);
  // The old leader detects the failover on its next transaction.
  EXPECT_EQ(a_.run(milliseconds(200)), std::nullopt);
  EXPECT_THAT(a_.stopped, HasSubstr("b is now the leader of store 's' (term 2)"));
  EXPECT_FALSE(a_.writer->is_serving());
}

TEST_F(WriterTest, FailsOverImmediatelyAfterResignation) {
  a_.journal.append(3, "three");
  a_.writer->resign();
  EXPECT_EQ(a_.run(milliseconds(50)), "end");
  b_.start();
  EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);
  EXPECT_TRUE(b_.writer->is_serving());
  EXPECT_EQ(b_.writer->grant().seq, 3u);
}

TEST_F(WriterTest, RestartedLeaderResumesWithoutRestore) {
  a_.journal.append(3, "not copied yet");
  a_.start();
  EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  EXPECT_TRUE(a_.writer->is_serving());
  EXPECT_EQ(a_.restores, 1);  // only the initial start restored
  EXPECT_EQ(a_.writer->grant().seq, 3u);
}

TEST_F(WriterTest, WipedEtcdIsNotMistakenForEmptyStore) {
  etcd_.keys().clear();
  a_.start();
  EXPECT_EQ(a_.run(kTtl),
            "store 's' is missing from etcd, but this host has records up to #2: run `vxs fleet "
            "bootstrap s --journal-dir /d` on this host to upload them. To start with an empty "
            "store instead, remove that directory and the file `last-leader` in the state "
            "directory on every host");
  EXPECT_TRUE(etcd_.keys().empty());
  EXPECT_EQ(*last_seq(a_.env, "/d"), 2u);
}

// Regression test: a host that had only been a candidate created an empty store after restarting.
TEST_F(WriterTest, Bug_CandidateRemembersLastSeenLeaderKey) {
  const auto backup = etcd_.keys();
  a_.journal.append(3, "three");
  a_.writer->wake();
  EXPECT_EQ(a_.run(milliseconds(400)), std::nullopt);
  b_.start();
  EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);
  WriterOptions again = b_.options();
  again.seen = b_.writer->newest();
  etcd_.keys().clear();
  b_.writer.emplace(b_.env, again);
  EXPECT_THAT(b_.run(kTtl).value_or(""),
              HasSubstr("store 's' is missing from etcd, but a had records up to #3"));
  etcd_.keys() = backup;
  b_.writer.emplace(b_.env, again);
  EXPECT_THAT(b_.run(2 * kTtl).value_or(""), HasSubstr("etcd was probably restored from a backup"));
}

// Regression test: the bootstrapped store had a lower term than its host had already seen.
TEST_F(WriterTest, Bug_BootstrapUsesHigherTermThanHostHasSeen) {
  for (int starts = 0; starts < 3; ++starts) {
    a_.start();
    EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  }
  ASSERT_EQ(a_.writer->key().epoch, 4u);
  etcd_.keys().clear();
  a_.writer.emplace(a_.env, a_.options(WriterOptions::Role::kPut));
  a_.writer->resign();
  EXPECT_EQ(a_.run(kTtl), "end");
  EXPECT_EQ(a_.writer->key().epoch, 5u);
  a_.start();
  EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  EXPECT_TRUE(a_.writer->is_serving());
  EXPECT_EQ(a_.writer->grant().seq, 2u);
}

// Regression test: a host whose `ttl-ms` had not been raised yet deposed a healthy leader.
TEST_F(WriterTest, Bug_CandidateHonoursLongerTtlOfLeader) {
  WriterOptions patient = a_.options();
  patient.ttl = 5 * kTtl;
  patient.interval = patient.ttl / 6;
  a_.writer.emplace(a_.env, patient);
  EXPECT_EQ(a_.run(milliseconds(50)), std::nullopt);
  b_.start();
  EXPECT_EQ(b_.run(5 * kTtl - milliseconds(10)), std::nullopt);
  EXPECT_FALSE(b_.writer->is_serving());
  EXPECT_EQ(b_.run(milliseconds(200)), std::nullopt);
  EXPECT_TRUE(b_.writer->is_serving());
}

TEST_F(WriterTest, WipedEtcdStopsRunningLeader) {
  etcd_.keys().clear();
  EXPECT_THAT(a_.run(kTtl).value_or(""), HasSubstr("this host has records up to #2"));
  EXPECT_THAT(a_.stopped, HasSubstr("the leader key of store 's' is missing"));
}

TEST_F(WriterTest, RejectsFormat1StoreAndLeavesItUnchanged) {
  const std::string old_key = "/vxs/store/s/writer";
  etcd_.keys().erase(writer_key_name("s"));
  etcd_.keys()[old_key] = {old_key, "host=a id=1 epoch=1 beat=1 seq=2 state=serving", 1};
  const std::size_t key_count = etcd_.keys().size();
  using Role = WriterOptions::Role;
  for (const Role role : {Role::kCopy, Role::kServe, Role::kPut}) {
    b_.writer.emplace(b_.env, b_.options(role));
    EXPECT_THAT(b_.run(2 * kTtl).value_or(""),
                testing::AllOf(HasSubstr("unsupported format of store 's'"),
                               HasSubstr("etcdctl del --prefix /vxs/store/s/")));
    EXPECT_EQ(etcd_.keys().size(), key_count);
  }
}

TEST_F(WriterTest, RejectsEtcdRestoredFromBackup) {
  const auto backup = etcd_.keys();
  a_.journal.append(3, "three");
  a_.writer->wake();
  EXPECT_EQ(a_.run(milliseconds(400)), std::nullopt);
  b_.start();
  EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);  // the candidate sees #3 too
  etcd_.keys() = backup;
  for (Host* host : {&a_, &b_}) {
    EXPECT_THAT(
        host->run(2 * kTtl).value_or(""),
        HasSubstr("etcd has term 1 and #2 for store 's', but this host has seen term 1 and #3"));
  }
}

TEST_F(WriterTest, RejectsJournalWithMissingCommittedRecords) {
  etcd_.keys().erase(etcd_.keys().lower_bound("/vxs/store/s/journal/"));
  b_.start();
  EXPECT_THAT(b_.run(2 * kTtl).value_or(""),
              HasSubstr("ends at #0, but the last leader committed #2"));
}

TEST_F(WriterTest, MirrorCannotUseNameOfHaStore) {
  b_.writer.emplace(b_.env, b_.options(WriterOptions::Role::kCopy));
  EXPECT_THAT(b_.run(kTtl).value_or(""), HasSubstr("as an HA store: choose another name"));
}

TEST_F(WriterTest, CommitsQueuedChangesWithOrWithoutJournal) {
  const auto start = [&](const std::string& journal_dir) {
    WriterOptions options = b_.options(WriterOptions::Role::kCopy);
    options.store = "b";
    options.journal_dir = journal_dir;
    b_.writer.emplace(b_.env, options);
    EXPECT_EQ(b_.run(milliseconds(50)), std::nullopt);
    ASSERT_TRUE(b_.writer->is_serving());
  };
  const auto value = [&](const std::string& key) { return etcd_.read({.from = key})->keys; };
  b_.journal.begin_segment(1, 11);
  b_.journal.append(1, "one");
  start("/d");
  b_.journal.append(2, "two");
  b_.writer->add({.removed = {}, .puts = {{"/x", "1"}, {"/y", "2"}}});
  b_.writer->resign();
  EXPECT_EQ(b_.run(milliseconds(50)), "end");
  EXPECT_EQ(value("/x").at(0).value, "1");
  EXPECT_EQ(b_.writer->key().seq, 2u);  // the last record was uploaded too

  b_.note.reset();
  start("");
  EXPECT_EQ(value("/vxs/store/b/journal/segment-0000000001/0000000000").size(), 0u);
  b_.writer->add({.removed = {"/x"}, .puts = {}});
  EXPECT_TRUE(b_.writer->has_more());
  EXPECT_EQ(b_.run(milliseconds(5)), std::nullopt);
  EXPECT_FALSE(b_.writer->has_more());
  EXPECT_TRUE(value("/x").empty());
  EXPECT_EQ(value("/y").size(), 1u);
  const auto beat = b_.writer->key().beat;
  EXPECT_EQ(b_.run(kTtl), std::nullopt);
  EXPECT_THAT(b_.writer->key().beat - beat, testing::AllOf(testing::Ge(5u), testing::Le(7u)));
}

TEST_F(WriterTest, FailsOverOnlyIfFencingSucceeds) {
  b_.start();
  Time& now = b_.now;
  bool is_asked = false;
  for (const Time end = now + 2 * kTtl; now < end && !is_asked; now += milliseconds(1)) {
    const Action action = b_.writer->next(now, "t");
    if (const auto* read = std::get_if<Read>(&action))
      b_.writer->answer(now, now, etcd_.read(*read));
    if (const auto* fence = std::get_if<Fence>(&action)) {
      is_asked = true;
      EXPECT_EQ(fence->silent.host, "a");
      b_.writer->fenced(now, false);
    }
  }
  EXPECT_TRUE(is_asked);
  EXPECT_EQ(b_.run(kTtl / 2), std::nullopt);
  EXPECT_FALSE(b_.writer->is_serving());
  EXPECT_EQ(b_.run(kTtl), std::nullopt);  // the second fencing attempt succeeds
  EXPECT_TRUE(b_.writer->is_serving());
}

TEST(WriterKeyTest, RoundTripsAsTextAndIgnoresUnknownFields) {
  const WriterKey key{.host = "a",
                      .id = "5f3a",
                      .epoch = 12,
                      .beat = 3456,
                      .seq = 1234,
                      .state = WriterKey::State::kServing,
                      .time = "2026-12-19T23:00:01Z"};
  const std::string text =
      "format=2 host=a id=5f3a term=12 heartbeat=3456 seq=1234 state=serving "
      "time=2026-12-19T23:00:01Z";
  EXPECT_EQ(to_text(key), text);
  EXPECT_EQ(parse_writer_key(text + " new=1"), key);
  for (const char* bad :
       {"", "format=2 host=a", "format=2 host=a id=b term=x state=serving",
        "format=2 host=a id=b term=1 state=dancing", "format=2 id=b term=1 state=serving",
        "host=a id=b term=1 state=serving", "format=3 host=a id=b term=1 state=serving"}) {
    EXPECT_EQ(parse_writer_key(bad), std::nullopt) << bad;
  }
}

TEST(LinearizableTest, AcceptsValidAndRejectsInvalidHistories) {
  const auto write = [](std::uint64_t value, std::int64_t begin, std::int64_t end) {
    return Operation{.key = 0, .value = value, .begin = begin, .end = end, .is_write = true};
  };
  const auto read = [](std::uint64_t value, std::int64_t begin, std::int64_t end) {
    return Operation{.key = 0, .value = value, .begin = begin, .end = end, .is_write = false};
  };
  EXPECT_EQ(violation({write(1, 1, 2), read(1, 3, 4), write(2, 5, 6), read(2, 7, 8)}), "");
  EXPECT_EQ(violation({read(0, 1, 2), write(1, 1, 9), read(1, 3, 4), read(1, 5, 6)}), "");
  // Concurrent writes may take effect in either order.
  EXPECT_EQ(violation({write(1, 1, 5), write(2, 1, 5), read(1, 6, 7)}), "");
  // A write with an unknown outcome may take effect later, or never.
  EXPECT_EQ(violation({write(1, 1, kNever), read(0, 2, 3), read(1, 4, 5)}), "");
  EXPECT_EQ(violation({write(1, 1, kNever), read(0, 2, 3), read(0, 8, 9)}), "");

  EXPECT_NE(violation({write(1, 1, 2), write(2, 3, 4), read(1, 5, 6)}), "");
  EXPECT_NE(violation({write(1, 1, 2), read(0, 3, 4)}), "");
  EXPECT_NE(violation({write(1, 1, kNever), read(1, 2, 3), read(0, 4, 5)}), "");
  EXPECT_NE(
      violation({write(1, 1, 9), write(2, 1, 9), read(1, 2, 3), read(2, 4, 5), read(1, 6, 7)}), "");
  EXPECT_NE(violation({write(1, 1, 2), read(1, 9, 10), write(2, 4, 5)}), "");
  EXPECT_NE(violation({read(1, 1, 2), write(1, 3, 4)}), "");
}

// Uploading a 30 MB checkpoint takes 480 transactions. Records that are written in the meantime
// must not wait for it.
TEST_F(WriterTest, LargeCheckpointDelaysWritesByAtMostFourTransactions) {
  a_.journal.checkpoint(2, 5, std::string(30'000'000, 'c'));
  Seq seq = 2;
  int transactions = 0, longest = 0, waits = -1;
  for (Time now = a_.now; waits != 0 || seq < 300; now += milliseconds(1)) {
    Action action = a_.writer->next(now, "t");
    auto* const commit = std::get_if<Commit>(&action);
    ASSERT_TRUE(commit != nullptr || std::holds_alternative<Wait>(action));
    if (commit == nullptr) continue;
    // Worst case: the write arrives just after a transaction has been sent.
    if (seq < 300 && a_.writer->grant().seq == seq) {
      ++seq;
      a_.journal.append(seq, std::string(seq * 100, 'r'));
      a_.writer->wake();
      waits = 0;
    }
    a_.writer->answer(now, now, etcd_.commit(*commit->transaction));
    ++transactions;
    longest = std::max(longest, ++waits);
    if (a_.writer->grant().seq == seq) waits = 0;
  }
  EXPECT_GT(transactions, 480);
  std::printf("%d transactions at most, of %d\n", longest, transactions);
  EXPECT_LE(longest, 4);
}

}  // namespace
}  // namespace vxs::test
