#include "tools/vxs/web/listen.hh"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cerrno>
#include <cstring>
#include <optional>
#include <string_view>

#include "store/base/numbers.hh"

namespace vxs::web {
namespace {

tl::unexpected<Error> listen_error(const std::string& address) {
  return with_hint(os_error("cannot listen on", address, errno),
                   "use --listen to choose another address");
}

Result<Listener> listen_on_path(const std::string& path) {
  sockaddr_un addr{};
  addr.sun_family = AF_UNIX;
  if (path.size() >= sizeof addr.sun_path) {
    return io_error("cannot listen on " + path + ": the socket path is too long");
  }
  path.copy(addr.sun_path, path.size());
  const auto* const address = reinterpret_cast<const sockaddr*>(&addr);
  constexpr int kType = SOCK_STREAM | SOCK_CLOEXEC;
  const Descriptor probe(::socket(AF_UNIX, kType, 0));
  if (::connect(probe.get(), address, sizeof addr) == 0) {
    return with_hint(
        io_error("cannot listen on " + path + ": another 'vxs web' is using this socket"),
        "use that server, or choose another address with --listen");
  }
  struct stat file {};
  if (::lstat(path.c_str(), &file) == 0 && S_ISSOCK(file.st_mode)) ::unlink(path.c_str());
  Descriptor socket(::socket(AF_UNIX, kType, 0));
  const mode_t old_umask = ::umask(0177);
  const bool is_bound = ::bind(socket.get(), address, sizeof addr) == 0;
  const int error = errno;
  ::umask(old_umask);
  errno = error;
  if (!is_bound || ::listen(socket.get(), SOMAXCONN) != 0) return listen_error(path);
  return Listener{std::move(socket), path, 0};
}

Result<Listener> listen_on_port(const std::string& address, std::uint16_t port) {
  sockaddr_in addr{};
  addr.sin_family = AF_INET;
  addr.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  addr.sin_port = htons(port);
  Descriptor socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int enable = 1;
  ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &enable, sizeof enable);
  // Accepted connections inherit TCP_NODELAY. Without it, the end of each response waits 40 ms for
  // a delayed ACK.
  ::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &enable, sizeof enable);
  socklen_t size = sizeof addr;
  auto* const generic_addr = reinterpret_cast<sockaddr*>(&addr);
  if (::bind(socket.get(), generic_addr, size) != 0 || ::listen(socket.get(), SOMAXCONN) != 0 ||
      ::getsockname(socket.get(), generic_addr, &size) != 0) {
    return listen_error(address);
  }
  return Listener{std::move(socket), {}, ntohs(addr.sin_port)};
}

}  // namespace

Result<Listener> listen_on(const std::string& address) {
  if (address.starts_with('/')) return listen_on_path(address);
  for (const std::string_view host : {"127.0.0.1:", "localhost:"}) {
    if (!address.starts_with(host)) continue;
    const auto port = parse_integer<std::uint16_t>(std::string_view(address).substr(host.size()));
    if (port) return listen_on_port(address, *port);
  }
  return invalid(fmt::format("invalid listen address '{}': expected PORT (0 to 65535), "
                             "127.0.0.1:PORT or an absolute socket path",
                             address),
                 "use an SSH tunnel for remote access");
}

std::string with_loopback_host(std::string address) {
  const std::size_t port = address.rfind(':') + 1;  // 0 if there is no colon
  const std::string host = address.substr(0, port);
  const bool has_port = parse_integer<std::uint16_t>(address.substr(port)).has_value();
  if (has_port && (host.empty() || host == ":" || host == "localhost:")) {
    address.replace(0, port, "127.0.0.1:");
  }
  return address;
}

}  // namespace vxs::web
