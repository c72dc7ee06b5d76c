#include "tests/bench/cpu_meter.hh"

#include <chrono>
#include <ctime>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

#include "tests/bench/error.hh"

namespace vxs::bench {

namespace {

// Returns `pid` and its children, such as vxenstored's history process.
std::vector<pid_t> with_children(pid_t pid) {
  const std::string id = std::to_string(pid);
  std::ifstream children("/proc/" + id + "/task/" + id + "/children");
  std::vector<pid_t> pids{pid};
  for (pid_t child = 0; children >> child;) pids.push_back(child);
  return pids;
}

std::uint64_t own_clock_ns(pid_t pid) {
  clockid_t clock{};
  timespec now{};
  if (::clock_getcpuclockid(pid, &clock) != 0 || ::clock_gettime(clock, &now) != 0) {
    throw BenchError("the daemon (pid " + std::to_string(pid) + ") has exited");
  }
  return static_cast<std::uint64_t>(now.tv_sec) * 1'000'000'000U +
         static_cast<std::uint64_t>(now.tv_nsec);
}

std::uint64_t process_clock_ns(pid_t pid) {
  std::uint64_t total = 0;
  for (const pid_t process : with_children(pid)) total += own_clock_ns(process);
  return total;
}

struct SchedStat {
  std::uint64_t run_ns = 0, wait_ns = 0;
};

SchedStat read_schedstat(const std::string& thread) {
  std::ifstream file("/proc/" + thread + "/schedstat");
  SchedStat times;
  if (!(file >> times.run_ns >> times.wait_ns)) {
    throw BenchError("cannot read /proc/" + thread + "/schedstat: the daemon may have exited");
  }
  return times;
}

std::string main_thread(pid_t pid) {
  const std::string id = std::to_string(pid);
  return id + "/task/" + id;
}

}  // namespace

CpuTimes read_cpu_times(pid_t pid) {
  return {.main_ns = read_schedstat(main_thread(pid)).run_ns, .all_ns = process_clock_ns(pid)};
}

double run_queue_wait_ms(pid_t pid) {
  return static_cast<double>(read_schedstat(main_thread(pid)).wait_ns) / 1e6;
}

double self_run_queue_wait_ms() {
  return static_cast<double>(read_schedstat("thread-self").wait_ns) / 1e6;
}

bool wait_until_idle(pid_t pid, int settle_ms, int timeout_ms) {
  constexpr int kStepMs = 50;
  constexpr std::uint64_t kIdleThresholdNs = kStepMs * 1'000'000ULL / 50;
  int idle_ms = 0;
  std::uint64_t before = process_clock_ns(pid);
  for (int waited = 0; waited < timeout_ms; waited += kStepMs) {
    std::this_thread::sleep_for(std::chrono::milliseconds(kStepMs));
    const std::uint64_t now = process_clock_ns(pid);
    idle_ms = now - before < kIdleThresholdNs ? idle_ms + kStepMs : 0;
    if (idle_ms >= settle_ms) return true;
    before = now;
  }
  return false;
}

std::uint64_t read_rss_bytes(pid_t pid) {
  std::uint64_t total_kib = 0;
  for (const pid_t process : with_children(pid)) {
    std::ifstream file("/proc/" + std::to_string(process) + "/status");
    std::uint64_t kib = 0;
    for (std::string token; file >> token;) {
      if (token == "VmRSS:") file >> kib;
    }
    if (kib == 0 && process == pid) {
      throw BenchError("cannot read the RSS of pid " + std::to_string(pid));
    }
    total_kib += kib;
  }
  return total_kib * 1024;
}

}  // namespace vxs::bench
