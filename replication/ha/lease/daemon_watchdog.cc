#include "replication/ha/lease/daemon_watchdog.hh"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <string_view>
#include <utility>

#include "replication/pool/os.hh"
#include "store/base/unix_socket.hh"

namespace vxs::replication {

Result<DaemonWatchdog> DaemonWatchdog::listen(const std::string& run_dir, Time timeout) {
  std::string path = run_dir + "/notify";
  (void)::unlink(path.c_str());
  auto socket = bind_unix(path, SOCK_DGRAM);
  if (!socket || ::chmod(path.c_str(), 0600) != 0) {
    return os_error("cannot listen on", path, socket ? errno : socket.error());
  }
  return DaemonWatchdog(*std::move(socket), std::move(path), timeout);
}

DaemonWatchdog::DaemonWatchdog(Descriptor socket, std::string path, Time timeout)
    : socket_(std::move(socket)),
      path_(std::move(path)),
      timeout_(timeout),
      checked_at_(now()),
      daemon_seen_at_(checked_at_),
      supervisor_seen_at_(checked_at_) {}

void DaemonWatchdog::configure(Subprocess::Options& supervisor) const {
  supervisor.environment["NOTIFY_SOCKET"] = path_;
  supervisor.environment["WATCHDOG_USEC"] = std::to_string(timeout_.count() / 3);
  supervisor.environment["WATCHDOG_PID"] = std::nullopt;
  // The supervisor would otherwise apply that short interval to the daemon, and restart it in place
  // instead of letting another host take over.
  supervisor.arguments.insert(supervisor.arguments.begin() + 1, {"--watchdog", "1h"});
}

Result<void> DaemonWatchdog::check(LeaseSocket& daemon) {
  const Time time = now();
  // If this process was stalled, the others were probably stalled too.
  if (time - std::exchange(checked_at_, time) > timeout_ / 2) {
    daemon_seen_at_ = supervisor_seen_at_ = time;
  }
  std::array<char, 64> message{};
  for (ssize_t size = 0; (size = ::recv(socket_.get(), message.data(), message.size(), 0)) > 0;) {
    supervisor_seen_at_ = time;
    if (std::string_view(message.data(), static_cast<std::size_t>(size)) == "READY=1") {
      is_ready_ = true;
      daemon_seen_at_ = time;
    }
  }
  if (daemon.check_progress()) daemon_seen_at_ = time;
  const Time start_timeout = std::max(kStartTimeout, timeout_);
  const bool is_starting = !is_ready_ || (daemon.has_daemon() && !daemon.has_recovered());
  const auto hung = [time](const char* program, Time seen_at) {
    return rejected(fmt::format("{} has not responded for {} ms", program,
                                (time - seen_at) / std::chrono::milliseconds(1)));
  };
  if (time - supervisor_seen_at_ > (is_ready_ ? timeout_ : start_timeout)) {
    return hung("the supervisor", supervisor_seen_at_);
  }
  if (time - daemon_seen_at_ > (is_starting ? start_timeout : timeout_)) {
    return hung("vxenstored", daemon_seen_at_);
  }
  return {};
}

}  // namespace vxs::replication
