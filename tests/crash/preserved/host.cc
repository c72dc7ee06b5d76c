#include "tests/crash/preserved/host.hh"

#include <poll.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <utility>

#include "tests/support/daemon_ready.hh"
#include "tests/support/helper_path.hh"

namespace vxs::test::preserved {
namespace {

constexpr std::size_t kMaxOutputBytes = 4000;

support::VxenstoredOptions process_options(const Options& options, const std::string& machine) {
  support::VxenstoredOptions process;
  // Use a long update timeout: a slow start of the new binary is not a failure.
  process.args = {"--durability", options.durability, "--timeout",
                  "update=" + std::to_string(options.timeout_s)};
  process.parent_dir = options.journal;
  process.machine = machine;
  if (options.slow_disk) {
    process.env = {{"LD_PRELOAD", support::helper_path("libslow_disk.so")},
                   {"SLOW_DISK", "3000/10000"}};
  }
  if (options.supervised) {
    const std::string program =
        support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored-supervise";
    support::require_program(program, "ninja vxenstored-supervise");
    // Disable the restart backoff, because the kills are deliberate.
    process.wrapper = {program, "--backoff-max", "0", "--"};
    if (options.crash_points != 0) {
      process.wrapper.push_back(support::helper_path("crash_runner"));
      process.wrapper.push_back(options.control_file);
    }
    process.args.insert(process.args.end(),
                        {"--preserve-connections", options.preserve_connections ? "on" : "off"});
  }
  return process;
}

// Opens the list of child PIDs, oldest first.
std::ifstream open_child_list(pid_t parent) {
  const std::string pid = std::to_string(parent);
  return std::ifstream("/proc/" + pid + "/task/" + pid + "/children");
}

// Returns the first child of `parent` that is running vxenstored.
std::optional<pid_t> find_daemon_child(pid_t parent) {
  std::ifstream children = open_child_list(parent);
  for (pid_t child = 0; children >> child;) {
    std::error_code error;
    const auto exe =
        std::filesystem::read_symlink("/proc/" + std::to_string(child) + "/exe", error);
    if (!error && exe.filename().string().starts_with("vxenstored") &&
        !exe.filename().string().starts_with("vxenstored-supervise")) {
      return child;
    }
  }
  return std::nullopt;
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
    : supervised_(options.supervised), process_(process_options(options, machine)) {}

Host::~Host() {
  const Pidfd process = daemon();
  (void)process_.terminate(std::chrono::seconds(10));
  if (process && !process.has_exited()) process.kill9();
}

Pidfd Host::daemon() const {
  if (!supervised_) return Pidfd(process_.pid());
  const auto pid = find_daemon_child(process_.pid());
  return pid ? Pidfd(*pid) : Pidfd();
}

Pidfd Host::newest_child() const {
  std::ifstream children = open_child_list(process_.pid());
  pid_t newest = -1;
  for (pid_t child = 0; children >> child;) newest = child;
  return newest > 0 ? Pidfd(newest) : Pidfd();
}

Pidfd Host::history_process() const {
  pid_t child = 0;
  return open_child_list(daemon().pid()) >> child ? Pidfd(child) : Pidfd();
}

std::optional<pid_t> Host::supervisor() const {
  return supervised_ ? std::optional(process_.pid()) : std::nullopt;
}

void Host::check_supervisor() {
  if (supervised_ && !process_.process().running()) {
    throw std::runtime_error("the supervisor exited");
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
