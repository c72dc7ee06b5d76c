// The listening socket (conformance A1, A3, A4).
#pragma once

#include <cstdint>
#include <string>

#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/file_lock.hh"
#include "daemon/host/process/start_error.hh"

namespace vxs::process {

/// Connections that wait for accept(). The kernel caps it at net.core.somaxconn.
inline constexpr int kListenBacklog = 1024;

/// The file that a socket was bound to. No other file has these numbers while the socket lives.
struct SocketFile {
  std::uint64_t device = 0;
  std::uint64_t inode = 0;
  friend bool operator==(const SocketFile&, const SocketFile&) = default;

  /// What lies at `path`; all zero if that is nothing, or no socket.
  [[nodiscard]] static SocketFile at(const std::string& path) noexcept;
};

/// True if a client that connects at `path` reaches the listening socket `fd`, as far as the
/// process that made it listen can tell. Connects once.
[[nodiscard]] bool leads_to(const std::string& path, int fd);

/// A listening socket that an earlier process of ours bound, and the file it bound it to.
struct KeptSocket {
  Descriptor fd;
  SocketFile file;
};

/// A bound, listening, non-blocking, close-on-exec stream socket of mode 0600, and the lock that
/// keeps two starting instances from taking the name from each other. The name is left behind, as
/// by the C daemon: a client then sees ECONNREFUSED, and the next start removes it.
class ListenSocket {
 public:
  /// Connects first: a process that answers at `path` keeps it, and the error names it
  /// (SO_PEERCRED). Only then removes a stale socket. Never touches anything that is no socket.
  /// Errors: in use; name too long (over 107 bytes); not a socket; system calls.
  [[nodiscard]] static StartResult<ListenSocket> open(const std::string& path);

  /// The socket that an earlier process of ours opened at `path`, and a supervisor kept, as it did
  /// its lock. Clients wait there: without the lock it is served all the same.
  [[nodiscard]] static ListenSocket adopt(const std::string& path, KeptSocket kept,
                                          Descriptor lock);

  [[nodiscard]] int fd() const noexcept { return socket_.fd.get(); }
  [[nodiscard]] const SocketFile& file() const noexcept { return socket_.file; }
  /// Error: why adopt() did not get it.
  [[nodiscard]] const StartResult<FileLock>& lock() const noexcept { return lock_; }

  /// Looks whether the path still leads to this socket. Somebody may have removed the file, or
  /// bound another socket there. If so, and if no process answers there, binds a new socket, which
  /// fd() is from then on, and returns the former one: the caller closes it when nothing waits on
  /// it any more. Returns none if the path leads to us. Never waits; one system call in the usual
  /// case. Errors: as open(), and clients do not reach us then.
  [[nodiscard]] StartResult<Descriptor> renew();

 private:
  ListenSocket(std::string path, StartResult<FileLock> lock, KeptSocket socket)
      : path_(std::move(path)), lock_(std::move(lock)), socket_(std::move(socket)) {}
  std::string path_;
  StartResult<FileLock> lock_;  ///< on "<path>.lock", a file that is never removed
  KeptSocket socket_;
};

}  // namespace vxs::process
