// Guests that stay within the default quotas, but cooperate to make the daemon replay, retain and
// restore as much as possible.
//
// VXS_SEED and VXS_SIZE control the randomised test.
#include <random>

#include "tests/integration/abuse/collusion_fixture.hh"
#include "tests/support/long_run.hh"

namespace vxs::abuse {
namespace {

TEST_F(Collusion, Bug_DeniedRequestsAreNotExecutedOncePermitted) {
  support::reserve_shared_memory();
  FakeGuest& owner = add_guest();
  FakeGuest& guest = add_guest();
  const auto tx = start_tx(guest);
  for (int i = 0; i < 1000; ++i) {
    ASSERT_EQ(mkdir(guest, chain(home(owner), 1000), tx), "!EACCES");
    ASSERT_EQ(rm(guest, chain(home(owner), 1), tx), "!EACCES");
  }
  share_home(owner, true);
  restart();
  EXPECT_EQ(read(guest, chain(home(owner), 1), tx), "!ENOENT");
  expect_bounded_heap();
  EXPECT_EQ(commit(guest, tx), "!EAGAIN");
}

TEST_F(Collusion, Bug_RefusedRequestsDoNotDelayARestart) {
  support::reserve_shared_memory();
  FakeGuest& guest = add_guest();
  for (int i = 0; i < 1030; ++i) ASSERT_EQ(mkdir(guest, fmt::format("a/{}", i)), kOk);
  const auto tx = start_tx(guest);
  for (int i = 0; i < 2000; ++i) ASSERT_EQ(rm(guest, "a", tx), "!ENOSPC");
  const auto deep = start_tx(guest);
  while (read(guest, chain("b", 1000), deep) == "!ENOENT") continue;
  expect_restart_ignores_transactions([&] { call(guest, kResetWatches, {""}); });
}

TEST_F(Collusion, Bug_OldVersionsAreFreedAsFastAsAGuestCreatesThem) {
  support::reserve_shared_memory();
  FakeGuest& guest = add_guest();
  const std::string innermost = create_heavy_chain(guest, "heavy", 900);
  while (start_tx(guest) != 0) {
    ASSERT_EQ(write(guest, innermost, ""), kOk);
    ASSERT_NO_FATAL_FAILURE(expect_bounded_heap());
  }
}

TEST_F(Collusion, LongTransactionsAreRestoredOnTheRecoveredTree) {
  support::reserve_shared_memory();
  FakeGuest& guest = add_guest();
  ASSERT_EQ(write(guest, "input", "old"), kOk);
  const auto reader = start_tx(guest);
  const auto writer = start_tx(guest);
  for (int i = 0; i < 500; ++i) {
    ASSERT_EQ(read(guest, "input", reader), "old");
    ASSERT_EQ(write(guest, fmt::format("output/{}", i), "v", writer), kOk);
  }
  restart();
  restart();  // before the transactions have been loaded
  ASSERT_EQ(write(dom0_, home(guest) + "/input", "new"), kOk);
  EXPECT_EQ(read(guest, "input", reader), "old");
  EXPECT_EQ(commit(guest, reader), kOk);
  EXPECT_EQ(commit(guest, writer), kOk);
  EXPECT_EQ(read(guest, "output/499"), "v");
}

TEST_F(Collusion, RandomRequestsKeepTheHeapAndTheRestartBounded) {
  support::reserve_shared_memory();
  constexpr unsigned kGuests = 3;
  const std::uint64_t seed = support::run_seed(1);
  SCOPED_TRACE(fmt::format("VXS_SEED={}", seed));
  std::mt19937 random(seed);
  const auto below = [&](std::size_t bound) { return static_cast<unsigned>(random() % bound); };
  const auto one_of = [&](std::initializer_list<unsigned> values) {
    return values.begin()[below(values.size())];
  };
  std::vector<std::uint32_t> open[kGuests];
  std::vector<Event> watches[kGuests];
  for (unsigned i = 0; i < kGuests; ++i) add_guest();
  create_shared_directory();

  const auto unwatch_all = [&](unsigned index) {
    for (const auto& [path, token] : std::exchange(watches[index], {}))
      EXPECT_EQ(call(guests_.at(index + 1), kUnwatch, {path, token}), kOk);
  };
  const auto abort_all = [&](unsigned index) {
    for (const auto tx : std::exchange(open[index], {}))
      EXPECT_EQ(call(guests_.at(index + 1), kTransactionEnd, {"F"}, tx), kOk);
  };
  const auto kill_during_commits = [&] {
    const microseconds before = restart();
    send_large_commits({1, 2, 3});
    for (unsigned i = one_of({0, 3, 30, 100}); i > 0; --i)
      ASSERT_EQ(write(dom0_, "/tool/a", ""), kOk);
    const microseconds during = restart();
    expect_bounded_heap();
    for (auto& [domid, guest] : guests_) {
      (void)guest.reply();  // the commit may have exceeded a quota
      (void)guest.drain();
    }
    expect_bounded_delay(during, std::max(before, restart()));
  };
  const auto replace_guest = [&](unsigned index) {
    const std::uint32_t domid = index + 1;
    create("/tool/listed", fmt::format("n0 r{}", domid));
    bool kills = below(2) == 0;
    expect_bounded_delay(destroy({domid}, [&] {
      if (std::exchange(kills, false)) daemon_.kill_daemon();
    }));
    open[index].clear();
    watches[index].clear();
    EXPECT_EQ(read(add_guest(), "/tool/listed"), "!EACCES");
    for (unsigned i = 0; i < 900; ++i) ASSERT_EQ(read(dom0_, shared_node(domid, i)), "!ENOENT");
  };
  const auto attack_with_full_watch_quotas = [&] {
    for (unsigned i = 0; i < kGuests; ++i) {
      unwatch_all(i);
      if (below(4) != 0) abort_all(i);  // frees quota for the watches and the commit
      watches[i] = fill_watch_quota(guests_.at(i + 1), one_of({0, 500, 3900}));
    }
    kill_during_commits();
    if (below(3) != 0) replace_guest(below(kGuests));
    unwatch_all(below(kGuests));
  };

  pid_t expected_daemon = daemon_.daemon_pid();
  for (unsigned step = support::run_size(support::quick_or_full(120U, 400U)); step > 0; --step) {
    const unsigned index = below(kGuests);
    FakeGuest& guest = guests_.at(index + 1);
    auto& transactions = open[index];
    const std::string top = home(guests_.at(below(kGuests) + 1)) + fmt::format("/{}", below(2));
    const std::string path = chain(top, one_of({0, 1, 30, 900}));
    const std::string value(one_of({0, 100, 2000}), 'v');
    const bool in_transaction = !transactions.empty() && below(4) != 0;
    const std::uint32_t tx = in_transaction ? transactions[below(transactions.size())] : 0;
    const auto start = [&] {
      if (const auto id = start_tx(guest)) transactions.push_back(id);
    };
    const std::function<void(unsigned)> requests[] = {
        [&](unsigned) { read(guest, path, tx); },
        [&](unsigned) {
          call(guest, kDirectoryPart, {path, "0"}, tx);
        },
        [&](unsigned) { write(guest, path, value, tx); },
        [&](unsigned i) { write(guest, fmt::format("{}/{}-{}", path, step, i), value, tx); },
        [&](unsigned i) { write(guest, chain(top, 3 * i), value, tx); },
        [&](unsigned i) { i % 2 == 0 ? mkdir(guest, path, tx) : rm(guest, chain(top, 1), tx); },
        [&](unsigned i) { set_perms(guest, path, fmt::format("b{} r{}", guest.domid(), i), tx); },
        [&](unsigned i) {
          const std::string watched = chain(fmt::format("{}/w{}", top, i), 900);
          if (watch(guest, watched, value) == kOk) watches[index].push_back({watched, value});
        },
        [&](unsigned i) { i % 2 == 0 ? start() : (void)write(guest, path, value); },
        [&](unsigned i) { mkdir(guest, path, i < transactions.size() ? transactions[i] : 0); },
        [&](unsigned i) { write(guest, path, "", i < transactions.size() ? transactions[i] : 0); },
    };
    const std::function<void()> events[] = {
        start,
        [&] { rm(guest, path, tx); },
        [&] { share_home(guest, below(4) != 0); },
        [&] {
          for (unsigned count = below(transactions.size() + 1); count > 0; --count) {
            const auto ended = transactions.begin() + below(transactions.size());
            EXPECT_NE(call(guest, kTransactionEnd, {below(2) == 0 ? "T" : "F"}, *ended), "!ENOENT");
            transactions.erase(ended);
          }
        },
        [&] { provoke_rebases(); },
        [&] {
          below(2) == 0 ? live_update() : restart();
          expected_daemon = daemon_.daemon_pid();
        },
    };
    if (step % 130 == 30) {
      attack_with_full_watch_quotas();
      ASSERT_FALSE(HasFailure()) << step << " steps remain";
      expected_daemon = daemon_.daemon_pid();
    } else if (below(4) == 0) {
      events[below(std::size(events))]();
    } else {
      const auto& request = requests[below(std::size(requests))];
      for (unsigned i = 0, count = one_of({1, 64, 300}); i < count; ++i) request(i);
    }
    for (auto& [domid, each] : guests_) (void)each.drain();
    ASSERT_EQ(daemon_.daemon_pid(), expected_daemon) << "the daemon crashed";
    ASSERT_NO_FATAL_FAILURE(expect_bounded_heap());
  }
  std::printf("  heap growth: %ld MiB\n", peak_growth_ / kMiB);
  ASSERT_EQ(call(dom0_, kResetWatches, {""}), kOk);
  expect_restart_ignores_transactions([&] {
    for (unsigned i = 0; i < kGuests; ++i) abort_all(i);
  });
}

}  // namespace
}  // namespace vxs::abuse
