#include "tests/support/processes.hh"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <sstream>
#include <stdexcept>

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

// `states` has the letters of proc(5).
bool are_all_threads_in(pid_t pid, std::string_view states) {
  return std::ranges::all_of(proc_entries(proc_path(pid, "task")), [&](const auto& thread) {
    const std::string stat = contents(thread / "stat");
    return stat.empty() || states.find(stat.at(stat.rfind(')') + 2)) != std::string_view::npos;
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

// A daemon is older than its history process, but the previous daemon's may still be exiting.
pid_t daemon_of(pid_t supervisor) {
  for (const pid_t child : children_of(supervisor)) {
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

}  // namespace vxs::support
