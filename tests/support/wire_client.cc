#include "tests/support/wire_client.hh"

#include <fcntl.h>
#include <linux/sockios.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

namespace vxs::support {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

int milliseconds_left(steady_clock::time_point deadline) {
  const auto remaining = std::chrono::ceil<milliseconds>(deadline - steady_clock::now());
  return remaining.count() < 0 ? 0 : static_cast<int>(remaining.count());
}

std::string errno_text(const char* operation) {
  return std::string(operation) + ": " + std::strerror(errno);
}

// Unlike connect_unix(), waits while the backlog is full.
Descriptor connect_blocking(const std::string& socket_path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (socket_path.size() >= sizeof(address.sun_path)) {
    throw WireError("socket name too long: " + socket_path);
  }
  std::memcpy(address.sun_path, socket_path.data(), socket_path.size());
  Descriptor fd(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!fd) throw WireError(errno_text("socket"));
  if (connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0) {
    throw WireError(errno_text(socket_path.c_str()));
  }
  return fd;
}

}  // namespace

WireClient::WireClient(const std::string& socket_path)
    : WireClient(connect_blocking(socket_path)) {}

WireClient::WireClient(Descriptor socket) : socket_(std::move(socket)) {
  fcntl(fd(), F_SETFL, O_NONBLOCK);
}

void WireClient::send_bytes(std::string_view bytes) {
  const auto deadline = steady_clock::now() + kDefaultTimeout;
  while (!bytes.empty()) {
    const ssize_t sent = ::send(fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent > 0) {
      bytes.remove_prefix(static_cast<size_t>(sent));
      continue;
    }
    if (errno != EAGAIN && errno != EINTR) throw WireError(errno_text("send"));
    pollfd writable{fd(), POLLOUT, 0};
    if (poll(&writable, 1, milliseconds_left(deadline)) == 0) throw WireError("send: timeout");
  }
}

bool WireClient::fill(Deadline deadline) {
  std::array<char, 65536> chunk;
  for (;;) {
    const ssize_t received = recv(fd(), chunk.data(), chunk.size(), 0);
    if (received > 0) {
      append_input({chunk.data(), static_cast<size_t>(received)});
      return true;
    }
    if (received == 0) throw WireError("connection closed by the daemon");
    if (errno != EAGAIN && errno != EINTR) throw WireError(errno_text("recv"));
    pollfd readable{fd(), POLLIN, 0};
    if (poll(&readable, 1, milliseconds_left(deadline)) == 0) return false;
  }
}

void WireClient::wait_until_consumed() const {
  const auto is_consumed = [this] {
    int unread = 0;
    if (ioctl(fd(), SIOCOUTQ, &unread) != 0) throw WireError(errno_text("SIOCOUTQ"));
    return unread == 0;
  };
  if (!eventually(is_consumed)) throw WireError("timed out waiting for the daemon to read");
}

bool WireClient::closed_by_peer(milliseconds timeout) {
  const auto deadline = steady_clock::now() + timeout;
  try {
    while (fill(deadline)) {
    }
  } catch (const WireError&) {
    return true;
  }
  return false;
}

}  // namespace vxs::support
