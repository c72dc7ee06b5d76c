// Regression tests for the memory and the wake-ups of all of vxenstored's processes.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstdlib>
#include <deque>
#include <fstream>
#include <random>
#include <sstream>
#include <thread>

#include "tests/bench/error.hh"
#include "tests/bench/host.hh"
#include "tests/bench/usage.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/long_run.hh"
#include "tests/support/processes.hh"
#include "tests/support/shared_memory.hh"

namespace vxs::bench {
namespace {

using namespace std::chrono_literals;

// The limits. Give the reason for an increase in the commit message.
constexpr double kMaxKibPerVm = 40;
constexpr double kMaxSmallJournalMib = 2;
constexpr double kMaxHistoryKibAfterBurst = 300;
constexpr double kMaxIdleWakeUpsPerSecond = 0.5;
constexpr double kMaxGrowthUnderChurn = 1.1;

// Deferred work can take arbitrarily long on a busy machine, and only ever raises a measurement.
// Returns the first measurement within `limit`, or else the lowest.
double best_of(int attempts, double limit, const std::function<double()>& measure) {
  double best = INFINITY;
  for (int i = 0; i < attempts && best > limit; ++i) best = std::min(best, measure());
  return best;
}

// Leaves out the journal, whose size depends on the timing of the checkpoints.
double process_bytes(const Server& server) {
  const std::vector<pid_t> processes = server.processes();
  return private_bytes(processes) + memfd_bytes(processes);
}

class Footprint : public testing::Test {
 protected:
  void SetUp() override {
    if (::sysconf(_SC_PAGESIZE) != 4096) GTEST_SKIP() << "the limits assume 4 KiB pages";
    support::require_large_shared_memory();
    // The daemon inherits this, which makes its memory independent of the machine's settings.
    ASSERT_EQ(::prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0), 0);
    std::signal(SIGPIPE, SIG_IGN);
  }

  // Returns the memory that each VM adds to an empty daemon.
  static double kib_per_vm(unsigned vms, unsigned extra_kib, int attempts) {
    Host host({.state_parent = "/dev/shm"});
    host.server().settle();
    const double empty = process_bytes(host.server());
    host.populate(vms);
    for (unsigned i = 0; i < vms * extra_kib; ++i) {
      const std::string value = fresh_value() + std::string(1016, 'x');
      host.toolstack().call(write_request("/ballast/" + std::to_string(i), value));
    }
    host.server().settle();
    return best_of(attempts, kMaxKibPerVm, [&] {
      // Delay: the sampling interval.
      std::this_thread::sleep_for(500ms);
      return (process_bytes(host.server()) - empty) / kKib / vms;
    });
  }

  static double wake_ups_per_second(pid_t root, std::chrono::seconds window) {
    const auto start = std::chrono::steady_clock::now();
    const WakeUpCounter counter(root);
    // Delay: the measurement window.
    std::this_thread::sleep_for(window);
    const double count = counter.count();
    return count / std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
  }
};

TEST_F(Footprint, MemoryPerVmIsWithinLimit) {
  const double kib = kib_per_vm(500, 0, 40);
  fmt::print("{:.1f} KiB per VM\n", kib);
  EXPECT_LE(kib, kMaxKibPerVm);
}

TEST_F(Footprint, MemoryCheckDetectsLargerVms) {
  EXPECT_GT(kib_per_vm(100, static_cast<unsigned>(kMaxKibPerVm) + 1, 1), kMaxKibPerVm);
}

// The writes span several checkpoints, so the samples include the journal at its largest.
TEST_F(Footprint, JournalOfSmallStoreIsWithinLimit) {
  Host host({.state_parent = "/dev/shm"});
  Server& server = host.server();
  for (int batch = 0; batch < 24; ++batch) {
    for (int i = 0; i < 64; ++i) {
      host.toolstack().call(write_request("/node", fresh_value() + std::string(1900, 'x')));
    }
    server.settle();
    ASSERT_TRUE(support::eventually([&] {
      return server.journal_bytes() <= kMaxSmallJournalMib * kMib;
    })) << server.journal_bytes() / kMib
        << " MiB after batch " << batch;
  }
}

TEST_F(Footprint, HistoryReturnsMemoryAfterFewLargeRecords) {
  Host host({.state_parent = "/dev/shm"});
  Server& server = host.server();
  server.settle();
  const std::array history{std::stoi(server.status("history-pid"))};
  const double before = private_bytes(history);
  // The first round may coincide with the release of memory that follows every start-up.
  for (int round = 0; round < 2; ++round) {
    std::vector<Frame> writes;
    for (int i = 0; i < 200; ++i) {
      writes.push_back(
          write_request(fmt::format("/large/{}", i), fresh_value() + std::string(3900, 'x')));
    }
    host.toolstack().call_all(writes);
    server.settle();
    const auto growth_kib = [&] { return (private_bytes(history) - before) / kKib; };
    EXPECT_TRUE(support::eventually([&] { return growth_kib() <= kMaxHistoryKibAfterBurst; }));
    fmt::print("{:.0f} KiB retained\n", growth_kib());
  }
}

TEST_F(Footprint, IdleWakeUpsAreWithinLimit) {
  Host host({.state_parent = "/dev/shm"});
  host.populate(10);
  host.stop_vm(host.start_vm());
  host.server().settle();
  const double rate = best_of(8, kMaxIdleWakeUpsPerSecond,
                              [&] { return wake_ups_per_second(host.server().root_pid(), 4s); });
  fmt::print("{:.2f} wake-ups per second\n", rate);
  EXPECT_LE(rate, kMaxIdleWakeUpsPerSecond);
}

TEST_F(Footprint, WakeUpCheckDetectsTimerInThreadOfChild) {
  const Process parent([] {
    const Process child([] {
      std::thread([] {
        // Delay: the timer that the check must detect.
        for (;;) std::this_thread::sleep_for(100ms);
      }).join();
      return 0;
    });
    return ::pause();
  });
  ASSERT_TRUE(support::eventually([&] { return process_tree(parent.pid()).size() >= 2; }));
  for (const pid_t pid : process_tree(parent.pid())) support::wait_until_asleep(pid);
  EXPECT_GT(wake_ups_per_second(parent.pid(), 2s), kMaxIdleWakeUpsPerSecond);
}

// Replaces the oldest VM, and then sends reads, writes, removals, transactions and watches from
// random guests and from the toolstack. Returns the approximate number of requests.
std::uint64_t churn(Host& host, std::deque<std::uint32_t>& domids, std::mt19937& random) {
  constexpr std::uint64_t kVmRequests = 870, kRounds = 100, kRequestsPerRound = 19;
  host.stop_vm(domids.front());
  domids.pop_front();
  domids.push_back(host.start_vm());
  for (std::uint64_t round = 0; round < kRounds; ++round) {
    const std::uint32_t domid = domids[random() % domids.size()];
    Client& client = round % 2 == 0 ? host.toolstack() : host.guests().at(domid);
    const std::string home = "/local/domain/" + std::to_string(domid);
    const std::string node = home + "/data/" + fresh_value(), token = fresh_value();
    client.watch(node, token);
    client.call(write_request(node, fresh_value()));
    client.transact(
        std::array{read_request(node), write_request(home + "/data/value", fresh_value())});
    for (int i = 0; i < 10; ++i) client.call(read_request(home + "/name"));
    client.call(request(support::kDirectory, {home + "/data"}));
    client.call(request(support::kRm, {node}));
    client.call(request(support::kUnwatch, {node, token}));
  }
  return kVmRequests + kRounds * kRequestsPerRound;
}

// `tests/long footprint` sends more requests. In a short run the caches are still filling, so only
// the daemon's counters are checked.
TEST_F(Footprint, MemoryStaysFlatUnderChurn) {
  constexpr std::size_t kPhases = 20;
  constexpr std::uint64_t kShortRun = 40'000;
  const std::uint64_t requests = support::run_size(kShortRun);
  Host host;
  Server& server = host.server();
  std::deque<std::uint32_t> domids;
  const std::size_t vms = requests > kShortRun ? 50 : 10;
  while (domids.size() < vms) domids.push_back(host.start_vm());
  const std::string watches = server.status("watches"), connections = server.status("connections");

  std::mt19937 random(1);
  std::vector<double> mib;
  for (std::uint64_t sent = 0; mib.size() < kPhases;) {
    while (sent < requests * (mib.size() + 1) / kPhases) sent += churn(host, domids, random);
    if (requests > kShortRun) server.settle();
    mib.push_back(process_bytes(server) / kMib);
    fmt::print("{:>9} requests: {:.1f} MiB, and {:.1f} MiB of journal\n", sent, mib.back(),
               server.journal_bytes() / kMib);
    (void)std::fflush(stdout);
  }
  server.settle();
  EXPECT_EQ(server.status("restarts"), "0");
  EXPECT_EQ(server.status("watches"), watches);
  EXPECT_LE(std::stoi(server.status("connections")), std::stoi(connections));
  EXPECT_EQ(server.status("open-transactions"), "0");
  if (requests <= kShortRun) return;
  // Memory rises and falls with the history's packs and epochs, so compare the maxima.
  const auto middle = mib.begin() + kPhases / 2;
  EXPECT_LE(*std::max_element(middle, mib.end()),
            *std::max_element(mib.begin(), middle) * kMaxGrowthUnderChurn);
}

// A temporary memory cgroup without swap. With cgroup v1, it is a child of this process's cgroup.
// With v2 it is a sibling, because a cgroup that has processes cannot have limited children.
class MemoryCgroup {
 public:
  explicit MemoryCgroup(std::uint64_t limit_bytes) {
    std::istringstream lines(support::contents("/proc/self/cgroup"));
    for (std::string line; !is_v1_ && std::getline(lines, line);) {
      const std::string own = line.substr(line.rfind(':') + 1);
      is_v1_ = line.find(":memory:") != std::string::npos;
      if (is_v1_) path_ = "/sys/fs/cgroup/memory" + own;
      if (line.starts_with("0::")) path_ = "/sys/fs/cgroup" + own.substr(0, own.rfind('/'));
    }
    path_ /= "vxs-test-" + std::to_string(::getpid());
    std::filesystem::create_directory(path_);
    if (!set(is_v1_ ? "memory.limit_in_bytes" : "memory.max", limit_bytes)) {
      ::rmdir(path_.c_str());
      throw BenchError("cannot limit the memory of " + path_.string());
    }
    // These files are missing if the kernel does not account for swap.
    is_v1_ ? set("memory.memsw.limit_in_bytes", limit_bytes) : set("memory.swap.max", 0);
  }
  ~MemoryCgroup() {
    // The last processes may still be exiting.
    support::eventually([this] { return ::rmdir(path_.c_str()) == 0; });
  }
  MemoryCgroup(const MemoryCgroup&) = delete;
  MemoryCgroup& operator=(const MemoryCgroup&) = delete;

  [[nodiscard]] const std::filesystem::path& path() const { return path_; }
  [[nodiscard]] bool had_oom_kill() const {
    return support::contents(path_ / (is_v1_ ? "memory.oom_control" : "memory.events"))
               .find("oom_kill 0\n") == std::string::npos;
  }
  // Includes the page cache, which the kernel reclaims only at the limit.
  [[nodiscard]] double peak_mib() const {
    const auto file = path_ / (is_v1_ ? "memory.max_usage_in_bytes" : "memory.peak");
    return std::strtod(support::contents(file).c_str(), nullptr) / kMib;
  }

 private:
  bool set(const char* file, std::uint64_t value) const {
    return static_cast<bool>(std::ofstream(path_ / file) << value << std::flush);
  }

  std::filesystem::path path_;
  bool is_v1_ = false;
};

std::vector<std::string> large_vm_directories(std::uint32_t domid) {
  std::vector<std::string> directories;
  for (const char* name :
       {"platform", "data", "attr/vif/0", "device/vif/0", "device/vbd/768", "device/vbd/832",
        "control", "memory", "bios-strings", "xenserver/device/vif/0"}) {
    directories.push_back(fmt::format("/local/domain/{}/{}", domid, name));
  }
  const auto backend = [&](const char* kind, int number) {
    return fmt::format("/local/domain/0/backend/{}/{}/{}", kind, domid, number);
  };
  const std::string uuid = fmt::format("c0ffee00-0000-4000-8000-{:012}", domid);
  const std::string xapi = "/xapi/" + uuid + "/private";
  directories.insert(directories.end(),
                     {backend("vif", 0), backend("vbd3", 768), backend("vbd3", 832),
                      xapi + "/vif/0", xapi + "/vbd3/768", "/vm/" + uuid});
  return directories;
}

// Adds a VM of the size of XCP-ng's HVM guests, of which there is no recording. It has a ring, 368
// values, and 60 watches that belong to the toolstack.
void add_large_vm(Host& host) {
  constexpr std::size_t kValuesPerDirectory = 23, kWatchesPerDirectory = 4, kWatchesPerVm = 60;
  const std::uint32_t domid = host.add_bare_guest();
  std::vector<Frame> watches;
  unsigned index = 0;
  for (const std::string& directory : large_vm_directories(domid)) {
    std::vector<Frame> writes;
    for (std::size_t key = 0; key < kValuesPerDirectory; ++key) {
      const std::string path = fmt::format("{}/key-name-{}", directory, key);
      // A third of the values are long, like paths and UUIDs. The others are flags.
      writes.push_back(write_request(path, key % 3 == 0 ? path.substr(path.size() - 30) : "1"));
      if (key >= kWatchesPerDirectory || watches.size() == kWatchesPerVm) continue;
      watches.push_back(
          request(support::kWatch, {path, fmt::format("xenopsd-xc:domain-{}", domid)}));
    }
    // xenopsd writes three of four directories in a transaction.
    index++ % 4 == 0 ? host.toolstack().call_all(writes) : host.toolstack().transact(writes, true);
  }
  host.toolstack().call_all(watches);
}

// `tests/long footprint` sets the limit, which covers all processes, the journal
// in its tmpfs, the page cache and the kernel's memory for them.
TEST_F(Footprint, Serves500LargeVmsWithinMemoryLimit) {
  const std::uint64_t limit_mib = support::run_size<std::uint64_t>(0);
  if (limit_mib == 0) GTEST_SKIP() << "creates a cgroup; run tests/long footprint as root";
  const MemoryCgroup cgroup(limit_mib << 20U);
  Host host({.cgroup = cgroup.path()});
  Server& server = host.server();
  ASSERT_NE(support::contents(cgroup.path() / "cgroup.procs"), "");
  const unsigned vms = 500;
  for (unsigned i = 0; i < vms; ++i) {
    add_large_vm(host);
    ASSERT_FALSE(cgroup.had_oom_kill()) << "after " << i << " VMs";
  }
  std::deque<std::uint32_t> domids{host.start_vm()};
  std::mt19937 random(1);
  for (unsigned i = 0; i < vms / 10; ++i) churn(host, domids, random);
  server.settle();
  EXPECT_EQ(server.status("restarts"), "0");

  // Recovery must also fit.
  ASSERT_EQ(::kill(std::stoi(server.status("pid")), SIGKILL), 0);
  for (auto& [domid, guest] : host.guests()) guest.watch("data", "still-served");
  server.settle();
  EXPECT_EQ(server.status("restarts"), "1");
  EXPECT_EQ(server.status("history-state"), "ok");
  EXPECT_FALSE(cgroup.had_oom_kill()) << server.log();
  fmt::print("{:.1f} MiB unpageable; the cgroup's peak with the page cache was {:.1f} MiB\n",
             server.unpageable_bytes() / kMib, cgroup.peak_mib());
}

}  // namespace
}  // namespace vxs::bench
