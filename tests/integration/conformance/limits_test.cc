// Tests that misbehaving clients have a bounded effect on other clients' latency and on the
// daemon's memory usage. Sanitizer builds run the same workloads but skip the latency and memory
// checks. IDs in test names refer to docs/internals/conformance.md.
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <fstream>
#include <random>

#include "tests/integration/conformance/fixture.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/shared_memory.hh"

namespace vxs::conformance {
namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;

#if defined(VXS_ASAN) || defined(VXS_TSAN)
constexpr bool kCheckThresholds = false;
#else
constexpr bool kCheckThresholds = true;
#endif

constexpr int kBadClients = 62;
/// Number of READs per latency measurement. Each READ is slow, because the daemon also serves all
/// misbehaving clients in the meantime, so the sample is small.
constexpr int kLatencySamples = 500;
constexpr std::size_t kMiB = 1 << 20;

std::size_t resident_bytes(pid_t pid) {
  std::ifstream file("/proc/" + std::to_string(pid) + "/statm");
  std::size_t size = 0;
  std::size_t resident = 0;
  file >> size >> resident;
  return resident * static_cast<std::size_t>(sysconf(_SC_PAGESIZE));
}

/// Returns the CPU time used by a process, in clock ticks.
long cpu_ticks(pid_t pid) {
  std::ifstream file("/proc/" + std::to_string(pid) + "/stat");
  std::string skipped_field;
  long user = 0;
  long system = 0;
  for (int field = 1; field <= 13; ++field) file >> skipped_field;
  file >> user >> system;
  return user + system;
}

std::string encode_reads(const std::string& path, int count) {
  std::string bytes;
  for (int i = 0; i < count; ++i) bytes += encode({kRead, 9, 0, zstrings({path})});
  return bytes;
}

/// Sends as much of `bytes` as possible without blocking, starting at offset `sent`, and advances
/// `sent`. Returns false if the connection is closed.
bool send_nonblocking(Client& client, std::string_view bytes, std::size_t& sent) {
  while (sent < bytes.size()) {
    const ssize_t count =
        ::send(client.fd(), bytes.data() + sent, bytes.size() - sent, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (count <= 0) return errno == EAGAIN;
    sent += static_cast<std::size_t>(count);
  }
  return true;
}

/// Discards all pending input.
void discard_input(Client& client) {
  char buffer[65536];
  while (::recv(client.fd(), buffer, sizeof buffer, MSG_DONTWAIT) > 0) {
  }
}

struct Latency {
  microseconds p99{};           ///< As observed by the client.
  microseconds p99_adjusted{};  ///< Excluding the time that either side waited for a CPU.
};

/// Measures the latency of `count` READs. A busy daemon is often preempted by unrelated processes;
/// `p99_adjusted` excludes this scheduling delay.
Latency measure_read_latency(Client& client, pid_t daemon, const std::string& path, int count) {
  std::vector<microseconds> times;
  std::vector<microseconds> adjusted;
  for (int i = 0; i < count; ++i) {
    const support::Stopwatch stopwatch({daemon});
    const auto begin = steady_clock::now();
    EXPECT_EQ(client.read(path), "value");
    const auto elapsed = std::chrono::duration_cast<microseconds>(steady_clock::now() - begin);
    adjusted.push_back(stopwatch.elapsed());
    times.push_back(elapsed);
  }
  const auto p99 = [](std::vector<microseconds>& samples) {
    std::sort(samples.begin(), samples.end());
    return samples[samples.size() * 99 / 100];
  };
  return {.p99 = p99(times), .p99_adjusted = p99(adjusted)};
}

/// A set of misbehaving clients. One third stall with full buffers, one third stop in the middle of
/// a message, and one third flood the daemon with pipelined requests or invalid headers.
class BadClients {
 public:
  BadClients(const std::string& socket_path, pid_t daemon, const std::string& large_node_path)
      : socket_path_(socket_path) {
    const std::string unread_requests = encode_reads(large_node_path, 2000);
    for (int i = 0; i < kBadClients; ++i) {
      Client client(socket_path);
      std::size_t sent = 0;
      if (i % 3 == 0) {
        (void)client.drain();  // The daemon has the connection.
        std::size_t sent_before = 0;
        do {
          sent_before = sent;
          send_nonblocking(client, unread_requests, sent);
          support::wait_until_asleep(daemon);
        } while (sent != sent_before);
        stalled_clients_.push_back(std::move(client));
      } else if (i % 3 == 1) {
        const std::string partial_message = encode({kWrite, 1, 0, std::string(4096, 'x')});
        send_nonblocking(client,
                         std::string_view(partial_message).substr(0, i % 2 == 0 ? 11 : 4000), sent);
        stalled_clients_.push_back(std::move(client));
      } else {
        flooding_clients_.push_back(std::move(client));
      }
    }
    thread_ = std::thread([this, large_node_path] { flood(large_node_path); });
  }
  ~BadClients() {
    stop_ = true;
    thread_.join();
  }
  BadClients(const BadClients&) = delete;
  BadClients& operator=(const BadClients&) = delete;

 private:
  void flood(const std::string& large_node_path) {
    std::string requests = encode_reads(large_node_path, 50);
    for (int i = 0; i < 200; ++i) requests += encode({kWrite, 1, 0, zstrings({"/flood"}) + "x"});
    for (int i = 0; i < 200; ++i) requests += encode({kDirectory, 1, 0, zstrings({"//bad"})});
    std::vector<std::size_t> sent(flooding_clients_.size(), 0);
    std::mt19937 random(7);
    while (!stop_) {
      for (std::size_t i = 1; i < flooding_clients_.size(); ++i) {
        if (sent[i] == requests.size()) sent[i] = 0;
        send_nonblocking(flooding_clients_[i], requests, sent[i]);
        discard_input(flooding_clients_[i]);
      }
      // The first client sends an invalid header, is disconnected and reconnects.
      std::string garbage(512, '\0');
      for (char& byte : garbage) byte = static_cast<char>(random());
      std::size_t garbage_sent = 0;
      send_nonblocking(flooding_clients_[0], garbage, garbage_sent);
      flooding_clients_[0] = Client(socket_path_);
    }
  }

  std::string socket_path_;
  std::vector<Client> stalled_clients_;
  std::vector<Client> flooding_clients_;
  std::atomic<bool> stop_ = false;
  std::thread thread_;
};

class Limits : public Conformance {};

TEST_F(Limits, J14_BadClientsHaveBoundedLatencyAndMemoryImpact) {
  Client client = connect();
  ASSERT_EQ(client.write(test_path(), "value"), kOk);
  ASSERT_EQ(client.write(test_path("/large"), std::string(4000, 'v')), kOk);
  const pid_t daemon = daemon_pid();
  const Latency baseline = measure_read_latency(client, daemon, test_path(), kLatencySamples);
  const std::size_t before = resident_bytes(daemon);

  Latency under_load;
  std::size_t after = 0;
  {
    const BadClients bad(Conformance::daemon().socket_path(), daemon, test_path("/large"));
    under_load = measure_read_latency(client, daemon, test_path(), kLatencySamples);
    after = resident_bytes(daemon);
  }
  std::printf(
      "p99 idle %ld us (adjusted %ld), with %d bad clients %ld us (adjusted %ld); RSS %+ld KiB\n",
      static_cast<long>(baseline.p99.count()), static_cast<long>(baseline.p99_adjusted.count()),
      kBadClients, static_cast<long>(under_load.p99.count()),
      static_cast<long>(under_load.p99_adjusted.count()),
      (static_cast<long>(after) - static_cast<long>(before)) / 1024);
  EXPECT_EQ(client.control({"check"}), "OK");
  // The requests that the flood left in the sockets would keep the daemon busy in the next test.
  TearDownTestSuite();
  SetUpTestSuite();
  if (!kCheckThresholds) return;
  EXPECT_LE(under_load.p99_adjusted.count(),
            100 * std::max<long>(baseline.p99_adjusted.count(), 10));
  EXPECT_LE(after, before + 2 * kMiB * kBadClients);
}

TEST_F(Limits, J14_ThrottlesClientWith256KiBOfUnsentOutput) {
  Client client = connect();
  ASSERT_EQ(client.write(test_path(), std::string(4000, 'v')), kOk);
  Client stalled = connect();
  (void)stalled.drain();  // The daemon has the connection.
  // Request far more data than the daemon and the socket can buffer, then send a MKDIR whose effect
  // another client can observe.
  const int reads = 600;
  stalled.send_bytes(encode_reads(test_path(), reads) +
                     encode({kMkdir, 1, 0, zstrings({test_path("/mark")})}));
  support::wait_until_asleep(daemon_pid());
  EXPECT_EQ(client.read(test_path("/mark")), "!ENOENT");
  for (int i = 0; i < reads; ++i) ASSERT_EQ(stalled.reply().payload.size(), 4000U) << i;
  EXPECT_EQ(stalled.reply().payload, kOk);
  EXPECT_EQ(client.read(test_path("/mark")), "");
}

TEST_F(Limits, J14_StalledClientsUseAtMostTwoMiBEach) {
  Client client = connect();
  ASSERT_EQ(client.write(test_path(), std::string(4000, 'v')), kOk);
  const std::size_t before = resident_bytes(daemon_pid());
  std::vector<Client> stalled;
  for (int i = 0; i < 100; ++i) {
    stalled.push_back(connect());
    (void)stalled.back().drain();  // The daemon has the connection.
    stalled.back().send_bytes(encode_reads(test_path(), 600));
  }
  support::wait_until_asleep(daemon_pid());
  const std::size_t after = resident_bytes(daemon_pid());
  std::printf("%ld KiB per stalled client\n",
              (static_cast<long>(after) - static_cast<long>(before)) / 1024 / 100);
  if (kCheckThresholds) {
    EXPECT_LE(after, before + 100 * 2 * kMiB);
  }
  for (Client& stalled_client : stalled) {
    for (int i = 0; i < 600; ++i) ASSERT_EQ(stalled_client.reply().payload.size(), 4000U) << i;
  }
}

TEST_F(Limits, J14_CoalescesUnreadEventsAboveSixteenMiB) {
  support::reserve_shared_memory();
  Client client = connect();
  Client watcher = connect();
  ASSERT_EQ(watcher.watch(test_path(), std::string(3900, 't')), kOk);
  std::string writes;
  const int count = 6000;
  for (std::uint32_t i = 0; i < count; ++i) {
    writes += encode({kMkdir, i, 0, zstrings({test_path("/") + std::to_string(i)})});
  }
  client.send_bytes(writes);
  for (int i = 0; i < count; ++i) ASSERT_EQ(client.reply().payload, kOk);
  EXPECT_EQ(status(client, "watches"), "1");
  std::size_t events = 0;
  std::string last;
  for (; last != test_path(); ++events) {
    const auto event = watcher.receive(support::kDefaultTimeout);
    ASSERT_TRUE(event) << "after " << events;
    last = event->payload.substr(0, event->payload.find('\0'));
    if (events == 0) last.clear();  // Ignore an initial watch event.
  }
  EXPECT_LT(events, std::size_t{count});
}

TEST_F(Limits, J14_DeliversAllUnreadEventsBelowLimit) {
  support::reserve_shared_memory();
  Client client = connect();
  Client watcher = connect();
  ASSERT_EQ(watcher.watch(test_path(), std::string(3900, 't')), kOk);
  std::string writes;
  const std::uint32_t count = 3500;
  for (std::uint32_t i = 0; i < count; ++i) {
    writes += encode({kMkdir, i, 0, zstrings({test_path("/") + std::to_string(i)})});
  }
  client.send_bytes(writes);
  for (std::uint32_t i = 0; i < count; ++i) ASSERT_EQ(client.reply().payload, kOk);
  EXPECT_EQ(watcher.drain().size(), count);
}

TEST_F(Limits, J16_J20_J22_SurvivesRandomInput) {
  std::mt19937 random(42);
  const auto random_below = [&random](std::size_t limit) {
    return static_cast<std::uint32_t>(random() % limit);
  };
  Client other = connect();
  ASSERT_EQ(other.watch("/", "t"), kOk);
  for (int round = 0; round < 300; ++round) {
    Client client = connect();
    std::string bytes;
    for (int frame = 0; frame < 20; ++frame) {
      std::string payload(random_below(60), '\0');
      for (char& byte : payload) {
        constexpr std::string_view kCommonBytes("/aT0n\0\0", 7);
        byte = random_below(4) != 0 ? kCommonBytes[random_below(kCommonBytes.size())]
                                    : static_cast<char>(random_below(256));
      }
      bytes += encode({random_below(30), random_below(1000), random_below(3), payload});
    }
    bytes.resize(bytes.size() - random_below(40));
    try {
      client.send_bytes(bytes);
    } catch (const WireError&) {
      continue;  // The daemon closed the connection after an invalid header.
    }
    if (round % 2 == 0) discard_input(client);
    if (round % 10 == 0) (void)other.drain();
  }
  (void)other.drain();
  EXPECT_EQ(other.control({"check"}), "OK");
}

/// Runs a daemon whose file descriptor limit allows just over 50 clients.
class DescriptorLimit : public testing::Test {
 protected:
  // The daemon accepts clients itself only after its supervisor has died.
  DescriptorLimit() { daemon.kill_supervisor(); }

  ~DescriptorLimit() override {
    if (HasFailure()) std::printf("daemon log:\n%s\n", daemon.output().c_str());
  }

  [[nodiscard]] int shortages_logged() const {
    const std::string log = daemon.output();
    int count = 0;
    for (auto pos = log.find(kShortageMessage); pos != std::string::npos;
         pos = log.find(kShortageMessage, pos + 1)) {
      ++count;
    }
    return count;
  }

  static constexpr std::string_view kShortageMessage = "cannot accept a client";
  VxenstoredProcess daemon{
      {.parent_dir = "/dev/shm", .wrapper = {"/usr/bin/prlimit", "--nofile=64:64"}}};
};

TEST_F(DescriptorLimit, AcceptBacksOffWithoutDescriptorsAndRecovers) {
  std::vector<Client> clients;
  for (int i = 0; i < 100; ++i) clients.emplace_back(daemon.socket_path());
  EXPECT_EQ(clients[0].write("/a", "v"), kOk);
  EXPECT_EQ(clients[0].read("/a"), "v");
  EXPECT_THROW(
      {
        clients[99].send({kRead, 1, 0, zstrings({"/a"})});
        if (!clients[99].receive(milliseconds(300))) throw WireError("not accepted yet");
      },
      WireError);
  const long before = cpu_ticks(daemon.daemon_pid());
  // Delay: the window in which CPU time is measured.
  std::this_thread::sleep_for(milliseconds(500));
  EXPECT_LE(cpu_ticks(daemon.daemon_pid()) - before, 20) << "the daemon must not busy-wait";
  EXPECT_TRUE(eventually([&] { return shortages_logged() > 0; }));
  EXPECT_EQ(shortages_logged(), 1);
  EXPECT_EQ(clients[0].read("/a"), "v");

  clients.erase(clients.begin() + 1, clients.begin() + 70);
  for (std::size_t i = 1; i + 1 < clients.size(); ++i) EXPECT_EQ(clients[i].read("/a"), "v") << i;
  EXPECT_EQ(clients.back().receive()->payload, "v") << "reply to the request sent before accept";
  EXPECT_EQ(clients.back().write("/b", "w"), kOk);
}

// Runs out of descriptors five times. The accept queue drains in between, so without rate limiting
// each shortage would be logged.
TEST_F(DescriptorLimit, G6_ShortageIsLoggedAtMostEveryTenSeconds) {
  const auto begin = std::chrono::steady_clock::now();
  for (int shortage = 1; shortage <= 5; ++shortage) {
    std::vector<Client> clients;
    for (int i = 0; i < 100; ++i) clients.emplace_back(daemon.socket_path());
    support::wait_until_asleep(daemon.supervisor_pid());  // It has accepted all that it can.
    support::wait_until_asleep(daemon.daemon_pid());
    clients.clear();
    for (int i = 0; i < 2; ++i) EXPECT_EQ(Client(daemon.socket_path()).list("/missing"), "!ENOENT");
  }
  EXPECT_GE(shortages_logged(), 1);
  EXPECT_LE(shortages_logged(), 1 + (std::chrono::steady_clock::now() - begin) / seconds(10));
}

/// A resource limit under which a supervised daemon can serve fewer than `clients` clients.
struct ResourceLimit {
  const char* name;
  const char* limit;  ///< A prlimit(1) option.
  std::size_t clients;
};

class ResourceExhaustion : public testing::TestWithParam<ResourceLimit> {
 protected:
  ~ResourceExhaustion() override {
    if (HasFailure()) std::printf("daemon log:\n%s\n", daemon.output().c_str());
  }

  void add_client() {
    clients.emplace_back(daemon.socket_path());
    clients.back().send({kRead, 7, 0, zstrings({"/a"})});
  }
  /// Receives one reply per client and returns the number of clients that were served. Clients are
  /// accepted in order, so these are at the front of `clients`.
  std::size_t count_served() {
    std::size_t served = 0;
    const auto is_served = [&](Client& client) {
      if (client.receive(served <= kMinServed ? kDefaultTimeout : milliseconds(500))) return true;
      // On a busy machine, these processes may not have run yet.
      support::wait_until_asleep(daemon.supervisor_pid());
      support::wait_until_asleep(daemon.daemon_pid());
      return client.receive(milliseconds(0)).has_value();
    };
    while (served < clients.size() && is_served(clients[served])) ++served;
    return served;
  }
  [[nodiscard]] int count_log_lines(const std::string& text) const {
    const std::string log = daemon.output();
    int count = 0;
    for (auto pos = log.find(text); pos != std::string::npos; pos = log.find(text, pos + 1))
      ++count;
    return count;
  }

  static constexpr std::size_t kMinServed = 10;
  VxenstoredProcess daemon{
      {.parent_dir = "/dev/shm", .wrapper = {"/usr/bin/prlimit", GetParam().limit}}};
  std::deque<Client> clients;
};

// Regression test: clients beyond the limit must wait in the accept queue. They used to be accepted
// and then disconnected.
TEST_P(ResourceExhaustion, Bug_ExcessClientsWaitUntilOthersDisconnect) {
  for (std::size_t i = 0; i < GetParam().clients; ++i) add_client();
  const std::size_t served = count_served();
  ASSERT_GT(served, kMinServed);
  ASSERT_LT(served, GetParam().clients) << "the limit was not reached";
  for (std::size_t i = served; i < clients.size(); ++i) {
    ASSERT_FALSE(clients[i].closed_by_peer(milliseconds(0))) << i << " of " << clients.size();
  }
  const long before = cpu_ticks(daemon.supervisor_pid());
  // Delay: the window in which CPU time is measured.
  std::this_thread::sleep_for(milliseconds(500));
  EXPECT_LE(cpu_ticks(daemon.supervisor_pid()) - before, 20) << "the supervisor must not busy-wait";

  // Each disconnection admits one waiting client.
  const auto begin = std::chrono::steady_clock::now();
  while (clients.size() > served) {
    clients.pop_front();
    ASSERT_TRUE(clients[served - 1].receive()) << clients.size() << " clients remain";
  }
  // Without rate limiting, each admitted client would cause one message of each kind.
  const auto periods = 1 + (std::chrono::steady_clock::now() - begin) / seconds(10);
  for (const char* const text :
       {"cannot accept new clients", "descriptor limit reached", "out of file descriptors"}) {
    EXPECT_LE(count_log_lines(text), 1 + periods) << text;
  }
  EXPECT_EQ(clients.back().write("/b", "w"), kOk);
}

INSTANTIATE_TEST_SUITE_P(Limits, ResourceExhaustion,
                         testing::Values(ResourceLimit{"Descriptors", "--nofile=64:64", 100},
                                         // Allows a session area with 256 slots.
                                         ResourceLimit{"Slots", "--fsize=48000000000", 320}),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace vxs::conformance
