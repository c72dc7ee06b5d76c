// The Unix socket on which the daemon listens (conformance A1, A3, A4).
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "daemon/process/file_lock.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::process {

/// Maximum number of connections waiting for accept(). The kernel caps it at net.core.somaxconn.
inline constexpr int kListenBacklog = 1024;

/// Identifies the file to which a socket is bound. The inode cannot be reused while the socket is
/// open.
struct SocketFile {
  std::uint64_t device = 0;
  std::uint64_t inode = 0;
  friend bool operator==(const SocketFile&, const SocketFile&) = default;

  /// Returns the identity of the socket file at `path`, or all zeros if `path` is missing or is not
  /// a socket.
  [[nodiscard]] static SocketFile at(const std::string& path) noexcept;
  [[nodiscard]] bool is_at(const std::string& path) const noexcept {
    return inode != 0 && at(path) == *this;
  }
};

/// Returns true if connecting to `path` reaches the listening socket `fd`. Makes one test
/// connection and compares the pids of the processes that called listen().
[[nodiscard]] bool is_reachable_at(const std::string& path, int fd);

[[nodiscard]] std::string socket_lock_path(const std::string& socket);

/// A listening socket and the file to which it is bound. The supervisor preserves it across
/// restarts.
struct BoundSocket {
  Descriptor fd;
  SocketFile file;
};

/// Binds a new socket at `path`, unless `file` is still there; the descriptor is then empty. Never
/// waits. Fails as ListenSocket::open() does.
[[nodiscard]] Result<BoundSocket> listen_again(const std::string& path, const SocketFile& file);

/// A non-blocking, close-on-exec listening stream socket with mode 0600, and a lock that prevents
/// two instances from binding the path concurrently. As with C xenstored, the socket file is not
/// removed on exit: clients get ECONNREFUSED, and the next start removes the file.
class ListenSocket {
 public:
  /// Binds a new socket at `path`. An existing socket file is removed only if a test connection
  /// shows that it is stale; otherwise the error identifies the listener (SO_PEERCRED). Files that
  /// are not sockets are never removed. Fails if the socket is in use, the path is longer than 107
  /// bytes or is not a socket, or a system call fails.
  [[nodiscard]] static Result<ListenSocket> open(const std::string& path,
                                                 Descriptor inherited_lock = {});

  /// Adopts the socket that a previous daemon bound at `path`, and its lock, both received from the
  /// supervisor. Clients are already waiting, so the socket is used even if the lock cannot be
  /// acquired.
  [[nodiscard]] static ListenSocket adopt(const std::string& path, BoundSocket inherited,
                                          Descriptor lock);

  [[nodiscard]] int fd() const noexcept { return socket_.fd.get(); }
  [[nodiscard]] const SocketFile& file() const noexcept { return socket_.file; }
  /// Holds an error if adopt() could not acquire the lock.
  [[nodiscard]] const Result<FileLock>& lock() const noexcept { return lock_; }

  /// Adopts the result of listen_again(), and returns the old socket.
  [[nodiscard]] Descriptor replace(BoundSocket socket) {
    return std::exchange(socket_, std::move(socket)).fd;
  }

 private:
  ListenSocket(Result<FileLock> lock, BoundSocket socket)
      : lock_(std::move(lock)), socket_(std::move(socket)) {}
  Result<FileLock> lock_;  ///< lock on socket_lock_path(), which is never removed
  BoundSocket socket_;
};

}  // namespace vxs::process
