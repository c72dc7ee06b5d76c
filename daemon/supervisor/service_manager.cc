#include "daemon/supervisor/service_manager.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <charconv>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <string_view>

#include "store/crash_point.hh"

namespace vxs::supervisor {
namespace {

constexpr int kFirstPassed = 3;  // SD_LISTEN_FDS_START

/// Removes a variable from the environment and returns its value, or "" if it was unset.
std::string take(const char* name) {
  const char* value = std::getenv(name);
  std::string taken = value ? value : "";
  ::unsetenv(name);
  return taken;
}

std::optional<std::uint64_t> number(std::string_view text) {
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return value;
}

bool is_us(const std::string& pid) { return pid.empty() || number(pid) == ::getpid(); }

/// Returns 0 on success, or an errno value.
int send_datagram(int socket, const std::string& text, int fd) {
  iovec part{const_cast<char*>(text.data()), text.size()};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control{};
  msghdr datagram{};
  datagram.msg_iov = &part;
  datagram.msg_iovlen = 1;
  if (fd >= 0) {
    datagram.msg_control = control.data();
    datagram.msg_controllen = control.size();
    cmsghdr* rights = CMSG_FIRSTHDR(&datagram);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof(int));
    std::memcpy(CMSG_DATA(rights), &fd, sizeof(int));
  }
  for (;;) {
    if (::sendmsg(socket, &datagram, MSG_NOSIGNAL | MSG_DONTWAIT) >= 0) return 0;
    if (errno != EINTR) return errno;
  }
}

}  // namespace

ServiceManager ServiceManager::from_environment(std::vector<KeptDescriptor>& passed) {
  ServiceManager manager;
  manager.address_ = take("NOTIFY_SOCKET");
  manager.restarts_us_ = take(kManagedVariable) == "1";
  const std::string interval = take("WATCHDOG_USEC");
  if (is_us(take("WATCHDOG_PID")) && manager.active()) {
    manager.watchdog_ = std::chrono::microseconds(number(interval).value_or(0));
  }
  manager.take_passed(passed);
  return manager;
}

std::vector<std::string> ServiceManager::variables() const {
  assert(!has_pending());
  if (!active()) return {};
  return {"NOTIFY_SOCKET=" + address_, fmt::format("WATCHDOG_USEC={}", watchdog_.count()),
          fmt::format("{}={:d}", kManagedVariable, restarts_us_)};
}

void ServiceManager::take_passed(std::vector<KeptDescriptor>& passed) {
  const std::string pid = take("LISTEN_PID");
  const auto count = number(take("LISTEN_FDS")).value_or(0);
  const std::string names = take("LISTEN_FDNAMES");
  if (pid.empty() || !is_us(pid)) return;
  std::string_view left = names;
  for (std::uint64_t i = 0; i < count; ++i) {
    const std::string name(left.substr(0, left.find(':')));
    left.remove_prefix(std::min(name.size() + 1, left.size()));
    const int fd = kFirstPassed + static_cast<int>(i);
    if (::fcntl(fd, F_SETFD, FD_CLOEXEC) != 0) return;  // LISTEN_FDS was too large.
    process::Descriptor owned(fd);
    if (!is_valid_name(name) || stored_.count(name) != 0) {
      spdlog::warn("supervisor: closing inherited descriptor {}: invalid or duplicate name", fd);
      continue;
    }
    stored_.insert(name);
    passed.push_back({name, std::move(owned)});
  }
}

void ServiceManager::say(const std::string& state) {
  const auto waits = [&](const Order& order) {
    return order.kind == Order::Kind::kSay && order.text == state;
  };
  if (active() && std::none_of(queue_.begin(), queue_.end(), waits)) {
    queue_.push_back({Order::Kind::kSay, state});
  }
}

bool ServiceManager::tell(const std::string& state) {
  say(state);
  return send_all([](const std::string&) { return -1; }, std::chrono::milliseconds(100));
}

void ServiceManager::say_alive(std::chrono::steady_clock::time_point now) {
  if (watchdog_.count() == 0 || now < next_alive_) return;
  say("WATCHDOG=1");
  next_alive_ = now + watchdog_ / 2;
}

void ServiceManager::store(const std::string& name) {
  if (restarts_us()) queue_.push_back({Order::Kind::kStore, name});
}

void ServiceManager::remove(const std::string& name) {
  if (stored_.erase(name) != 0 && active()) queue_.push_back({Order::Kind::kRemove, name});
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
  process::Descriptor socket(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  // poll() reports free space in the service manager's queue only for a connected socket.
  if (!socket || ::connect(socket.get(), reinterpret_cast<const sockaddr*>(&un), size) != 0) {
    return false;
  }
  socket_ = std::move(socket);
  return true;
}

void ServiceManager::send_pending(const FindDescriptor& find) {
  if (queue_.empty() || !connect()) return;
  for (; !queue_.empty(); queue_.pop_front()) {
    const Order& order = queue_.front();
    int error = 0;
    if (order.kind == Order::Kind::kSay) {
      error = send_datagram(socket_.get(), order.text, -1);
    } else if (order.kind == Order::Kind::kRemove) {
      error = send_datagram(socket_.get(), "FDSTOREREMOVE=1\nFDNAME=" + order.text, -1);
    } else {
      const int fd = find(order.text);
      if (fd < 0 || stored_.count(order.text) != 0) continue;  // Already released or stored.
      error = send_datagram(socket_.get(), "FDSTORE=1\nFDNAME=" + order.text + "\nFDPOLL=0", fd);
      if (error == 0) stored_.insert(order.text);
    }
    switch (error) {
      case 0:
        VXS_CRASH_POINT("manager-notified");
        continue;
      case EAGAIN:
      case ENOBUFS:
      case ENOMEM:
      case ETOOMANYREFS:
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
            order.text, std::strerror(error));
    }
  }
}

bool ServiceManager::send_all(const FindDescriptor& find, std::chrono::milliseconds patience) {
  using Clock = std::chrono::steady_clock;
  const auto until = Clock::now() + patience;
  for (send_pending(find); has_pending(); send_pending(find)) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - Clock::now());
    if (left.count() <= 0) return false;
    // If the socket is not connected, this sleeps briefly before the next attempt.
    pollfd writable{fd(), POLLOUT, 0};
    (void)::poll(&writable, 1, static_cast<int>(std::min<std::int64_t>(left.count(), 100)));
  }
  return true;
}

}  // namespace vxs::supervisor
