// Runs many clients against an HA store while its daemons and hosts fail, and checks that no
// acknowledged write is lost and no read is stale.
//
// VXS_SIZE=N sets the number of faults (default 15). VXS_SEED=N sets the random seed.
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdlib>
#include <functional>
#include <memory>
#include <mutex>
#include <random>
#include <thread>
#include <vector>

#include "tests/integration/daemon/app/quorum/host.hh"
#include "tests/support/long_run.hh"
#include "tests/support/processes.hh"
#include "tests/support/requests.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::WireClient;
using support::WireError;

constexpr std::size_t kWriters = 8;
constexpr std::size_t kClients = 24;

/// Tracks a node to which a single client writes increasing numbers. A read is correct if and only
/// if it returns at least the highest value that any client had observed when the read started.
/// This detects both lost writes and stale reads.
class Register {
 public:
  void observe(std::uint64_t value) {
    std::uint64_t highest_seen = highest_seen_;
    while (highest_seen < value && !highest_seen_.compare_exchange_weak(highest_seen, value)) {
    }
  }
  [[nodiscard]] std::uint64_t highest_seen() const { return highest_seen_; }

 private:
  std::atomic<std::uint64_t> highest_seen_{0};
};

class Failover : public testing::Test {
 protected:
  Failover() { writer_fds_.fill(-1); }
  ~Failover() override { stop(); }

  /// Directs new connections to `host`. Writers are disconnected from the previous host
  /// immediately. Readers keep sending requests to it for as long as it runs.
  void direct_clients_to(Host& host) {
    const std::scoped_lock lock(mutex_);
    socket_ = host.socket();
    for (const int connection : writer_fds_) (void)::shutdown(connection, SHUT_RDWR);
    writer_fds_.fill(-1);
    writers_paused_ = false;
  }
  /// Pauses the writers. While a write is pending, the host holds all replies whether or not its
  /// lease is valid, so the test could not detect stale reads.
  void pause_writers() {
    writers_paused_ = true;
    EXPECT_TRUE(support::eventually(
        [&] { return std::ranges::none_of(may_write_, [](bool flag) { return flag; }); }));
  }
  /// Waits until the current leader has acknowledged several writes per writer.
  void await_writes() {
    const std::uint64_t target = writes_ + 4 * kWriters;
    EXPECT_TRUE(support::eventually([&] { return writes_ >= target; }));
  }
  /// Kills the daemon while it has unreplicated records, and gives its successor the opportunity to
  /// reveal them. Copying stays paused.
  static void kill_with_unreplicated_records(Host& host) {
    Replicator& replicator = host.replicator();
    replicator.pause_copying();
    EXPECT_TRUE(support::eventually([&] { return replicator.is_behind(); }));
    const int connections = replicator.connection_count();
    host.kill_daemon();
    EXPECT_TRUE(support::eventually([&] { return replicator.connection_count() > connections; }));
    const int leases = replicator.lease_count();
    EXPECT_TRUE(support::eventually([&] { return replicator.lease_count() > leases + 3; }));
    support::yield_to(host.daemon());
  }
  [[nodiscard]] WireClient connect(std::size_t client_index) {
    const std::scoped_lock lock(mutex_);
    WireClient client(socket_);
    if (client_index < kWriters) writer_fds_[client_index] = client.fd();
    return client;
  }
  void unregister_writer(std::size_t client_index) {
    const std::scoped_lock lock(mutex_);
    if (client_index < kWriters) writer_fds_[client_index] = -1;
  }

  void start_load() {
    for (std::size_t i = 0; i < kClients; ++i) threads_.emplace_back([this, i] { run_client(i); });
  }
  void stop() {
    stopping_ = true;
    for (auto& thread : threads_) thread.join();
    threads_.clear();
  }

  void run_client(std::size_t client_index) {
    std::mt19937_64 random(client_index);
    std::uint64_t written = 0;
    const auto work = [&](WireClient& client) {
      may_write_[client_index] = true;  // Set first, so that pause_writers() cannot miss a write.
      const bool is_write = client_index < kWriters && !writers_paused_ && random() % 2 == 0;
      may_write_[client_index] = is_write;
      const std::size_t index = is_write ? client_index : random() % kWriters;
      is_write ? write_next(client, index, ++written) : read_one(client, index);
      ++operations_;
    };
    const auto run_connection = [&] {
      try {
        WireClient client = connect(client_index);
        try {
          while (!stopping_) work(client);
        } catch (const WireError&) {  // the outcome of the last request is unknown
        }
        unregister_writer(client_index);
      } catch (const WireError&) {  // the daemon is not listening yet
      }
      return stopping_.load();
    };
    while (!stopping_) support::eventually(run_connection, support::kDefaultTimeout, 5ms);
  }

  /// Writes `value` to the register's node and to its child "twin" in one transaction.
  void write_next(WireClient& client, std::size_t index, std::uint64_t value) {
    const std::string path = "/register/" + std::to_string(index);
    for (std::string result = "EAGAIN"; result == "EAGAIN";) {
      const std::uint32_t tx = support::begin(client);
      ASSERT_EQ(support::write(client, path, std::to_string(value), tx), "");
      ASSERT_EQ(support::write(client, path + "/twin", std::to_string(value), tx), "");
      result = support::end(client, tx);
      ASSERT_TRUE(result.empty() || result == "EAGAIN") << result;
    }
    registers_[index].observe(value);
    ++writes_;
  }

  void read_one(WireClient& client, std::size_t index) {
    const std::string path = "/register/" + std::to_string(index);
    const std::uint64_t highest_seen = registers_[index].highest_seen();
    const std::string text = support::read(client, path);
    const std::uint64_t value = text == "ENOENT" ? 0 : std::stoull(text);
    if (value < highest_seen) ++violations_;
    registers_[index].observe(value);
    // The twin is read later and is written in the same transaction, so it can never be older.
    const std::string twin = support::read(client, path + "/twin");
    if (value != 0 && (twin == "ENOENT" || std::stoull(twin) < value)) ++violations_;
  }

  std::mutex mutex_;
  std::string socket_;
  std::array<Register, kWriters> registers_;
  std::array<int, kWriters> writer_fds_{};  ///< the writers' sockets; -1 if not connected
  std::atomic<bool> writers_paused_{false};
  std::array<std::atomic<bool>, kClients> may_write_{};
  std::atomic<std::uint64_t> writes_{0};
  std::atomic<std::uint64_t> operations_{0};
  std::atomic<std::uint64_t> violations_{0};
  std::atomic<bool> stopping_{false};
  std::vector<std::thread> threads_;
};

TEST_F(Failover, NoLostWritesOrStaleReadsUnderFaults) {
  const std::uint64_t seed = support::run_seed(std::random_device()());
  const std::uint64_t faults = support::run_size<std::uint64_t>(15);
  SCOPED_TRACE("VXS_SEED=" + std::to_string(seed));
  std::mt19937_64 random(seed);
  RemoteStore remote;
  auto leader = std::make_unique<Host>(remote);
  leader->become_leader();
  direct_clients_to(*leader);
  start_load();

  const auto fail_over = [&](const std::function<void(Host&)>& after_failover) {
    remote.await_lease_expiry();
    auto next = std::make_unique<Host>(remote);
    next->become_leader();
    direct_clients_to(*next);
    await_writes();
    after_failover(*leader);
    await_writes();
    leader = std::move(next);
  };
  const std::vector<std::function<void()>> fault_types{
      [&] { leader->kill_daemon(); },
      [&] {  // the daemon crashes, and its last records are replicated late
        kill_with_unreplicated_records(*leader);
        leader->replicator().resume_copying();
      },
      [&] {  // the daemon and then the host crash, so the last records are never replicated
        kill_with_unreplicated_records(*leader);
        leader->crash();
        fail_over([](Host&) {});
      },
      [&] {  // the host crashes
        leader->crash();
        fail_over([](Host&) {});
      },
      [&] {  // the host stalls, and resumes after another host has become the leader
        pause_writers();
        leader->replicator().disconnect();
        leader->signal_all(SIGSTOP);
        fail_over([](Host& old_leader) {
          old_leader.signal_all(SIGCONT);
          support::yield_to(old_leader.daemon());
        });
      },
      [&] {  // the host is partitioned but keeps running
        pause_writers();
        leader->replicator().disconnect();
        fail_over([](Host&) {});
      }};
  for (std::uint64_t i = 0; i < faults; ++i) {
    const std::uint64_t before = operations_;
    fault_types[i < fault_types.size() ? i : random() % fault_types.size()]();
    ASSERT_TRUE(support::eventually([&] { return operations_ > before + kClients; }))
        << "clients make no progress: " << leader->output();
    // Delay: varies the moment of the next fault.
    std::this_thread::sleep_for(std::chrono::milliseconds(random() % 100));
  }
  stop();
  EXPECT_EQ(violations_, 0U) << "in " << operations_ << " operations";
  std::printf("%llu operations, %llu faults\n", static_cast<unsigned long long>(operations_),
              static_cast<unsigned long long>(faults));
}

}  // namespace
}  // namespace vxs::test
