// Tests that guests which stay within their quotas cannot delay other clients (see "Floods" in
// docs/internals/security-tests.md). The latency of concurrent READs is compared with the
// attacker's own commit, and excludes the time that either side spent waiting for a CPU.
//
// IDs in test names, such as G7, refer to docs/internals/conformance.md.
#include <atomic>
#include <set>
#include <thread>

#include "tests/integration/abuse/fixture.hh"
#include "tests/support/long_run.hh"

namespace vxs::abuse {
namespace {

constexpr int kWriters = 8;

class Flood : public Abuse, public testing::WithParamInterface<int> {
 protected:
  explicit Flood(std::vector<std::string> args = {}) : Abuse(std::move(args)) {}

  /// Runs `attack` in GetParam() guests concurrently and checks the latency of other clients.
  void flood(const std::function<void(FakeGuest&)>& attack) {
    std::vector<std::uint32_t> domids;
    for (int i = 0; i < GetParam(); ++i)
      domids.push_back(kBadDomid + static_cast<std::uint32_t>(i));
    std::atomic<bool> stop = false;
    std::vector<std::thread> threads;
    for (const auto domid : domids) {
      threads.emplace_back([&, domid] {
        try {
          while (!stop) attack(guest(domid));
        } catch (const WireError& error) {
          std::printf("  dom%u stopped: %s\n", domid, error.what());
        }
      });
    }
    expect_low_latency(commit_time_);
    stop = true;
    for (auto& thread : threads) thread.join();
  }
  void add_attackers() {
    for (int i = 0; i < GetParam(); ++i) add_guest(kBadDomid + static_cast<std::uint32_t>(i));
    commit_time_ = commit_time(guest(kBadDomid), daemon().daemon_pid());
  }

 private:
  microseconds commit_time_{};
};

INSTANTIATE_TEST_SUITE_P(Guests, Flood, testing::Values(1, kWriters),
                         testing::PrintToStringParamName());

// Regression test: a TRANSACTION_END that fired 80,000 events blocked the daemon for 78 ms.
TEST_P(Flood, Bug_G7_TransactionsWithEightyThousandEvents) {
  add_attackers();
  for (int i = 0; i < GetParam(); ++i) {
    FakeGuest& attacker = guest(kBadDomid + static_cast<std::uint32_t>(i));
    ASSERT_EQ(mkdir(attacker, "w"), kOk);
    for (int k = 0; k < 100; ++k) ASSERT_EQ(watch(attacker, "w", std::to_string(k)), kOk);
    (void)attacker.drain();
  }
  flood([](FakeGuest& attacker) {
    const std::uint32_t tx = start_tx(attacker);
    for (int i = 0; i < 800; ++i) (void)write(attacker, flood_path(i), "v", tx);
    (void)commit(attacker, tx);
    (void)rm(attacker, "w");
    (void)mkdir(attacker, "w");
    (void)attacker.drain();
  });
}

// Regression test: each of these requests takes 0.5 ms. The daemon executed one from every guest in
// a single loop iteration, which delayed other clients.
TEST_P(Flood, G7_PathsWithNineHundredComponents) {
  add_attackers();
  std::string deep_path = "a";
  for (int i = 1; i < 900; ++i) deep_path += "/a";
  flood([&](FakeGuest& attacker) {
    (void)mkdir(attacker, deep_path);
    (void)rm(attacker, "a");
  });
}

// --- Watchers that do not read their events --------------------------------------

class Unread : public Abuse {
 protected:
  Unread() : Abuse({"-w", "watch-event=2"}) {}

  /// Makes `guest` write to successive nodes for `time`, and returns the number of writes.
  int count_writes(FakeGuest& guest, milliseconds time) {
    const auto until = steady_clock::now() + time;
    int count = 0;
    for (; steady_clock::now() < until; ++count) {
      EXPECT_EQ(write(guest, flood_path(write_count_++), "v"), kOk);
    }
    return count;
  }

  /// Measures writes per second until the rate exceeds `threshold`, for at most five seconds, and
  /// returns the last rate. A throttled guest never exceeds the threshold, whereas a busy machine
  /// slows down only some of the measurements.
  int best_write_rate(FakeGuest& guest, int threshold) {
    int rate = 0;
    const auto exceeds_threshold = [&] {
      const Stopwatch stopwatch({daemon().daemon_pid()});
      const int count = count_writes(guest, seconds(1));
      rate = static_cast<int>(seconds(count) /
                              std::max<microseconds>(stopwatch.elapsed(), milliseconds(50)));
      return rate > threshold;
    };
    eventually(exceeds_threshold, seconds(4));
    return rate;
  }

  [[nodiscard]] int write_count() const { return write_count_; }

 private:
  int write_count_ = 0;
};

// Regression test: a dom0 client that did not read for 2 s was disconnected, and xenstore-watch
// kept running without receiving events.
TEST_F(Unread, Bug_G5_StoppedClientStaysConnectedAndGuestResumes) {
  add_guest(kBadDomid);
  WireClient stopped_client(daemon().socket_path());
  ASSERT_EQ(watch(stopped_client, domain_path(kBadDomid), "t"), kOk);
  ASSERT_EQ(watch(stopped_client, "@releaseDomain", "r"), kOk);
  const int throttled_writes = count_writes(guest(kBadDomid), seconds(5));
  const int rate_after_timeout = best_write_rate(guest(kBadDomid), 100);
  std::printf("  %d writes in 5 s, then %d in 1 s\n", throttled_writes, rate_after_timeout);
  EXPECT_GT(rate_after_timeout, 100);
  // Every node must have its own event or be covered by an event for the common ancestor.
  const std::vector<Event> unread = stopped_client.drain();
  const std::set<Event> events(unread.begin(), unread.end());
  for (int i = 0; i < std::min(write_count(), 800); ++i) {
    ASSERT_TRUE(events.contains({domain_path(kBadDomid, "/" + flood_path(i)), "t"}) ||
                events.contains({domain_path(kBadDomid, "/w"), "t"}))
        << flood_path(i);
  }
  EXPECT_EQ(write(guest(kBadDomid), flood_path(1), "again"), kOk);
  const auto event = stopped_client.receive(kDefaultTimeout);
  ASSERT_TRUE(event);
  EXPECT_EQ(event->payload, zstrings({domain_path(kBadDomid, "/" + flood_path(1)), "t"}))
      << "the client should have caught up";
}

// Regression test: a driver domain completed only 20 writes in 20 s when its frontend did not read
// its ring.
TEST_F(Unread, Bug_G6_StalledFrontendDoesNotThrottleDriverDomain) {
  constexpr std::uint32_t kDriverDomid = 3;
  add_guest(kBadDomid);
  add_guest(kDriverDomid);
  ASSERT_EQ(set_perms(dom0(), domain_path(kDriverDomid), "n3 r2"), kOk);
  ASSERT_EQ(watch(guest(kBadDomid), domain_path(kDriverDomid), "t"), kOk);
  const int first = count_writes(guest(kDriverDomid), seconds(2));
  const int rate = best_write_rate(guest(kDriverDomid), 100);
  std::printf("  %d writes in 2 s, then %d in 1 s\n", first, rate);
  EXPECT_GT(rate, 100);
}

// Regression test: a frontend that read an event occasionally still throttled its driver domain.
TEST_F(Unread, Bug_G6_SlowFrontendDoesNotThrottleDriverDomain) {
  constexpr std::uint32_t kDriverDomid = 3;
  add_guest(kBadDomid);
  add_guest(kDriverDomid);
  ASSERT_EQ(set_perms(dom0(), domain_path(kDriverDomid), "n3 r2"), kOk);
  ASSERT_EQ(watch(guest(kBadDomid), domain_path(kDriverDomid), "t"), kOk);
  std::atomic<bool> stop = false;
  std::thread reader([&] {
    while (!stop) {
      (void)guest(kBadDomid).receive(milliseconds(0));
      // Delay: simulates a slow reader.
      std::this_thread::sleep_for(milliseconds(300));
    }
  });
  (void)count_writes(guest(kDriverDomid), seconds(2));
  const int rate = best_write_rate(guest(kDriverDomid), 60);
  stop = true;
  reader.join();
  std::printf("  %d writes in 1 s\n", rate);
  EXPECT_GT(rate, 60);
}

// --- Guests that write rarely ----------------------------------------------------

// Regression test: guests that kept the history writer busy left no journal space for the records
// of other guests.
TEST_F(Unread, Bug_G3_HeavyWritersDoNotBlockOccasionalWriter) {
  constexpr int kWriters = 4;
  add_guest(3);
  std::string deep_path = "a";
  for (int i = 1; i < 900; ++i) deep_path += "/a";
  std::vector<std::thread> writers;
  std::atomic<bool> stop = false;
  for (std::uint32_t domid = 10; domid < 10 + kWriters; ++domid) {
    FakeGuest& writer = add_guest(domid);
    writers.emplace_back([&stop, &deep_path, &writer] {
      while (!stop) (void)mkdir(writer, deep_path), (void)rm(writer, "a");
    });
  }
  microseconds longest{};
  for (int i = 0; i < support::quick_or_full(15, 60); ++i) {
    const Stopwatch stopwatch({daemon().daemon_pid()});
    EXPECT_EQ(write(guest(3), "n", std::to_string(i)), kOk);
    longest = std::max(longest, stopwatch.elapsed());
    // Delay: simulates a guest that writes rarely.
    std::this_thread::sleep_for(milliseconds(100));
  }
  stop = true;
  for (auto& writer : writers) writer.join();
  std::printf("  longest write: %ld us\n", static_cast<long>(longest.count()));
  EXPECT_LT(longest, seconds(3));
}

}  // namespace
}  // namespace vxs::abuse
