// Creates Unix sockets that are addressed by a path. The sockets are non-blocking and close on
// exec. `type` is SOCK_STREAM, SOCK_SEQPACKET or SOCK_DGRAM. Errors are errno values; a path that
// does not fit in a socket address gives ENAMETOOLONG.
#pragma once

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <cerrno>
#include <string_view>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs {

/// Creates a socket and passes it to `attach`, which is bind() or connect().
[[nodiscard]] inline Result<Descriptor, int> open_unix_socket(std::string_view path, int type,
                                                              decltype(::connect) attach) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) return tl::unexpected(ENAMETOOLONG);
  path.copy(address.sun_path, path.size());
  Descriptor socket(::socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!socket || attach(socket.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) {
    return tl::unexpected(errno);
  }
  return socket;
}

/// Fails with EAGAIN if the listener's backlog is full.
[[nodiscard]] inline Result<Descriptor, int> connect_unix(std::string_view path, int type) {
  return open_unix_socket(path, type, ::connect);
}

/// Fails with EADDRINUSE if `path` exists.
[[nodiscard]] inline Result<Descriptor, int> bind_unix(std::string_view path, int type) {
  return open_unix_socket(path, type, ::bind);
}

/// Returns false once the peer has closed the connection.
[[nodiscard]] inline bool is_connected(const Descriptor& socket) {
  pollfd hung_up{socket.get(), 0, 0};
  return ::poll(&hung_up, 1, 0) == 0;
}

}  // namespace vxs
