#include "tests/replication/tcp_proxy.hh"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <stdexcept>
#include <vector>

#include "tests/replication/etcd_cluster.hh"

namespace vxs::test {
namespace {

sockaddr_in loopback(int port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return address;
}

int open_socket() {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int on = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return fd;
}

// Forwards the available data. Returns false if either socket has been closed.
bool forward(int from, int to) {
  std::array<char, 65536> bytes;
  const ssize_t size = recv(from, bytes.data(), bytes.size(), 0);
  for (ssize_t sent = 0; sent < size;) {
    const ssize_t n =
        send(to, bytes.data() + sent, static_cast<std::size_t>(size - sent), MSG_NOSIGNAL);
    if (n <= 0) return false;
    sent += n;
  }
  return size > 0;
}

}  // namespace

TcpProxy::TcpProxy(const std::string& to)
    : target_port_(std::stoi(to.substr(to.rfind(':') + 1))), listener_(open_socket()) {
  const int port = free_port();
  const sockaddr_in here = loopback(port);
  if (bind(listener_, reinterpret_cast<const sockaddr*>(&here), sizeof here) != 0 ||
      listen(listener_, 16) != 0) {
    throw std::runtime_error("cannot listen on the proxy's port");
  }
  address_ = fmt::format("http://127.0.0.1:{}", port);
  thread_ = std::thread([this] { run(); });
}

TcpProxy::~TcpProxy() {
  ends_ = true;
  thread_.join();
  close(listener_);
}

void TcpProxy::run() {
  // Entry 0 is the listener. The two sockets of a connection are adjacent: 1 and 2, 3 and 4, etc.
  std::vector<pollfd> ends{{.fd = listener_, .events = POLLIN, .revents = 0}};
  while (!ends_) {
    if (is_cut_) {
      std::this_thread::sleep_for(std::chrono::milliseconds(2));
      continue;
    }
    if (poll(ends.data(), ends.size(), 20) <= 0) continue;
    for (std::size_t i = 1; i < ends.size(); ++i) {
      const std::size_t other = i % 2 == 1 ? i + 1 : i - 1;
      if (ends[i].fd < 0 || ends[i].revents == 0 || forward(ends[i].fd, ends[other].fd)) continue;
      for (const std::size_t end : {i, other}) {
        close(ends[end].fd);
        ends[end].fd = -1;  // poll() ignores negative descriptors
      }
    }
    if (ends[0].revents == 0) continue;
    const int near = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC), far = open_socket();
    const int on = 1;
    setsockopt(near, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    const sockaddr_in there = loopback(target_port_);
    if (connect(far, reinterpret_cast<const sockaddr*>(&there), sizeof there) != 0) {
      close(near);
      close(far);
      continue;
    }
    for (const int fd : {near, far}) ends.push_back({.fd = fd, .events = POLLIN, .revents = 0});
  }
  for (std::size_t i = 1; i < ends.size(); ++i) {
    if (ends[i].fd >= 0) close(ends[i].fd);
  }
}

}  // namespace vxs::test
