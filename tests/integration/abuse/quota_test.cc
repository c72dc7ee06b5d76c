// Tests that a guest cannot make the daemon store more than its quotas allow.
//
// IDs in test names, such as J3 or G2, refer to docs/internals/conformance.md.
#include <algorithm>
#include <atomic>
#include <cstdlib>

#include "tests/integration/abuse/fixture.hh"

namespace vxs::abuse {
namespace {

using testing::AnyOf;

class Quota : public Abuse {
 protected:
  void SetUp() override {
    Abuse::SetUp();
    add_guest(kBadDomid);
  }
  FakeGuest& bad_guest() { return guest(kBadDomid); }

  /// Creates nodes until a request fails, and returns the number created.
  static int fill_node_quota(FakeGuest& guest, const std::string& prefix) {
    int created = 0;
    while (created < 10000) {
      const std::string directory = prefix + std::to_string(created / 100);
      const std::string reply = created % 100 == 0
                                    ? mkdir(guest, directory)
                                    : mkdir(guest, directory + "/" + std::to_string(created));
      if (reply != kOk) {
        EXPECT_EQ(reply, "!ENOSPC");
        break;
      }
      ++created;
    }
    return created;
  }
};

TEST_F(Quota, J3_XSA206_Dom0TransactionCommitsDespiteSixteenConflictingGuests) {
  constexpr std::uint32_t kFirstDomid = 20;
  constexpr std::uint32_t kAttackers = 16;
  constexpr milliseconds kGuardPeriod{50};  // see daemon/server/quotas/fairness.hh
  ASSERT_EQ(write(dom0(), "/contended", "0"), kOk);
  ASSERT_EQ(set_perms(dom0(), "/contended", "b0"), kOk);
  for (std::uint32_t i = 0; i < kAttackers; ++i) add_guest(kFirstDomid + i);
  WireClient toolstack(daemon().socket_path());
  int max_attempts = 0;
  milliseconds longest{};
  const std::string request = encode({kWrite, 1, 0, zstrings({"/contended"}) + "x"});
  std::uint32_t iteration = 0;
  std::atomic<bool> stop = false;
  std::thread attack_thread([&] {
    while (!stop) {
      FakeGuest& attacker = guest(kFirstDomid + iteration++ % kAttackers);
      attacker.send_some(request);
      while (attacker.receive(milliseconds(0))) {
      }
    }
  });
  for (int round = 0; round < 10; ++round) {
    const auto begin = steady_clock::now();
    int attempts = 0;
    for (std::string reply = "!EAGAIN"; reply == "!EAGAIN" && attempts < 100 &&
                                        steady_clock::now() - begin <= 2 * kDefaultTimeout;) {
      const auto guard_deadline = steady_clock::now() + kGuardPeriod;
      const std::uint32_t tx = start_tx(toolstack);
      for (int i = 0; i < 3; ++i) {
        (void)read(toolstack, "/contended", tx);
        (void)write(toolstack, "/contended", std::to_string(i), tx);
      }
      reply = commit(toolstack, tx);
      // The daemon protects a retried transaction from guest writes for only kGuardPeriod. On a
      // busy machine an attempt may take longer and then conflict, so do not count such attempts.
      if (steady_clock::now() < guard_deadline) ++attempts;
    }
    max_attempts = std::max(max_attempts, attempts);
    longest =
        std::max(longest, std::chrono::duration_cast<milliseconds>(steady_clock::now() - begin));
  }
  stop = true;
  attack_thread.join();
  std::printf("  at most %d attempts and %ld ms\n", max_attempts,
              static_cast<long>(longest.count()));
  EXPECT_LE(max_attempts, 10);
  EXPECT_LE(longest, kDefaultTimeout);
  ASSERT_EQ(rm(dom0(), "/contended"), kOk);
}

TEST_F(Quota, J5_XSA272_AllNodeCreationIsCounted) {
  const int created = fill_node_quota(bad_guest(), "n");
  EXPECT_EQ(created, 8191) << "the domain path also counts towards the limit of 8192";
  EXPECT_EQ(write(bad_guest(), "more", "v"), "!ENOSPC");
  EXPECT_EQ(mkdir(bad_guest(), "more/and/more"), "!ENOSPC");
  const std::uint32_t tx = start_tx(bad_guest());
  EXPECT_EQ(write(bad_guest(), "in/a/transaction", "v", tx), "!ENOSPC");
  EXPECT_THAT(commit(bad_guest(), tx), AnyOf(kOk, "!ENOMEM", "!ENOSPC"));
  EXPECT_EQ(read(bad_guest(), "in"), "!ENOENT");
  // The guest can still modify and remove its existing nodes.
  EXPECT_EQ(write(bad_guest(), "n0", "v"), kOk);
  EXPECT_EQ(rm(bad_guest(), "n0"), kOk);
  EXPECT_EQ(write(bad_guest(), "more", "v"), kOk);
  measure_during(
      [&] { (void)mkdir(bad_guest(), "again/and/again"), (void)rm(bad_guest(), "again"); });
}

TEST_F(Quota, J12_XSA352_GuestCannotChangeNodeOwner) {
  ASSERT_EQ(write(bad_guest(), "gift", "v"), kOk);
  measure_during([&] {
    EXPECT_EQ(set_perms(bad_guest(), "gift", "n1"), "!EPERM");
    EXPECT_EQ(set_perms(bad_guest(), "gift", "n0"), "!EPERM");
    const std::uint32_t tx = start_tx(bad_guest());
    EXPECT_EQ(set_perms(bad_guest(), "gift", "n1", tx), "!EPERM");
    EXPECT_THAT(commit(bad_guest(), tx), AnyOf(kOk, "!ENOMEM"));
  });
  EXPECT_EQ(call(dom0(), kGetPerms, {domain_path(kBadDomid, "/gift")}), zstrings({"n2"}));
}

TEST_F(Quota, J13_XSA353_OnlyDom0CanAccessRoot) {
  measure_during([&] {
    EXPECT_EQ(write(bad_guest(), "/", "v"), "!EACCES");
    EXPECT_EQ(mkdir(bad_guest(), "/new"), "!EACCES");
    EXPECT_EQ(rm(bad_guest(), "/"), "!EACCES");
    EXPECT_THAT(set_perms(bad_guest(), "/", "b0"), AnyOf("!EACCES", "!EPERM"));
    EXPECT_THAT(set_perms(bad_guest(), "/", "n2"), AnyOf("!EACCES", "!EPERM"));
    EXPECT_EQ(call(bad_guest(), kDirectory, {"/"}), "!EACCES");
  });
}

TEST_F(Quota, J14_XSA326_UnreadEventsStayWithinMemoryQuota) {
  ASSERT_EQ(mkdir(dom0(), "/watched"), kOk);
  ASSERT_EQ(set_perms(dom0(), "/watched", "r0"), kOk);
  for (int i = 0; i < 100; ++i) {
    ASSERT_EQ(watch(bad_guest(), "/watched", std::string(2000, 't') + std::to_string(i)), kOk);
    (void)bad_guest().drain();
  }
  WireClient toolstack(daemon().socket_path());
  int iteration = 0;
  measure_during([&] {
    const std::string path = "/watched/" + std::to_string(iteration++ % 2000);
    EXPECT_EQ(write(toolstack, path, "v"), kOk);
  });
  // Once the guest reads, it receives the queued events and can continue.
  while (bad_guest().receive(milliseconds(200))) {
  }
  EXPECT_EQ(write(bad_guest(), "alive", "v"), kOk);
  ASSERT_EQ(rm(dom0(), "/watched"), kOk);
}

TEST_F(Quota, J14_XSA326_UnreadRepliesThrottleRing) {
  ASSERT_EQ(write(bad_guest(), "large", std::string(2000, 'v')), kOk);
  const std::string request = encode({kRead, 1, 0, zstrings({"large"})});
  long sent = 0;
  std::string unsent;
  measure_during([&] {
    if (unsent.empty()) unsent = request, ++sent;
    unsent.erase(0, bad_guest().send_some(unsent));
    // Delay: paces the load.
    std::this_thread::sleep_for(microseconds(100));
  });
  EXPECT_LT(sent, 200) << "the daemon kept reading requests despite unread replies";
  for (long remaining = unsent.empty() ? sent : sent - 1; remaining > 0; --remaining) {
    ASSERT_TRUE(bad_guest().receive()) << remaining << " replies are missing";
  }
  if (!unsent.empty()) {
    bad_guest().send_bytes(unsent);
    (void)bad_guest().receive();
  }
  EXPECT_EQ(write(bad_guest(), "alive", "v"), kOk);
}

TEST_F(Quota, J29_XSA440_NodesRemovedByTwoTransactionsAreCountedOnce) {
  for (int i = 0; i < 50; ++i) ASSERT_EQ(mkdir(bad_guest(), "r" + std::to_string(i)), kOk);
  const std::uint32_t first = start_tx(bad_guest()), second = start_tx(bad_guest());
  for (const std::uint32_t tx : {first, second}) {
    for (int i = 0; i < 50; ++i) ASSERT_EQ(rm(bad_guest(), "r" + std::to_string(i), tx), kOk);
  }
  EXPECT_EQ(commit(bad_guest(), first), kOk);
  EXPECT_THAT(commit(bad_guest(), second), AnyOf(kOk, "!EAGAIN"));
  EXPECT_EQ(fill_node_quota(bad_guest(), "n"), 8191);
}

TEST_F(Quota, J14_XSA326_LimitsTransactionSizeAndCount) {
  std::vector<std::uint32_t> open_txs;
  while (const std::uint32_t tx = start_tx(bad_guest())) open_txs.push_back(tx);
  EXPECT_EQ(open_txs.size(), 64U);
  int accepted = 0;
  std::string reply = kOk;
  for (; accepted < 2000 && reply != "!ENOSPC"; ++accepted) {
    reply = read(bad_guest(), "no/" + std::to_string(accepted), open_txs[0]);
  }
  EXPECT_LE(accepted, 1026);
  EXPECT_EQ(commit(bad_guest(), open_txs[0]), "!ENOMEM");
  for (std::size_t i = 1; i < open_txs.size(); ++i)
    EXPECT_EQ(commit(bad_guest(), open_txs[i]), kOk);
  measure_during([&] {
    const std::uint32_t tx = start_tx(bad_guest());
    for (int i = 0; i < 50; ++i) (void)write(bad_guest(), "t/" + std::to_string(i), "v", tx);
    EXPECT_EQ(call(bad_guest(), kTransactionEnd, {"F"}, tx), kOk);
  });
}

TEST_F(Quota, J14_XSA326_MemoryQuotaReturnsEnomem) {
  ASSERT_EQ(call(dom0(), kSetQuota, {"2", "memory", "60000"}), kOk);
  std::string reply = kOk;
  int created = 0;
  for (; created < 900 && reply == kOk; ++created) {
    reply = write(bad_guest(), "m" + std::to_string(created), std::string(1500, 'v'));
  }
  EXPECT_EQ(reply, "!ENOMEM");
  EXPECT_LE(created, 45);
  EXPECT_EQ(watch(bad_guest(), "w", std::string(3000, 't')), "!ENOMEM");
  EXPECT_EQ(rm(bad_guest(), "m0"), kOk) << "removing a node must always be allowed";
  measure_during([&] { (void)write(bad_guest(), "m-more/and/more", std::string(1900, 'v')); });
}

TEST_F(Quota, J24_XSA483_ReusedDomidStartsWithZeroUsage) {
  for (int instance = 0; instance < 3; ++instance) {
    EXPECT_EQ(fill_node_quota(bad_guest(), "n"), 8191) << instance;
    for (int i = 0; i < 512; ++i) {
      ASSERT_EQ(watch(bad_guest(), "w", std::to_string(i)), kOk) << instance << ' ' << i;
    }
    destroy(kBadDomid);
    rm(dom0(), domain_path(kBadDomid));
    add_guest(kBadDomid);
  }
}

TEST_F(Quota, G2_AllowsExactlyTheLimit) {
  for (int i = 0; i < 512; ++i) ASSERT_EQ(watch(bad_guest(), "w", std::to_string(i)), kOk) << i;
  EXPECT_EQ(watch(bad_guest(), "w", "one more"), "!ENOSPC");
  for (int i = 0; i < 64; ++i) ASSERT_NE(start_tx(bad_guest()), 0U) << i;
  EXPECT_EQ(call(bad_guest(), kTransactionStart, {""}), "!ENOSPC");
  EXPECT_EQ(call(bad_guest(), kResetWatches, {""}), kOk);
  ASSERT_EQ(write(bad_guest(), "p", "v"), kOk);
  EXPECT_EQ(set_perms(bad_guest(), "p", "n2 r0 r1 r3 r4"), kOk);
  EXPECT_EQ(set_perms(bad_guest(), "p", "n2 r0 r1 r3 r4 r5"), "!ENOSPC");
  // The overhead is 16 bytes for the node and 8 for its single permission entry.
  EXPECT_EQ(write(bad_guest(), "s", std::string(2048 - 24, 'v')), kOk);
  EXPECT_EQ(write(bad_guest(), "s", std::string(2048 - 23, 'v')), "!ENOSPC");
  // The "/local/domain/2/" prefix does not count towards the limit.
  EXPECT_EQ(read(bad_guest(), std::string(2048, 'p')), "!ENOENT");
  EXPECT_EQ(read(bad_guest(), std::string(2049, 'p')), "!EINVAL");
}

TEST_F(Quota, B8_DomidAnyInPermissionsDoesNotCrashDaemon) {
  ASSERT_EQ(write(dom0(), "/any", "v"), kOk);
  EXPECT_EQ(set_perms(dom0(), "/any", "n32757"), "!EINVAL");
  EXPECT_THAT(set_perms(dom0(), "/any", "n0 r32757"), AnyOf(kOk, "!EINVAL"));
  EXPECT_EQ(read(dom0(), "/any"), "v");
  ASSERT_EQ(rm(dom0(), "/any"), kOk);
}

TEST_F(Quota, C5_LimitsPathLengthOnSockets) {
  EXPECT_EQ(write(dom0(), "/" + std::string(3072, 'p'), "v"), "!EINVAL");
  EXPECT_EQ(write(dom0(), "/" + std::string(3071, 'p'), "v"), kOk);
  EXPECT_EQ(rm(dom0(), "/" + std::string(3071, 'p')), kOk);
}

TEST_F(Quota, F3_ReintroduceDiscardsPartialMessage) {
  const std::string message = encode({kWrite, 1, 0, zstrings({"old"}) + std::string(3000, 'o')});
  for (int round = 0; round < 20; ++round) {
    bad_guest().send_bytes(
        std::string_view(message).substr(0, 1500 + 50 * static_cast<std::size_t>(round)));
    ASSERT_EQ(introduce(bad_guest()), kOk);
    bad_guest().reinitialise();
    ASSERT_EQ(write(bad_guest(), "new", "v"), kOk);
  }
  EXPECT_EQ(read(bad_guest(), "old"), "!ENOENT");
  EXPECT_EQ(read(bad_guest(), "new"), "v");
}

}  // namespace
}  // namespace vxs::abuse
