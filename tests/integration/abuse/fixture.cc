#include "tests/integration/abuse/fixture.hh"

#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <fstream>

#include "tests/support/daemon_ready.hh"
#include "tests/support/shared_memory.hh"

namespace vxs::abuse {
namespace {

#if defined(VXS_ASAN) || defined(VXS_TSAN)
constexpr bool kEnforceLimits = false;
#else
constexpr bool kEnforceLimits = true;
#endif

/// Maximum number of times to measure the latency; the best result counts. An attack affects every
/// round of measurement, whereas unrelated load affects only some rounds.
constexpr int kRounds = 5;

Latency latency_limit(const Latency& baseline, microseconds commit) {
  return {.median = 10 * baseline.median + 4 * commit,
          .p99 = 10 * baseline.p99 + 20 * commit,
          .longest = microseconds::max()};
}

bool is_within_limit(const Latency& limit, const Latency& loaded) {
  return loaded.median <= limit.median && loaded.p99 <= limit.p99 &&
         loaded.longest <= limit.longest;
}

}  // namespace

Abuse::Abuse(std::vector<std::string> args) : args_(std::move(args)) {}

std::string Abuse::domain_path(std::uint32_t domid, const std::string& suffix) {
  return "/local/domain/" + std::to_string(domid) + suffix;
}

void Abuse::SetUp() {
  support::reserve_shared_memory();
  daemon_.emplace(VxenstoredOptions{
      .args = args_, .parent_dir = support::scratch_parent(), .machine = machine_.dir()});
  reconnect_dom0();
  ASSERT_EQ(mkdir(dom0(), "/local/domain"), kOk);
  nodes_before_ = status(dom0(), "nodes");
  watches_before_ = status(dom0(), "watches");
  add_guest(kGoodDomid);
  ASSERT_EQ(write(good_guest(), "key", "value"), kOk);
  dom0_baseline_ = latency(dom0(), domain_path(kGoodDomid, "/key"));
  good_baseline_ = latency(good_guest(), "key");
}

void Abuse::reconnect_dom0() {
  dom0_.emplace(daemon_->socket_path());
  toolstack_.emplace(daemon_->socket_path());
}

void Abuse::TearDown() {
  if (!daemon_ || !dom0_) return;
  try {
    std::vector<std::uint32_t> domids;
    for (const auto& [domid, guest] : guests_) domids.push_back(domid);
    destroy(domids);
    for (const std::uint32_t domid : domids) rm(dom0(), domain_path(domid));
    EXPECT_EQ(control(dom0(), {"check"}), "OK");
    EXPECT_EQ(status(dom0(), "nodes"), nodes_before_) << "nodes were leaked";
    EXPECT_EQ(status(dom0(), "watches"), watches_before_) << "watches were leaked";
    EXPECT_EQ(status(dom0(), "open-transactions"), 0) << "transactions were leaked";
    EXPECT_EQ(daemon_->terminate(), 0) << "the daemon did not shut down cleanly";
  } catch (const std::exception& error) {
    ADD_FAILURE() << error.what();
  }
  if (HasFailure()) std::printf("daemon log:\n%s\n", daemon_->output().c_str());
}

void Abuse::create_domain_path(std::uint32_t domid) {
  ASSERT_EQ(mkdir(toolstack(), domain_path(domid)), kOk);
  ASSERT_EQ(set_perms(toolstack(), domain_path(domid), "n" + std::to_string(domid)), kOk);
}

FakeGuest& Abuse::add_guest(std::uint32_t domid) {
  machine_.create_domain(domid);
  create_domain_path(domid);
  guests_[domid] = std::make_unique<FakeGuest>(machine_.machine(), domid);
  EXPECT_EQ(introduce(guest(domid)), kOk);
  return guest(domid);
}

std::string Abuse::introduce(FakeGuest& guest) {
  return call(toolstack(), kIntroduce, std::string_view(guest.introduce_payload()));
}

void Abuse::destroy(const std::vector<std::uint32_t>& domids) {
  machine_.destroy(domids);
  for (const std::uint32_t domid : domids) {
    EXPECT_TRUE(machine_.wait_until_gone(domid)) << "domain " << domid << " is still mapped";
    guests_.erase(domid);
  }
  EXPECT_TRUE(machine_.wait_until_virq_handled());
  // The daemon serves requests while it cleans up (docs/internals/security-tests.md, G7), so a
  // reply does not show that it has finished. Poll until each domain is no longer introduced.
  for (const std::uint32_t domid : domids) {
    const auto is_released = [&] {
      return call(toolstack(), kIsDomainIntroduced, {std::to_string(domid)}) == zstrings({"F"});
    };
    EXPECT_TRUE(eventually(is_released)) << "domain " << domid << " is still introduced";
  }
}

long Abuse::memory() const {
  std::ifstream file("/proc/" + std::to_string(daemon_->daemon_pid()) + "/status");
  std::string word;
  while (file >> word) {
    if (word != "RssAnon:") continue;
    long kib = 0;
    file >> kib;
    return kib * kKiB;
  }
  return 0;
}

Latency Abuse::latency(FrameClient& client, const std::string& path, int samples) {
  const pid_t server = daemon_->daemon_pid();
  std::vector<microseconds> times;
  for (int i = 0; i < samples; ++i) {
    const SchedStat server_before = read_schedstat(server);
    const SchedStat self_before = read_schedstat(::gettid());
    const auto begin = steady_clock::now();
    EXPECT_EQ(read(client, path), "value");
    const auto elapsed = std::chrono::duration_cast<microseconds>(steady_clock::now() - begin);
    const SchedStat server_after = read_schedstat(server);
    const SchedStat self_after = read_schedstat(::gettid());
    const auto server_waited = server_after.wait_time - server_before.wait_time;
    const auto wait_time = server_waited + self_after.wait_time - self_before.wait_time;
    // The two waits may overlap, so use the daemon's CPU time as a lower bound. The kernel updates
    // that counter only every 4 ms, so it may include earlier work and has to be capped.
    const auto cpu_time =
        std::min(server_after.cpu_time - server_before.cpu_time, elapsed - server_waited);
    times.push_back(std::max(elapsed - wait_time, cpu_time));
  }
  std::sort(times.begin(), times.end());
  return {.median = times[times.size() / 2],
          .p99 = times[times.size() * 99 / 100],
          .longest = times.back()};
}

void Abuse::expect_low_latency(microseconds commit) {
  constexpr int kReads = kEnforceLimits ? 2000 : 100;
  const Latency limit{.median = 10 * commit, .p99 = 10 * commit, .longest = 40 * commit};
  const std::pair<FrameClient*, std::string> readers[] = {
      {&dom0(), domain_path(kGoodDomid, "/key")}, {&good_guest(), "key"}};
  for (const auto& [reader, path] : readers) {
    const Latency loaded = best_latency(*reader, path, limit, kReads);
    std::printf("  %s: median %ld us, p99 %ld us, max %ld us\n",
                reader == &dom0() ? "dom0" : "guest", static_cast<long>(loaded.median.count()),
                static_cast<long>(loaded.p99.count()), static_cast<long>(loaded.longest.count()));
    if (!kEnforceLimits) continue;
    EXPECT_LE(loaded.p99.count(), limit.p99.count());
    EXPECT_LE(loaded.longest.count(), limit.longest.count());
  }
}

Latency Abuse::best_latency(FrameClient& client, const std::string& path, const Latency& limit,
                            int samples) {
  Latency best = latency(client, path, samples);
  for (int round = 1; kEnforceLimits && round < kRounds && !is_within_limit(limit, best); ++round) {
    const Latency next = latency(client, path, samples);
    best = {.median = std::min(best.median, next.median),
            .p99 = std::min(best.p99, next.p99),
            .longest = std::min(best.longest, next.longest)};
  }
  return best;
}

void Abuse::expect_within_limit(const char* client_name, const Latency& baseline,
                                const Latency& loaded, const Latency& limit) {
  std::printf("  %s: median %ld us idle, %ld us loaded; p99 %ld us idle, %ld us loaded\n",
              client_name, static_cast<long>(baseline.median.count()),
              static_cast<long>(loaded.median.count()), static_cast<long>(baseline.p99.count()),
              static_cast<long>(loaded.p99.count()));
  if (kEnforceLimits) {
    EXPECT_TRUE(is_within_limit(limit, loaded)) << client_name;
  }
}

long Abuse::measure_during(const std::function<void()>& attack, long memory_bound) {
  const microseconds commit = kEnforceLimits ? commit_time() : microseconds{};
  const long memory_before = memory();
  std::atomic<bool> stop = false;
  std::atomic<bool> finished = false;
  std::atomic<long> iterations = 0;
  std::thread thread([&] {
    try {
      for (; !stop; ++iterations) attack();
    } catch (const WireError& error) {
      std::printf("  attack stopped: %s\n", error.what());
    }
    finished = true;
  });
  eventually([&] { return iterations > 0 || finished; });
  const Latency dom0_limit = latency_limit(dom0_baseline_, commit);
  const Latency good_limit = latency_limit(good_baseline_, commit);
  Latency good_loaded;
  Latency dom0_loaded;
  try {
    dom0_loaded = best_latency(dom0(), domain_path(kGoodDomid, "/key"), dom0_limit);
    good_loaded = best_latency(good_guest(), "key", good_limit);
  } catch (const WireError& error) {
    ADD_FAILURE() << "other clients were not served: " << error.what();
  }
  stop = true;
  thread.join();
  expect_within_limit("dom0", dom0_baseline_, dom0_loaded, dom0_limit);
  expect_within_limit("guest", good_baseline_, good_loaded, good_limit);
  const long growth = memory() - memory_before;
  std::printf("  %ld iterations; memory %+ld KiB\n", iterations.load(), growth / kKiB);
  if (kEnforceLimits) {
    EXPECT_LE(growth, memory_bound);
  }
  return iterations;
}

}  // namespace vxs::abuse
