#include "tests/crash/preserved/host.hh"

#include <poll.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <stdexcept>
#include <utility>

#include "tests/support/contents.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/history/repository.hh"

namespace vxs::test::preserved {
namespace {

constexpr std::size_t kMaxOutputBytes = 4000;

support::VxenstoredOptions process_options(const Options& options, const std::string& machine) {
  support::VxenstoredOptions process;
  // Use a long update timeout: a slow start of the new binary is not a failure.
  process.args = {"--backoff-max", "0ms", "--timeout",
                  "update=" + std::to_string(options.timeout_s)};
  process.parent_dir = options.directory;
  process.machine = machine;
  if (options.slow_disk) {
    process.env = {{"LD_PRELOAD", support::helper_path("libslow_disk.so")},
                   {"SLOW_DISK", "3000/10000"}};
  }
  if (options.crash_points != 0) {
    std::string& preloaded = process.env["LD_PRELOAD"];
    preloaded += (preloaded.empty() ? "" : ":") + support::helper_path("libcrash_at_start.so");
    process.env["CRASH_AT_START"] = options.control_file;
  }
  return process;
}

}  // namespace

Pidfd::Pidfd(pid_t pid) : fd_(static_cast<int>(syscall(SYS_pidfd_open, pid, 0))), pid_(pid) {}

Pidfd::~Pidfd() {
  if (fd_ >= 0) close(fd_);
}

Pidfd::Pidfd(Pidfd&& other) noexcept : fd_(std::exchange(other.fd_, -1)), pid_(other.pid_) {}

Pidfd& Pidfd::operator=(Pidfd&& other) noexcept {
  std::swap(fd_, other.fd_);
  std::swap(pid_, other.pid_);
  return *this;
}

bool Pidfd::has_exited() const {
  pollfd entry{fd_, POLLIN, 0};
  return poll(&entry, 1, 0) == 1;
}

void Pidfd::signal(int number) const {
  (void)syscall(SYS_pidfd_send_signal, fd_, number, nullptr, 0);
}

Host::Host(const Options& options, const std::string& machine)
    : process_(process_options(options, machine)) {
  if (!options.ha_store) return;
  // The replicator's socket is in the private directory, which did not exist before the first
  // start.
  (void)process_.terminate();
  std::filesystem::remove_all(process_.state_dir());
  replicator_.emplace(remote_, process_.dir());
  auto& args = process_.options().args;
  args.insert(args.end(), {"--ha-store", "--journal-dir", process_.dir() + "/journal"});
  process_.restart();
}

Pidfd Host::daemon() const {
  const pid_t pid = support::daemon_of(supervisor());
  const std::string command = support::contents("/proc/" + std::to_string(pid) + "/cmdline");
  return command.starts_with("xenstored") ? Pidfd(pid) : Pidfd();
}

Pidfd Host::starting_daemon() const { return Pidfd(support::daemon_of(supervisor())); }

Pidfd Host::history_process() const {
  for (const pid_t pid : support::members_of(supervisor())) {
    if (support::is_history_process(pid)) return Pidfd(pid);
  }
  return {};
}

bool Host::restart(std::chrono::milliseconds timeout) {
  process_.options().start_timeout = timeout;
  try {
    process_.restart();
    return true;
  } catch (const std::runtime_error&) {
    check_supervisor();
    return false;
  }
}

void Host::check_supervisor() {
  if (!process_.supervisor().running()) {
    throw std::runtime_error("the supervisor exited");
  }
}

void Host::record_head() {
  if (const auto head = main_head(history_dir()); !head.empty()) heads_.insert(head);
}

void Host::check_repository() {
  record_head();
  if (const auto error = fsck(history_dir()); !error.empty()) throw std::runtime_error(error);
  const auto commits = history_commits(history_dir());
  for (const auto& head : heads_) {
    if (!commits.contains(head))
      throw std::runtime_error("commit " + head +
                               " was the head of main but is no longer reachable");
  }
}

std::size_t Host::count_in_output(const std::string& needle) const {
  const std::string text = process_.output();
  std::size_t count = 0;
  for (std::size_t pos = 0; (pos = text.find(needle, pos)) != std::string::npos; ++pos) ++count;
  return count;
}

std::string Host::output() const {
  const std::string text = process_.output();
  return text.size() <= kMaxOutputBytes ? text : "…" + text.substr(text.size() - kMaxOutputBytes);
}

}  // namespace vxs::test::preserved
