#include "replication/grpc/tcp_listener.hh"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <utility>

namespace vxs::replication {
namespace {

constexpr std::chrono::milliseconds kAcceptRetryDelay{10};

void set_socket_option(const Descriptor& socket, int level, int name, int value) {
  (void)::setsockopt(socket.get(), level, name, &value, sizeof value);
}

/// Returns the host in "HOST:PORT" or "[IPV6]:PORT".
std::string host_part(const std::string& address) {
  const std::size_t colon = address.rfind(':');
  return address.starts_with('[') ? address.substr(1, colon - 2) : address.substr(0, colon);
}

/// `flags` is for getaddrinfo(). Returns an errno value on failure.
Result<Descriptor, int> listen_tcp(const std::string& host, const std::string& port,
                                   int flags = 0) {
  addrinfo hints{};
  hints.ai_flags = flags;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  if (::getaddrinfo(host.c_str(), port.c_str(), &hints, &list) != 0) {
    return tl::unexpected(EADDRNOTAVAIL);
  }
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> address(list, ::freeaddrinfo);
  Descriptor socket(::socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!socket) return tl::unexpected(errno);
  set_socket_option(socket, SOL_SOCKET, SO_REUSEADDR, 1);
  if (address->ai_family == AF_INET6) set_socket_option(socket, IPPROTO_IPV6, IPV6_V6ONLY, 0);
  if (::bind(socket.get(), address->ai_addr, address->ai_addrlen) != 0 ||
      ::listen(socket.get(), SOMAXCONN) != 0) {
    return tl::unexpected(errno);
  }
  return socket;
}

}  // namespace

bool is_numeric_and_local(const std::string& address) {
  return listen_tcp(host_part(address), "0", AI_NUMERICHOST).has_value();
}

Result<std::unique_ptr<TcpListener>> TcpListener::start(const std::string& address,
                                                        Handler handler) {
  const std::string host = host_part(address), port = address.substr(address.rfind(':') + 1);
  auto socket = listen_tcp(host.empty() ? "::" : host, port);
  // The kernel may lack IPv6.
  if (!socket && host.empty()) socket = listen_tcp("0.0.0.0", port);
  if (!socket) return os_error("cannot listen on", address, socket.error());
  return std::unique_ptr<TcpListener>(new TcpListener(*std::move(socket), std::move(handler)));
}

TcpListener::TcpListener(Descriptor socket, Handler handler)
    : socket_(std::move(socket)), handler_(std::move(handler)), thread_([this] { run(); }) {}

TcpListener::~TcpListener() {
  // This makes accept4() fail with EINVAL.
  (void)::shutdown(socket_.get(), SHUT_RDWR);
  thread_.join();
}

void TcpListener::run() const {
  for (;;) {
    Descriptor connection(::accept4(socket_.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
    if (!connection) {
      if (errno == EINVAL) return;
      std::this_thread::sleep_for(kAcceptRetryDelay);
      continue;
    }
    // The kernel allocates the lowest free descriptor.
    if (connection.get() > ::sysconf(_SC_OPEN_MAX) / 2) continue;
    set_socket_option(connection, IPPROTO_TCP, TCP_NODELAY, 1);
    handler_(socket_.get(), std::move(connection));
  }
}

}  // namespace vxs::replication
