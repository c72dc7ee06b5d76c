#include "daemon/supervisor/service_manager.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <string_view>

#include "daemon/logging/spdlog.hh"
#include "store/base/crash_point.hh"
#include "store/base/numbers.hh"
#include "store/base/packet.hh"

namespace vxs::supervisor {
namespace {

constexpr int kListenFdsStart = 3;  // SD_LISTEN_FDS_START

/// Removes a variable from the environment and returns its value, or "" if it was unset.
std::string take_env(const char* name) {
  const char* value = std::getenv(name);
  std::string result = value ? value : "";
  ::unsetenv(name);
  return result;
}

bool matches_own_pid(const std::string& pid) {
  return pid.empty() || parse_integer<pid_t>(pid) == ::getpid();
}

/// Returns 0 on success, or an errno value.
int send_datagram(int socket, const std::string& text, int fd) {
  const auto sent = send_packet(socket, text, fd);
  return sent ? 0 : sent.error();
}

}  // namespace

ServiceManager ServiceManager::from_environment(std::vector<KeptDescriptor>& passed) {
  ServiceManager manager;
  manager.address_ = take_env("NOTIFY_SOCKET");
  manager.managed_ = take_env(kManagedVariable) == "1";
  const std::string interval = take_env("WATCHDOG_USEC");
  if (matches_own_pid(take_env("WATCHDOG_PID")) && manager.active()) {
    manager.watchdog_ =
        std::chrono::microseconds(parse_integer<std::uint64_t>(interval).value_or(0));
  }
  manager.receive_stored(passed);
  return manager;
}

std::vector<std::string> ServiceManager::environment() const {
  if (!active()) return {};
  return {"NOTIFY_SOCKET=" + address_, fmt::format("WATCHDOG_USEC={}", watchdog_.count()),
          fmt::format("{}={:d}", kManagedVariable, managed_)};
}

void ServiceManager::receive_stored(std::vector<KeptDescriptor>& passed) {
  const std::string pid = take_env("LISTEN_PID");
  const auto count = parse_integer<std::uint64_t>(take_env("LISTEN_FDS")).value_or(0);
  const std::string names = take_env("LISTEN_FDNAMES");
  if (pid.empty() || !matches_own_pid(pid)) return;
  std::string_view remaining = names;
  for (std::uint64_t i = 0; i < count; ++i) {
    const std::string name(remaining.substr(0, remaining.find(':')));
    remaining.remove_prefix(std::min(name.size() + 1, remaining.size()));
    const int fd = kListenFdsStart + static_cast<int>(i);
    if (::fcntl(fd, F_SETFD, FD_CLOEXEC) != 0) return;  // LISTEN_FDS was too large.
    Descriptor owned(fd);
    if (!is_valid_name(name) || stored_.count(name) != 0) {
      spdlog::warn("supervisor: closing inherited descriptor {}: invalid or duplicate name", fd);
      continue;
    }
    stored_.insert(name);
    passed.push_back({name, std::move(owned)});
  }
}

void ServiceManager::notify(const std::string& state) {
  const auto is_duplicate = [&](const Notification& notification) {
    return notification.kind == Notification::Kind::kState && notification.text == state;
  };
  if (active() && std::none_of(queue_.begin(), queue_.end(), is_duplicate)) {
    queue_.push_back({Notification::Kind::kState, state});
  }
}

bool ServiceManager::notify_sync(const std::string& state) {
  notify(state);
  return send_all([](const std::string&) { return -1; }, std::chrono::milliseconds(100));
}

void ServiceManager::heartbeat(std::chrono::steady_clock::time_point now) {
  if (watchdog_.count() == 0 || now < next_heartbeat_ - watchdog_ / 4) return;
  notify("WATCHDOG=1");
  next_heartbeat_ = now + watchdog_ / 2;
}

void ServiceManager::resume_monitoring() {
  if (watchdog_.count() > 0) notify(fmt::format("WATCHDOG_USEC={}", watchdog_.count()));
  if (is_managed()) notify("STATUS=");
}

void ServiceManager::store(const std::string& name) {
  if (is_managed()) queue_.push_back({Notification::Kind::kStore, name});
}

void ServiceManager::store_later(const std::string& name) {
  if (is_managed()) delayed_.push_back({std::chrono::steady_clock::now() + kStoreDelay, name});
}

void ServiceManager::store_delayed() {
  for (; !delayed_.empty(); delayed_.pop_front()) store(delayed_.front().name);
}

void ServiceManager::store_again(const std::string& name) {
  std::erase_if(queue_, [&](const Notification& notification) {
    return notification.kind == Notification::Kind::kStore && notification.text == name;
  });
  remove(name);
  store(name);
}

void ServiceManager::remove(const std::string& name) {
  if (stored_.erase(name) != 0 && active()) queue_.push_back({Notification::Kind::kRemove, name});
}

bool ServiceManager::connect() {
  if (socket_) return true;
  sockaddr_un un{};
  if (address_.size() >= sizeof(un.sun_path)) return false;
  un.sun_family = AF_UNIX;
  std::memcpy(un.sun_path, address_.data(), address_.size());
  auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + address_.size() + 1);
  if (address_.front() == '@') {
    un.sun_path[0] = '\0';
    --size;  // Abstract names are not NUL-terminated.
  }
  Descriptor socket(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  // poll() reports free space in the service manager's queue only for a connected socket.
  if (!socket || ::connect(socket.get(), reinterpret_cast<const sockaddr*>(&un), size) != 0) {
    return false;
  }
  socket_ = std::move(socket);
  return true;
}

void ServiceManager::send_pending(const FindDescriptor& find) {
  for (; !delayed_.empty(); delayed_.pop_front()) {
    const auto& [due, name] = delayed_.front();
    if (find(name) < 0) continue;  // A released descriptor must not cause a wake-up.
    if (due > std::chrono::steady_clock::now()) break;
    store(name);
  }
  if (queue_.empty() || !connect()) return;
  for (; !queue_.empty(); queue_.pop_front()) {
    const Notification& notification = queue_.front();
    int error = 0;
    if (notification.kind == Notification::Kind::kState) {
      error = send_datagram(socket_.get(), notification.text, -1);
    } else if (notification.kind == Notification::Kind::kRemove) {
      error = send_datagram(socket_.get(), "FDSTOREREMOVE=1\nFDNAME=" + notification.text, -1);
    } else {
      const int fd = find(notification.text);
      if (fd < 0 || stored_.count(notification.text) != 0) continue;  // Already released or stored.
      error =
          send_datagram(socket_.get(), "FDSTORE=1\nFDNAME=" + notification.text + "\nFDPOLL=0", fd);
      if (error == 0) stored_.insert(notification.text);
    }
    switch (error) {
      case 0:
        VXS_CRASH_POINT("manager-notified");
        continue;
      case EAGAIN:
        return;
      case ECONNREFUSED:
      case ECONNRESET:
      case ENOTCONN:
      case EPIPE:
        socket_.reset();
        return;
      default:
        spdlog::error(
            "supervisor: cannot send '{}' to the service manager: {}; descriptors that it has not "
            "stored will be lost if both the supervisor and the daemon crash",
            notification.text, std::strerror(error));
    }
  }
}

bool ServiceManager::send_all(const FindDescriptor& find, std::chrono::milliseconds timeout) {
  using Clock = std::chrono::steady_clock;
  const auto deadline = Clock::now() + timeout;
  store_delayed();
  for (send_pending(find); has_pending(); send_pending(find)) {
    const auto remaining = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now());
    if (remaining.count() <= 0) return false;
    // If the socket is not connected, this sleeps briefly before the next attempt.
    pollfd writable{fd(), POLLOUT, 0};
    (void)::poll(&writable, 1, static_cast<int>(std::min<std::int64_t>(remaining.count(), 100)));
  }
  return true;
}

}  // namespace vxs::supervisor
