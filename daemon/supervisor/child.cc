#include "daemon/supervisor/child.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <string_view>

#include "daemon/process/file_lock.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "daemon/supervisor/protocol/role.hh"
#include "store/base/process_exit.hh"
#include "store/base/read_text.hh"

namespace vxs::supervisor {
namespace {

std::string read_oom_score_adj() { return read_text("/proc/self/oom_score_adj").value_or(""); }

std::vector<std::pair<unsigned long, unsigned long>> read_limits() {
  std::vector<std::pair<unsigned long, unsigned long>> result;
  for (int resource = 0; resource < static_cast<int>(RLIM_NLIMITS); ++resource) {
    rlimit limit{};
    (void)::getrlimit(static_cast<__rlimit_resource>(resource), &limit);
    result.emplace_back(limit.rlim_cur, limit.rlim_max);
  }
  return result;
}

}  // namespace

Result<Binary> Binary::open(const std::string& file) {
  Descriptor fd(::access(file.c_str(), X_OK) == 0 ? ::open(file.c_str(), O_PATH | O_CLOEXEC) : -1);
  if (!fd) return os_error("cannot run " + file, errno);
  return Binary(std::move(fd));
}

Binary::Binary(Descriptor fd) : fd_(std::move(fd)) {
  char target[4096];
  const std::string link = "/proc/self/fd/" + std::to_string(fd_.get());
  const ssize_t size = ::readlink(link.c_str(), target, sizeof target);
  path_ = size > 0 ? std::string(target, static_cast<std::size_t>(size)) : link;
  constexpr std::string_view kUnlinked = " (deleted)";
  if (path_.ends_with(kUnlinked)) path_.resize(path_.size() - kUnlinked.size());
}

bool Binary::is_replaced() const noexcept { return !process::is_same_file(fd(), path_); }

Result<void> Binary::check_loadable() const {
  constexpr std::chrono::seconds kTimeout{5};
  const Pipe output = VXS_TRY(make_pipe());
  const int sink = output.write_end.get();
  const Subprocess::Options options{.arguments = {path_, "--version"},
                                    .program_fd = fd(),
                                    .descriptors = {{STDOUT_FILENO, sink}, {STDERR_FILENO, sink}}};
  Subprocess probe = VXS_TRY(Subprocess::start(options));
  const std::optional<int> status = probe.wait_for(kTimeout);
  if (!status) return os_error("cannot run", path_, ETIMEDOUT);
  if (*status == 0) return {};
  std::array<char, 512> bytes{};
  (void)::fcntl(output.read_end.get(), F_SETFL, O_NONBLOCK);
  (void)!::read(output.read_end.get(), bytes.data(), bytes.size() - 1);
  const std::string text = bytes.data();  // The dynamic loader's messages start with the path.
  return io_error(text.empty() ? fmt::format("{}: {}", path_, describe_status(*status))
                               : text.substr(0, text.find('\n')),
                  WIFEXITED(*status) ? ENOEXEC : EINTR);
}

Result<Child> Child::start(const Binary& binary, const std::vector<std::string>& arguments,
                           int channel) {
  Subprocess::Options options{
      .arguments = arguments,
      .program = binary.path(),
      .program_fd = binary.fd(),
      .environment = {{kRoleVariable, Role{Role::Kind::kDaemon, channel}.to_text()}},
      .descriptors = {{channel, channel}}};
  options.arguments.front() = kDaemonName;
  return start(std::move(options));
}

Result<Child> Child::start(Subprocess::Options options) {
  options.exec_failure_prefix = "vxenstored: cannot run ";
  Subprocess process = VXS_TRY(Subprocess::start(options));
  Descriptor exit_fd = open_exit_fd(process.pid());
  if (!exit_fd) return os_error("cannot monitor the new process", errno);
  return Child(std::move(process).release(), std::move(exit_fd));
}

Result<Child> Child::adopt(pid_t pid) {
  Descriptor exit_fd = open_exit_fd(pid);
  // ESRCH comes from the pidfd call, and ENOENT from the /proc fallback.
  const bool has_exited = !exit_fd && (errno == ESRCH || errno == ENOENT);
  if (has_exited) exit_fd.reset(::eventfd(1, EFD_CLOEXEC));  // Immediately readable.
  if (!exit_fd) return os_error("cannot monitor process " + std::to_string(pid), errno);
  return Child(pid, std::move(exit_fd));
}

void Child::signal(int number) const noexcept {
  if (exit_fd_) send_signal(exit_fd_, pid_, number);
}

bool Child::has_exited() const noexcept {
  pollfd exited{fd(), POLLIN, 0};
  return ::poll(&exited, 1, 0) == 1;
}

bool Child::is_stopped_by_debugger() const {
  const std::string status = read_text("/proc/" + std::to_string(pid_) + "/status").value_or("");
  return status.find("\nState:\tt") != std::string::npos;
}

std::optional<int> Child::reap() {
  const std::optional<int> status = reap_child(pid_);
  *this = Child();
  return status;
}

InheritedLimits::InheritedLimits() : oom_score_adj_(read_oom_score_adj()), limits_(read_limits()) {}

void InheritedLimits::propagate(pid_t child) {
  std::string oom_score_adj = read_oom_score_adj();
  if (oom_score_adj != oom_score_adj_) {
    const std::string path = "/proc/" + std::to_string(child) + "/oom_score_adj";
    const Descriptor file(::open(path.c_str(), O_WRONLY | O_CLOEXEC));
    if (file) (void)!::write(file.get(), oom_score_adj.data(), oom_score_adj.size());
    oom_score_adj_ = std::move(oom_score_adj);
  }
  auto limits = read_limits();
  for (std::size_t i = 0; i < limits.size(); ++i) {
    if (limits[i] == limits_[i]) continue;
    const rlimit limit{.rlim_cur = limits[i].first, .rlim_max = limits[i].second};
    (void)::prlimit(child, static_cast<__rlimit_resource>(i), &limit, nullptr);
  }
  limits_ = std::move(limits);
}

}  // namespace vxs::supervisor
