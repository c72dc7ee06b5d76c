#include "daemon/process/lock_holder.hh"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <string_view>
#include <thread>

#include "daemon/process/peer_process.hh"
#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::process {
namespace {

constexpr std::size_t kMaxCommandLength = 200;
constexpr std::chrono::milliseconds kRetryInterval{20};
constexpr int kMaxWaits = 500;
constexpr int kMaxWaitsWhileRunning = 5;
// The PF_EXITING flag in /proc/<pid>/stat, and the SIGKILL bit of the masks in /proc/<pid>/status.
constexpr unsigned long kExitingFlag = 0x4;
constexpr unsigned long kKillBit = 1UL << 8;

std::string read_proc_entry(pid_t pid, const char* name) {
  return read_text("/proc/" + std::to_string(pid) + "/" + name).value_or("");
}

std::string command_line(pid_t pid) {
  std::string text = read_proc_entry(pid, "cmdline");
  const bool truncated = text.size() > kMaxCommandLength;
  text.resize(std::min(text.size(), kMaxCommandLength));
  while (!text.empty() && text.back() == '\0') text.pop_back();
  std::replace(text.begin(), text.end(), '\0', ' ');
  return protocol::escaped(text) + (truncated ? " ..." : "");
}

/// Parses a hexadecimal mask from /proc/<pid>/status. Returns 0 if the field is missing.
unsigned long status_mask(const std::string& status, std::string_view name) {
  const std::size_t pos = status.find(name);
  if (pos == std::string::npos) return 0;
  std::string_view mask = trim(std::string_view(status).substr(pos + name.size()));
  return consume_integer<unsigned long>(mask, 16).value_or(0);
}

/// Returns true if `function` returns true for the name of any directory entry. Entries that
/// disappear during the scan are skipped.
template <typename Function>
bool any_entry(const std::string& directory, Function function) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    if (function(it->path().filename().string())) return true;
  }
  return false;
}

/// Returns true if `function` returns true for the /proc/<pid>/fd link of any file that the process
/// has locked.
template <typename Function>
bool any_locked_file(pid_t pid, Function function) {
  const std::string directory = "/proc/" + std::to_string(pid) + "/fd";
  return any_entry(directory, [&](const std::string& fd) {
    return read_proc_entry(pid, ("fdinfo/" + fd).c_str()).find("\nlock:") != std::string::npos &&
           function(directory + "/" + fd);
  });
}

// Only stat() locked files, because stat() can hang on a network file system whose server is down.
bool has_locked(pid_t pid, const struct stat& file) {
  return any_locked_file(pid, [&](const std::string& link) {
    struct stat opened {};
    return ::stat(link.c_str(), &opened) == 0 && opened.st_dev == file.st_dev &&
           opened.st_ino == file.st_ino;
  });
}

}  // namespace

std::vector<std::string> locked_files(pid_t pid) {
  constexpr std::string_view kDeletedSuffix = " (deleted)";
  std::vector<std::string> files;
  (void)any_locked_file(pid, [&](const std::string& link) {
    std::error_code error;
    std::string name = std::filesystem::read_symlink(link, error).string();
    if (name.ends_with(kDeletedSuffix)) name.resize(name.size() - kDeletedSuffix.size());
    if (!error) files.push_back(std::move(name));
    return false;
  });
  return files;
}

pid_t lock_holder(const std::string& path) {
  struct stat file {};
  if (::stat(path.c_str(), &file) != 0) return 0;
  pid_t holder = 0;
  (void)any_entry("/proc", [&](const std::string& name) {
    const auto pid = parse_integer<pid_t>(name);
    if (!pid || !has_locked(*pid, file)) return false;
    holder = *pid;
    // Keep searching if this is pid 1, which only stores descriptors on behalf of services.
    return holder != 1 && !is_exiting(holder);
  });
  // If pids wrapped around, a daemon is listed in /proc before its supervisor.
  const pid_t parent = read_parent_pid(holder);
  return parent > 1 && has_locked(parent, file) && !is_exiting(parent) ? parent : holder;
}

bool is_exiting(pid_t pid) {
  if (pid <= 0) return false;
  // The format is "pid (name) state ppid pgrp session tty tpgid flags …", where the name can
  // contain any character.
  const std::string stat = read_proc_entry(pid, "stat");
  const std::size_t name_end = stat.rfind(')');
  if (name_end == std::string::npos) return false;
  const auto fields = split_words(std::string_view(stat).substr(name_end + 1));
  if (fields.size() < 7) return false;
  const unsigned long flags = parse_integer<unsigned long>(fields[6]).value_or(0);
  if (fields[0] == "Z" || fields[0] == "X" || (flags & kExitingFlag) != 0) return true;
  const std::string status = read_proc_entry(pid, "status");
  return ((status_mask(status, "SigPnd:") | status_mask(status, "ShdPnd:")) & kKillBit) != 0;
}

bool handles_signal(pid_t pid, int signal) {
  const std::string status = read_proc_entry(pid, "status");
  const unsigned long handled = status_mask(status, "SigCgt:") | status_mask(status, "SigBlk:");
  return (handled & (1UL << (signal - 1))) != 0;
}

bool HolderWaiter::wait_for(pid_t pid) {
  if (++waits_ > kMaxWaits) return false;
  // An unknown holder may be exiting: /proc lists no descriptors for a killed process even while
  // its last thread still holds them.
  const bool running = pid > 0 && !is_exiting(pid);
  if (running && ++waits_while_running_ > kMaxWaitsWhileRunning) return false;
  std::this_thread::sleep_for(kRetryInterval);
  return true;
}

std::string describe_process(pid_t pid) {
  if (pid <= 0) return "an unknown process (possibly privileged or in another container)";
  const std::string name = "pid " + std::to_string(pid);
  const std::string command = command_line(pid);
  if (command.empty()) return name + " (command line unavailable)";
  return name + " (" + command + ")";
}

}  // namespace vxs::process
