// Runs many clients against an HA store while its daemons and hosts fail, and checks that no
// acknowledged write is lost and no read is stale.
//
// VXS_FAULTS=N sets the number of faults (default 15). VXS_SEED=N sets the random seed.
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>

#include <array>
#include <atomic>
#include <cstdlib>
#include <functional>
#include <memory>
#include <mutex>
#include <random>
#include <thread>
#include <vector>

#include "tests/daemon/quorum/host.hh"
#include "tests/support/requests.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::WireClient;
using support::WireError;

constexpr std::size_t kWriters = 8;
constexpr std::size_t kClients = 24;

std::uint64_t number_from(const char* variable, std::uint64_t otherwise) {
  const char* text = std::getenv(variable);
  return text != nullptr ? std::strtoull(text, nullptr, 10) : otherwise;
}

/// Tracks a node to which a single client writes increasing numbers. A read is correct if and only
/// if it returns at least the highest value that any client had observed when the read started.
/// This detects both lost writes and stale reads.
class Register {
 public:
  void know(std::uint64_t value) {
    std::uint64_t known = known_;
    while (known < value && !known_.compare_exchange_weak(known, value)) {
    }
  }
  [[nodiscard]] std::uint64_t known() const { return known_; }

 private:
  std::atomic<std::uint64_t> known_{0};
};

class Takeovers : public testing::Test {
 protected:
  Takeovers() { writers_.fill(-1); }
  ~Takeovers() override { stop(); }

  /// Directs new connections to `host`. Writers are disconnected from the previous host
  /// immediately. Readers keep sending requests to it for as long as it runs.
  void serve_at(Host& host) {
    const std::scoped_lock lock(mutex_);
    socket_ = host.socket();
    for (const int connection : writers_) (void)::shutdown(connection, SHUT_RDWR);
    writers_.fill(-1);
    rests_ = false;
  }
  /// Pauses the writers. A pending write holds all of a host's replies regardless of its lease,
  /// which would hide stale reads.
  void rest_from_writing() {
    rests_ = true;
    std::this_thread::sleep_for(50ms);
  }
  [[nodiscard]] WireClient connect(std::size_t self) {
    const std::scoped_lock lock(mutex_);
    WireClient client(socket_);
    if (self < kWriters) writers_[self] = client.fd();
    return client;
  }
  void forget(std::size_t self) {
    const std::scoped_lock lock(mutex_);
    if (self < kWriters) writers_[self] = -1;
  }

  void begin_load() {
    for (std::size_t i = 0; i < kClients; ++i) threads_.emplace_back([this, i] { load(i); });
  }
  void stop() {
    ends_ = true;
    for (auto& thread : threads_) thread.join();
    threads_.clear();
  }

  void load(std::size_t self) {
    std::mt19937_64 random(self);
    std::uint64_t written = 0;
    const auto work = [&](WireClient& client) {
      const bool writes = self < kWriters && !rests_ && random() % 2 == 0;
      const std::size_t which = writes ? self : random() % kWriters;
      writes ? write_next(client, which, ++written) : read_one(client, which);
      ++operations_;
    };
    while (!ends_) {
      try {
        WireClient client = connect(self);
        try {
          while (!ends_) work(client);
        } catch (const WireError&) {  // the outcome of the last request is unknown
        }
        forget(self);
      } catch (const WireError&) {  // the daemon is not listening yet
        std::this_thread::sleep_for(5ms);
      }
    }
  }

  /// Writes the register and its twin in one transaction.
  void write_next(WireClient& client, std::size_t which, std::uint64_t value) {
    const std::string path = "/register/" + std::to_string(which);
    for (std::string answer = "EAGAIN"; answer == "EAGAIN";) {
      const std::uint32_t tx = support::begin(client);
      ASSERT_EQ(support::write(client, path, std::to_string(value), tx), "");
      ASSERT_EQ(support::write(client, path + "/twin", std::to_string(value), tx), "");
      answer = support::end(client, tx);
      ASSERT_TRUE(answer.empty() || answer == "EAGAIN") << answer;
    }
    registers_[which].know(value);
  }

  void read_one(WireClient& client, std::size_t which) {
    const std::string path = "/register/" + std::to_string(which);
    const std::uint64_t known = registers_[which].known();
    const std::string text = support::read(client, path);
    const std::uint64_t value = text == "ENOENT" ? 0 : std::stoull(text);
    if (value < known) ++violations_;
    registers_[which].know(value);
    // The twin is read later and is written in the same transaction, so it can never be older.
    const std::string twin = support::read(client, path + "/twin");
    if (value != 0 && (twin == "ENOENT" || std::stoull(twin) < value)) ++violations_;
  }

  std::mutex mutex_;
  std::string socket_;
  std::array<Register, kWriters> registers_;
  std::array<int, kWriters> writers_{};  ///< the writers' sockets; -1 if not connected
  std::atomic<bool> rests_{false};
  std::atomic<std::uint64_t> operations_{0};
  std::atomic<std::uint64_t> violations_{0};
  std::atomic<bool> ends_{false};
  std::vector<std::thread> threads_;
};

TEST_F(Takeovers, NoLostWritesOrStaleReadsUnderFaults) {
  const std::uint64_t seed = number_from("VXS_SEED", std::random_device()());
  const std::uint64_t faults = number_from("VXS_FAULTS", 15);
  SCOPED_TRACE("VXS_SEED=" + std::to_string(seed));
  std::mt19937_64 random(seed);
  Kept kept;
  auto serving = std::make_unique<Host>(kept);
  serving->take_over();
  serve_at(*serving);
  begin_load();

  const auto move = [&](const std::function<void(Host&)>& after) {
    std::this_thread::sleep_for(kHold + 10ms);
    auto next = std::make_unique<Host>(kept);
    next->take_over();
    serve_at(*next);
    std::this_thread::sleep_for(50ms);
    after(*serving);
    std::this_thread::sleep_for(50ms);
    serving = std::move(next);
  };
  const std::vector<std::function<void()>> all{
      [&] { serving->kill_daemon(); },
      [&] {  // the daemon crashes, and its last records are replicated late
        serving->replicator().copy_nothing();
        std::this_thread::sleep_for(20ms);
        serving->kill_daemon();
        std::this_thread::sleep_for(200ms);
        serving->replicator().copy_again();
      },
      [&] {  // the daemon and then the host crash, so the last records are never replicated
        serving->replicator().copy_nothing();
        std::this_thread::sleep_for(20ms);
        serving->kill_daemon();
        std::this_thread::sleep_for(150ms);
        serving->lose();
        move([](Host&) {});
      },
      [&] {  // the host crashes
        serving->lose();
        move([](Host&) {});
      },
      [&] {  // the host stalls, and resumes after another host has become the leader
        rest_from_writing();
        serving->replicator().cut_off();
        serving->signal_all(SIGSTOP);
        move([](Host& former) { former.signal_all(SIGCONT); });
      },
      [&] {  // the host is partitioned but keeps running
        rest_from_writing();
        serving->replicator().cut_off();
        move([](Host&) {});
      }};
  for (std::uint64_t i = 0; i < faults; ++i) {
    const std::uint64_t before = operations_;
    all[i < all.size() ? i : random() % all.size()]();
    ASSERT_TRUE(support::eventually([&] { return operations_ > before + kClients; }))
        << "clients make no progress: " << serving->output();
    std::this_thread::sleep_for(std::chrono::milliseconds(random() % 100));
  }
  stop();
  EXPECT_EQ(violations_, 0U) << "in " << operations_ << " operations";
  std::printf("%llu operations, %llu faults\n", static_cast<unsigned long long>(operations_),
              static_cast<unsigned long long>(faults));
}

}  // namespace
}  // namespace vxs::test
