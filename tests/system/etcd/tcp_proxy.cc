#include "tests/system/etcd/tcp_proxy.hh"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <stdexcept>
#include <vector>

#include "tests/system/etcd/etcd_cluster.hh"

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

TcpProxy::TcpProxy(const std::string& target, int port)
    : target_port_(std::stoi(target.substr(target.rfind(':') + 1))), listener_(open_socket()) {
  if (port == 0) port = free_port();
  const int on = 1;
  setsockopt(listener_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  const sockaddr_in listen_address = loopback(port);
  if (bind(listener_, reinterpret_cast<const sockaddr*>(&listen_address), sizeof listen_address) !=
          0 ||
      listen(listener_, 16) != 0) {
    throw std::runtime_error("cannot listen on the proxy's port");
  }
  address_ = fmt::format("http://127.0.0.1:{}", port);
  thread_ = std::thread([this] { run(); });
}

TcpProxy::~TcpProxy() {
  stopping_ = true;
  thread_.join();
  close(listener_);
}

void TcpProxy::run() {
  // Entry 0 is the listener. The two sockets of a connection are adjacent: 1 and 2, 3 and 4, etc.
  std::vector<pollfd> fds{{.fd = listener_, .events = POLLIN, .revents = 0}};
  while (!stopping_) {
    if (is_paused_) {
      std::this_thread::sleep_for(std::chrono::milliseconds(2));
      continue;
    }
    if (poll(fds.data(), fds.size(), 20) <= 0) continue;
    for (std::size_t i = 1; i < fds.size(); ++i) {
      const std::size_t peer = i % 2 == 1 ? i + 1 : i - 1;
      if (fds[i].fd < 0 || fds[i].revents == 0 || forward(fds[i].fd, fds[peer].fd)) continue;
      for (const std::size_t index : {i, peer}) {
        close(fds[index].fd);
        fds[index].fd = -1;  // poll() ignores negative descriptors
      }
    }
    if (fds[0].revents == 0) continue;
    const int client_fd = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC),
              server_fd = open_socket();
    const int on = 1;
    setsockopt(client_fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    const sockaddr_in target_address = loopback(target_port_);
    if (connect(server_fd, reinterpret_cast<const sockaddr*>(&target_address),
                sizeof target_address) != 0) {
      close(client_fd);
      close(server_fd);
      continue;
    }
    for (const int fd : {client_fd, server_fd})
      fds.push_back({.fd = fd, .events = POLLIN, .revents = 0});
  }
  for (std::size_t i = 1; i < fds.size(); ++i) {
    if (fds[i].fd >= 0) close(fds[i].fd);
  }
}

}  // namespace vxs::test
