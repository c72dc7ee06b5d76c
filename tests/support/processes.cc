#include "tests/support/processes.hh"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <sstream>
#include <stdexcept>
#include <utility>

#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"

namespace vxs::support {
namespace {

std::string proc_path(pid_t pid, const char* file) {
  return "/proc/" + std::to_string(pid) + '/' + file;
}

// Never fails, because the directory disappears when its process exits.
std::vector<std::filesystem::path> proc_entries(const std::string& directory) {
  std::vector<std::filesystem::path> entries;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    entries.push_back(it->path());
  }
  return entries;
}

char read_thread_state(const std::string& stat_path) {
  const std::string stat = contents(stat_path);
  return stat.empty() ? 'X' : stat.at(stat.rfind(')') + 2);
}

bool is_active_state(char state) { return state == 'R' || state == 'D'; }

// `states` has the letters of proc(5).
bool are_all_threads_in(pid_t pid, std::string_view states) {
  return std::ranges::all_of(proc_entries(proc_path(pid, "task")), [&](const auto& thread) {
    return states.find(read_thread_state(thread / "stat")) != std::string_view::npos;
  });
}

}  // namespace

std::vector<pid_t> children_of(pid_t parent) {
  std::vector<pid_t> children;
  for (const auto& thread : proc_entries(proc_path(parent, "task"))) {
    std::istringstream pids(contents(thread / "children"));
    for (pid_t child = 0; pids >> child;) children.push_back(child);
  }
  return children;
}

std::vector<pid_t> members_of(pid_t group) {
  std::vector<pid_t> members;
  for (const auto& entry : proc_entries("/proc")) {
    const pid_t pid = std::atoi(entry.filename().c_str());
    if (pid > 0 && ::getpgid(pid) == group && !has_exited(pid)) members.push_back(pid);
  }
  return members;
}

// A daemon is older than its history process, but the previous daemon's may still be exiting, and
// may not have set its name yet.
pid_t daemon_of(pid_t supervisor) {
  std::vector<pid_t> children = children_of(supervisor);
  std::ranges::stable_partition(
      children, [](pid_t child) { return contents(proc_path(child, "comm")) == "xenstored\n"; });
  for (const pid_t child : children) {
    if (!is_history_process(child) && ::kill(child, 0) == 0) return child;
  }
  return 0;
}

bool is_history_process(pid_t pid) { return contents(proc_path(pid, "comm")) == "vxs-history\n"; }

std::string session_area_path(pid_t supervisor) {
  for (const auto& fd : proc_entries(proc_path(supervisor, "fd"))) {
    std::error_code ignored;
    const std::string target = std::filesystem::read_symlink(fd, ignored);
    if (target.find("vxenstored-wire-area") != std::string::npos) return fd;
  }
  return {};
}

bool has_exited(pid_t pid) { return are_all_threads_in(pid, "ZX"); }

void stop_process(pid_t pid) {
  if (pid <= 0 || ::kill(pid, SIGSTOP) != 0 ||
      !eventually([&] { return are_all_threads_in(pid, "TtZX"); })) {
    throw std::runtime_error("cannot stop process " + std::to_string(pid));
  }
}

char process_state(pid_t pid) { return read_thread_state(proc_path(pid, "stat")); }

void wait_until_asleep(pid_t pid) {
  if (!eventually([&] { return !is_active_state(process_state(pid)); })) {
    throw std::runtime_error("process " + std::to_string(pid) + " is still busy");
  }
}

void yield_to(pid_t pid) {
  for (const auto& entry : proc_entries(proc_path(pid, "task"))) {
    const pid_t thread = std::atoi(entry.filename().c_str());
    const auto is_asleep = [&] { return !is_active_state(read_thread_state(entry / "stat")); };
    if (is_asleep()) continue;
    const auto enough = read_schedstat(thread).cpu_time + std::chrono::milliseconds(20);
    eventually([&] { return is_asleep() || read_schedstat(thread).cpu_time >= enough; });
  }
}

SchedStat read_schedstat(pid_t thread) {
  long long cpu_ns = 0;
  long long wait_ns = 0;
  std::istringstream(contents(proc_path(thread, "schedstat"))) >> cpu_ns >> wait_ns;
  return {.cpu_time = std::chrono::microseconds(cpu_ns / 1000),
          .wait_time = std::chrono::microseconds(wait_ns / 1000)};
}

Stopwatch::Stopwatch(std::vector<pid_t> processes) : threads_(std::move(processes)) {
  threads_.push_back(::gettid());
  initial_wait_time_ = total_wait_time();
  start_ = std::chrono::steady_clock::now();
}

std::chrono::microseconds Stopwatch::elapsed() const {
  const auto wall_time =
      std::chrono::ceil<std::chrono::microseconds>(std::chrono::steady_clock::now() - start_);
  return std::max(wall_time - (total_wait_time() - initial_wait_time_),
                  std::chrono::microseconds(1));
}

std::chrono::microseconds Stopwatch::total_wait_time() const {
  std::chrono::microseconds total{};
  for (const pid_t thread : threads_) total += read_schedstat(thread).wait_time;
  return total;
}

}  // namespace vxs::support
