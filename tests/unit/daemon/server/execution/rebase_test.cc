// Open transactions keep old versions of the tree in memory. These tests check that the versions
// are freed by rebasing at a bounded rate, from tick() and never while a request is being executed.
#include <algorithm>

#include "daemon/server/server_status.hh"
#include "tests/support/daemon/core_fixture.hh"
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

daemon::ServerOptions options_with_limits(transactions::SnapshotLimits limits) {
  daemon::ServerOptions options;
  options.snapshot_limits = limits;
  return options;
}

class BaseCountLimit : public CoreTest {
 protected:
  explicit BaseCountLimit(FakeJournal::Mode mode = FakeJournal::Mode::kImmediate)
      : CoreTest(mode, options_with_limits({.bases = 4})) {}

  // Starts transactions on `others`, each with a different base version, until the limit on bases
  // is exceeded.
  void start_on_many_versions(daemon::Connection& others) {
    for (int i = 0; i < 10; ++i) {
      send_request(others, wire::kTransactionStart, zstrings({""}));
      server.end_iteration();
      send_request(others, wire::kWrite, zstrings({"/other"}) + std::to_string(i));
      journal.mark_durable(journal.last_seq());
      server.end_iteration();
    }
    (void)take_output(others);
  }
};

// Regression test: a TRANSACTION_START that created the 65th base version caused the transactions
// on the oldest base version to be rebased. Each cheap request could thus make the daemon replay
// tens of thousands of requests from another guest's transaction while all other clients waited.
TEST_F(BaseCountLimit, Bug_TransactionStartDoesNotRebaseOtherTransactions) {
  auto& slow = connect();
  auto& others = connect();
  const auto id = start(slow);
  const Seq base = slow.branches.at(id)->base_seq();
  start_on_many_versions(others);
  EXPECT_EQ(slow.branches.at(id)->base_seq(), base);
  (void)server.tick();
  EXPECT_EQ(slow.branches.at(id)->base_seq(), head.seq());
}

class BaseCountLimitWithQuorum : public BaseCountLimit {
 protected:
  BaseCountLimitWithQuorum() : BaseCountLimit(FakeJournal::Mode::kDeferred) {}
};

// Regression test: the same rebase happened in every loop iteration that made a record durable.
TEST_F(BaseCountLimitWithQuorum, Bug_EndOfIterationDoesNotRebaseTransactions) {
  auto& slow = connect();
  auto& others = connect();
  const auto id = start(slow);
  const Seq base = slow.branches.at(id)->base_seq();
  start_on_many_versions(others);
  EXPECT_EQ(slow.branches.at(id)->base_seq(), base);
  (void)server.tick();
  EXPECT_EQ(slow.branches.at(id)->base_seq(), head.seq());
}

class RebaseStepLimit : public CoreTest {
 protected:
  RebaseStepLimit()
      : CoreTest(FakeJournal::Mode::kImmediate,
                 options_with_limits({.age_us = 1000, .steps = 50})) {}
};

TEST_F(RebaseStepLimit, TickStaysWithinStepBudget) {
  auto& client = connect();
  auto& writer = connect();
  std::vector<std::uint32_t> ids;
  for (int i = 0; i < 10; ++i) {
    ids.push_back(start(client));
    for (int k = 0; k < 24; ++k) (void)read(client, "/none", ids.back());
  }
  EXPECT_EQ(write(writer, "/a", "1"), "OK");
  clock.now_us += 1000;
  const auto rebased_count = [&] {
    return std::count_if(ids.begin(), ids.end(),
                         [&](auto id) { return client.branches.at(id)->base_seq() == head.seq(); });
  };
  for (int ticks = 1; ticks <= 5; ++ticks) {
    EXPECT_EQ(server.tick(), ticks < 5);
    EXPECT_EQ(rebased_count(), 2 * ticks);
  }
}

class SnapshotMemoryLimit : public CoreTest {
 protected:
  static constexpr std::size_t kLimit = 1U << 20;
  SnapshotMemoryLimit()
      : CoreTest(FakeJournal::Mode::kImmediate, options_with_limits({.bytes = kLimit})) {}
};

// Memory is bounded by the limit plus the data written between two ticks (here 200 nodes, in
// directories of 50).
TEST_F(SnapshotMemoryLimit, TicksBoundMemoryOfThousandTransactions) {
  constexpr int kNodes = 2000;
  constexpr int kWritesPerTick = 200;
  constexpr std::size_t kBytesPerTick = 256 * 1024;
  auto& writer = connect();
  auto& client = connect();
  const auto rewrite = [&](int node, char fill) {
    const std::string path = "/d/" + std::to_string(node / 50) + "/" + std::to_string(node);
    ASSERT_EQ(write(writer, path, std::string(100, fill)), "OK");
  };
  for (int i = 0; i < kNodes; ++i) rewrite(i, 'x');
  const std::size_t baseline_bytes = stats.total_bytes;
  std::size_t peak_bytes = 0;
  for (int round = 0; round < 100; ++round) {
    for (int i = 0; i < kNodes; ++i) {
      if (i % kWritesPerTick == 0) {
        EXPECT_EQ(read(client, "/d/1/60", start(client)).size(), 100U);
      }
      rewrite(i, static_cast<char>('a' + round % 26));
      peak_bytes = std::max(peak_bytes, head.snapshot_bytes());
      if (i % kWritesPerTick == 0) (void)server.tick();
    }
  }
  EXPECT_EQ(server.branch_count(), 1000U);
  EXPECT_LE(peak_bytes, kLimit + kBytesPerTick);
  EXPECT_LE(stats.total_bytes, baseline_bytes + kLimit + kBytesPerTick);
  server.remove_connection(client);
  EXPECT_EQ(head.snapshot_bytes(), 0U);
}

class SnapshotMemoryOverLimit : public CoreTest {
 protected:
  SnapshotMemoryOverLimit()
      : CoreTest(FakeJournal::Mode::kImmediate,
                 options_with_limits({.bytes = 16 * 1024, .steps = 2})) {}
};

TEST_F(SnapshotMemoryOverLimit, RebasesInStepsUntilBelowLimit) {
  auto& writer = connect();
  auto& client = connect();
  for (int i = 0; i < 64; ++i) {
    (void)read(client, "/none", start(client));
    // Each base retains a different value.
    const std::string value(4000, static_cast<char>('a' + i % 26));
    ASSERT_EQ(write(writer, "/large", value), "OK");
  }
  const std::size_t before = head.snapshot_bytes();
  EXPECT_GT(before, 63U * 4000);
  EXPECT_TRUE(server.tick());  // still over the limit
  EXPECT_LT(head.snapshot_bytes(), before);
  int extra_steps = 0;
  while (server.rebase_old_transactions()) ASSERT_LT(++extra_steps, 100);
  EXPECT_LE(head.snapshot_bytes(), 16U * 1024);
}

TEST_F(RebaseStepLimit, TransactionMayEndWhileItIsBeingRebased) {
  auto& client = connect();
  for (const char* outcome : {"T", "F"}) {
    const auto id = start(client);
    for (int i = 0; i < 200; ++i) ASSERT_EQ(read(client, fmt::format("/n{}", i), id), "ENOENT");
    const auto other = start(client);
    ASSERT_EQ(write(client, "/other", outcome), "OK");
    clock.now_us += 1000;
    while (!client.branches.at(id)->is_rebasing()) ASSERT_TRUE(server.rebase_old_transactions());
    ASSERT_TRUE(server.rebase_old_transactions());
    ASSERT_EQ(write(client, "/result", outcome, id), "OK");
    EXPECT_EQ(end(client, id, outcome), "OK");
    clock.now_us += 1000;
    EXPECT_FALSE(server.rebase_old_transactions());
    EXPECT_EQ(client.branches.at(other)->base_seq(), head.seq());
    EXPECT_EQ(end(client, other), "OK");
    EXPECT_EQ(read(client, "/result"), "T");
  }
}

class SingleBase : public CoreTest {
 protected:
  SingleBase()
      : CoreTest(FakeJournal::Mode::kImmediate, options_with_limits({.bases = 1, .steps = 50})) {}
};

// An unfinished rebase would retain a second working tree.
TEST_F(SingleBase, RebaseFinishesAlthoughItsCauseHasEnded) {
  auto& client = connect();
  const auto id = start(client);
  for (int i = 0; i < 200; ++i) ASSERT_EQ(read(client, fmt::format("/n{}", i), id), "ENOENT");
  ASSERT_EQ(write(client, "/other", "1"), "OK");
  const auto other = start(client);
  ASSERT_TRUE(server.rebase_old_transactions());
  ASSERT_TRUE(client.branches.at(id)->is_rebasing());
  ASSERT_EQ(end(client, other), "OK");
  while (server.rebase_old_transactions()) continue;
  EXPECT_FALSE(client.branches.at(id)->is_rebasing());
  EXPECT_EQ(client.branches.at(id)->base_seq(), head.seq());
}

class SnapshotBaseline : public CoreTest {
 protected:
  SnapshotBaseline()
      : CoreTest(FakeJournal::Mode::kImmediate, options_with_limits({.bytes = 50'000})) {}

  void write_nodes(const std::string& directory, int count, char fill, std::uint32_t tx_id = 0) {
    for (int i = 0; i < count; ++i) {
      ASSERT_EQ(write(client, fmt::format("{}/{}", directory, i), std::string(2000, fill), tx_id),
                "OK");
    }
  }
  void rebase() {
    while (server.rebase_old_transactions()) continue;
  }

  daemon::Connection& client = connect();
};

// Regression test: the memory of a large transaction stayed exempt from the limit after it ended.
TEST_F(SnapshotBaseline, Bug_EndedTransactionDoesNotRaiseTheLimit) {
  const auto large = start(client);
  write_nodes("/large", 200, 'a', large);
  write_nodes("/nodes", 50, 'a');
  rebase();
  ASSERT_EQ(end(client, large, "F"), "OK");
  rebase();

  const auto id = start(client);
  write_nodes("/nodes", 50, 'b');
  rebase();
  EXPECT_EQ(client.branches.at(id)->base_seq(), head.seq());
}

TEST_F(SnapshotBaseline, StatusReportsOnlyTheMemoryOfOldVersions) {
  write_nodes("/unchanged", 50, 'a');
  write_nodes("/rewritten", 5, 'a');
  (void)start(client);
  write_nodes("/rewritten", 5, 'b');
  const auto bytes = daemon::server_status(server).snapshot_bytes;
  EXPECT_GE(bytes, 5 * 2000U);
  EXPECT_LT(bytes, 10 * 2000U);
}

class SupersededNodes : public QuotaTest {
 protected:
  SupersededNodes()
      : QuotaTest(FakeJournal::Mode::kImmediate,
                  options_with_limits({.bases = 10'000, .bytes = 100'000, .steps = 10})) {}
  static constexpr protocol::Header kWrite{.type = wire::kWrite};
};

TEST_F(SupersededNodes, GuestThatFillsOldVersionsFreesThemBeforeItsNextRequest) {
  auto& bystander = make_guest(6);
  int writes = 0;
  for (; server.prepare(guest, kWrite, ""); ++writes) {
    ASSERT_LT(writes, 600);
    (void)start(dom0);
    ASSERT_EQ(write(guest, "a", fmt::format("{:x<2000}", writes)), "OK");
  }
  EXPECT_GT(writes, 300) << "a guest may supersede a MiB without waiting";
  EXPECT_TRUE(server.prepare(bystander, kWrite, ""));
  for (int calls = 0; !server.prepare(guest, kWrite, ""); ++calls) ASSERT_LT(calls, 600);
  EXPECT_LE(head.old_version_bytes(), 100'000U);

  clock.now_us += transactions::SnapshotLimits().age_us;
  while (server.rebase_old_transactions()) continue;
  EXPECT_TRUE(server.prepare(guest, kWrite, ""));
  for (int i = 0; i < 2; ++i) ASSERT_EQ(write(guest, "a", "small"), "OK");
  EXPECT_EQ(guest.account->superseded().last_seq, head.seq() - 1) << "the second is in place";
  for (int i = 0; i < 200; ++i) {
    (void)start(dom0);
    ASSERT_EQ(write(bystander, "a", fmt::format("{:x<2000}", i)), "OK");
  }
  EXPECT_TRUE(server.prepare(guest, kWrite, "")) << "its own old versions are gone";
}

TEST_F(SupersededNodes, EachClientIsListedWithTheStartOfItsOldestTransaction) {
  const std::int64_t first_us = clock.now_us;
  for (auto* client : {&guest, &dom0, &guest}) {
    (void)start(*client);
    clock.now_us += 10;
  }
  (void)connect();
  using Open = std::vector<std::pair<const daemon::Connection*, std::int64_t>>;
  EXPECT_EQ(server.open_transactions(), (Open{{&dom0, first_us + 10}, {&guest, first_us}}));
}

}  // namespace
}  // namespace vxs::test
