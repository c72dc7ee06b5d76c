// Guests that stay within the default quotas, but cooperate to make the daemon replay, retain and
// restore as much as possible.
//
// VXS_SEED and VXS_SIZE control the randomised test.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <filesystem>
#include <fstream>
#include <functional>
#include <random>

#include "tests/integration/abuse/requests.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/long_run.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::abuse {
namespace {

using namespace support;

constexpr long kMiB = 1024 * 1024;
/// The bound in docs/explanation/security.md: this many memory quotas for each guest, and the limit
/// on old versions of the tree.
constexpr long kQuotaMultiple = 4;
constexpr long kSnapshotLimit = 16 * kMiB;

std::string chain(std::string path, unsigned levels) {
  while (levels-- > 0) path += "/a";
  return path;
}

class Collusion : public testing::Test {
 protected:
  void TearDown() override {
    EXPECT_EQ(control(dom0_, {"check"}), "OK");
    if (HasFailure()) std::printf("daemon log:\n%s\n", daemon_.output().c_str());
  }

  static std::string home(const FakeGuest& guest) {
    return fmt::format("/local/domain/{}", guest.domid());
  }
  FakeGuest& add_guest() {
    const auto domid = static_cast<std::uint32_t>(guests_.size() + 1);
    machine_.create_domain(domid);
    FakeGuest& guest = guests_.emplace_back(machine_.machine(), domid);
    EXPECT_EQ(mkdir(dom0_, home(guest)), kOk);
    EXPECT_EQ(set_perms(dom0_, home(guest), fmt::format("n{}", domid)), kOk);
    EXPECT_EQ(call(dom0_, kIntroduce, std::string_view(guest.introduce_payload())), kOk);
    return guest;
  }
  static void share_home(FakeGuest& guest, bool shared) {
    set_perms(guest, home(guest), fmt::format("{}{}", shared ? 'b' : 'n', guest.domid()));
  }
  /// Creates nested nodes with large values. Each write to the innermost one copies all of them.
  static std::string create_heavy_chain(FakeGuest& guest, std::string path, unsigned levels) {
    while (levels-- > 0) write(guest, path += "/a", std::string(2000, 'v'));
    return path;
  }

  long heap() const {
    std::ifstream file(fmt::format("/proc/{}/status", daemon_.daemon_pid()));
    long kib = 0;
    for (std::string word; file >> word;) {
      if (word == "RssAnon:") file >> kib;
    }
    EXPECT_GT(kib, 0);
    return kib * 1024;
  }
  void expect_bounded_heap() {
    peak_growth_ = std::max(peak_growth_, heap() - idle_heap_);
#if !defined(VXS_ASAN) && !defined(VXS_TSAN)
    ASSERT_LE(peak_growth_, kQuotaMultiple * memory_quota_ * std::ssize(guests_) + kSnapshotLimit);
#endif
  }

  /// Kills the daemon, and returns the CPU time that its successor uses until dom0 has a reply.
  std::chrono::microseconds restart() {
    daemon_.kill_daemon();
    EXPECT_EQ(read(dom0_, "/"), "");
    long nanoseconds = 0;
    std::ifstream(fmt::format("/proc/{}/schedstat", daemon_.daemon_pid())) >> nanoseconds;
    return std::chrono::microseconds(nanoseconds / 1000);
  }
  void live_update() {
    const pid_t before = daemon_.daemon_pid();
    const std::string program = std::filesystem::read_symlink(fmt::format("/proc/{}/exe", before));
    ASSERT_EQ(control(dom0_, {"live-update", "-f", program}), "OK");
    ASSERT_EQ(control(dom0_, {"live-update", "-s", "-t", "60"}), "OK");
    ASSERT_NE(daemon_.daemon_pid(), before);
  }
  /// Checks that a restart costs about the same with and without the guests' open transactions.
  void expect_restart_ignores_transactions(const std::function<void()>& abort_all) {
    const auto best = [this] { return std::min({restart(), restart(), restart()}).count(); };
    live_update();  // writes a checkpoint, so that every restart recovers the same records
    const long with_us = best();
    abort_all();
    ASSERT_EQ(status(dom0_, "open-transactions"), 0);
    const long without_us = best();
    std::printf("  restart: %ld us with transactions, %ld us without\n", with_us, without_us);
    EXPECT_LE(with_us, 2 * without_us + 10'000);
  }
  /// Exceeds the limit on the number of bases, so that all older transactions are rebased soon.
  void provoke_rebases() {
    for (const auto tx : std::exchange(dom0_transactions_, {})) EXPECT_EQ(commit(dom0_, tx), kOk);
    for (int i = 0; i < 65; ++i) {
      ASSERT_EQ(write(dom0_, "/tool/clock", ""), kOk);
      dom0_transactions_.push_back(start_tx(dom0_));
    }
  }

  FakeMachine machine_;
  VxenstoredProcess daemon_{{.parent_dir = support::scratch_parent(), .machine = machine_.dir()}};
  WireClient dom0_{daemon_.socket_path()};
  std::deque<FakeGuest> guests_;
  std::vector<std::uint32_t> dom0_transactions_;
  const long memory_quota_ = std::stol(call(dom0_, kGetQuota, {"memory"}));
  const long idle_heap_ = heap();
  long peak_growth_ = 0;
};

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
  for (unsigned i = 0; i < kGuests; ++i) add_guest();

  pid_t expected_daemon = daemon_.daemon_pid();
  for (unsigned step = support::run_size(400U); step > 0; --step) {
    const unsigned index = below(kGuests);
    FakeGuest& guest = guests_[index];
    auto& transactions = open[index];
    const std::string top = home(guests_[below(kGuests)]) + fmt::format("/{}", below(2));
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
        [&](unsigned i) { watch(guest, chain(fmt::format("{}/w{}", top, i), 900), value); },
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
          below(2) == 0 ? live_update() : (void)restart();
          expected_daemon = daemon_.daemon_pid();
        },
    };
    if (below(4) == 0) {
      events[below(std::size(events))]();
    } else {
      const auto& request = requests[below(std::size(requests))];
      for (unsigned i = 0, count = one_of({1, 64, 300}); i < count; ++i) request(i);
    }
    for (FakeGuest& each : guests_) (void)each.drain();
    ASSERT_EQ(daemon_.daemon_pid(), expected_daemon) << "the daemon crashed";
    ASSERT_NO_FATAL_FAILURE(expect_bounded_heap());
  }
  std::printf("  heap growth: %ld MiB\n", peak_growth_ / kMiB);
  ASSERT_EQ(call(dom0_, kResetWatches, {""}), kOk);
  expect_restart_ignores_transactions([&] {
    for (unsigned i = 0; i < kGuests; ++i) {
      for (const auto tx : open[i]) EXPECT_EQ(call(guests_[i], kTransactionEnd, {"F"}, tx), kOk);
    }
  });
}

}  // namespace
}  // namespace vxs::abuse
