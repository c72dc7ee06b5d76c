#include "daemon/process/listen_socket.hh"

#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <utility>

#include "daemon/config/runtime_directory.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/lock_holder.hh"
#include "store/base/result.hh"

namespace vxs::process {
namespace {

struct Address {
  sockaddr_un un{};
  [[nodiscard]] const sockaddr* get() const noexcept {
    return reinterpret_cast<const sockaddr*>(&un);
  }
};

Result<Address> make_address(const std::string& path) {
  Address address;
  if (path.empty() || path.size() >= sizeof(address.un.sun_path)) {
    return rejected("invalid socket path '" + path + "': expected at most " +
                    std::to_string(sizeof(address.un.sun_path) - 1) + " bytes");
  }
  address.un.sun_family = AF_UNIX;
  std::memcpy(address.un.sun_path, path.data(), path.size());
  return address;
}

Descriptor stream_socket() {
  return Descriptor(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
}

/// Returns the pid of the socket's peer, or 0 if it is unknown.
pid_t peer_pid(int fd) {
  ucred peer{};
  socklen_t size = sizeof(peer);
  return ::getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid : 0;
}

bool hung_up(int fd) {
  pollfd poll_fd{fd, 0, 0};
  return ::poll(&poll_fd, 1, 0) > 0 && (poll_fd.revents & POLLHUP) != 0;
}

/// Connects repeatedly until connect() fails, and returns its errno. Returns an error if a process
/// is listening and does not exit in time. If `waiter` is null, does not wait for the process to
/// exit.
Result<int> connect_until_refused(const std::string& path, const Address& address,
                                  HolderWaiter* waiter) {
  for (;;) {
    const Descriptor probe = stream_socket();
    if (!probe) return os_error("cannot create a socket", errno);
    if (::connect(probe.get(), address.get(), sizeof(address.un)) != 0) {
      return errno;
    }
    const pid_t peer = peer_pid(probe.get());
    do {
      if (waiter == nullptr || !waiter->wait_for(peer)) {
        return rejected("socket " + path + " is in use by " + describe_process(peer));
      }
    } while (!hung_up(probe.get()));
  }
}

/// Removes a stale socket file. Fails if a process is listening, if the file is not a socket, or if
/// it cannot be removed.
Result<void> remove_stale_socket(const std::string& path, const Address& address,
                                 HolderWaiter* waiter) {
  struct stat status {};
  if (::lstat(path.c_str(), &status) != 0) {
    if (errno == ENOENT) return {};
    return os_error("cannot stat " + path, errno);
  }
  if (!S_ISSOCK(status.st_mode)) {
    return rejected("cannot listen on " + path + ": the file exists and is not a socket");
  }
  const auto connect_errno = VXS_TRY(connect_until_refused(path, address, waiter));
  // EAGAIN means that the listen queue is full, so there is a listener.
  if (connect_errno == EAGAIN)
    return rejected("socket " + path + " is in use by a process whose listen queue is full");
  if (connect_errno == EPROTOTYPE)
    return rejected("cannot listen on " + path + ": the existing socket has a different type");
  if (connect_errno != ECONNREFUSED && connect_errno != ENOENT) {
    return os_error("cannot determine whether " + path + " is in use", connect_errno);
  }
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
    return os_error("cannot remove the stale socket " + path, errno);
  }
  return {};
}

/// Binds with a umask that creates the file with mode 0600. With chmod() alone, any user could
/// connect between bind() and chmod().
int bind_private(int fd, const std::string& path, const Address& address) {
  const mode_t old_umask = ::umask(0177);
  const int bound = ::bind(fd, address.get(), sizeof(address.un));
  const int error = errno;
  ::umask(old_umask);
  if (bound != 0) return error;
  return ::chmod(path.c_str(), 0600) == 0 ? 0 : errno;
}

/// Creates a socket that listens at `path`, provided that no other process does. If a concurrently
/// starting daemon wins the race, bind() fails, so the path is never taken from a live listener.
Result<BoundSocket> listen_at(const std::string& path, HolderWaiter* waiter) {
  const auto address = VXS_TRY(make_address(path));
  VXS_TRY(remove_stale_socket(path, address, waiter));
  Descriptor socket = stream_socket();
  if (!socket) return os_error("cannot create a socket", errno);
  if (const int error = bind_private(socket.get(), path, address); error != 0) {
    return os_error("cannot bind " + path, error);
  }
  const SocketFile file = SocketFile::at(path);
  if (::listen(socket.get(), kListenBacklog) != 0) {
    return os_error("cannot listen on " + path, errno);
  }
  return BoundSocket{.fd = std::move(socket), .file = file};
}

Result<void> make_parent_directory(const std::string& path) {
  return make_directory(std::filesystem::path(path).parent_path(), kPublicDirectoryMode);
}

Result<FileLock> lock_socket(const std::string& socket, Descriptor inherited) {
  const std::string path = socket_lock_path(socket);
  VXS_TRY(make_parent_directory(path));
  return FileLock::acquire(path, "socket lock", std::move(inherited));
}

}  // namespace

std::string socket_lock_path(const std::string& socket) {
  return config::runtime_file(socket, ".lock");
}

SocketFile SocketFile::at(const std::string& path) noexcept {
  struct stat status {};
  if (::lstat(path.c_str(), &status) != 0 || !S_ISSOCK(status.st_mode)) return {};
  return {.device = status.st_dev, .inode = status.st_ino};
}

bool is_reachable_at(const std::string& path, int fd) {
  const auto address = make_address(path);
  const Descriptor probe = stream_socket();
  return address && ::connect(probe.get(), address->get(), sizeof(address->un)) == 0 &&
         peer_pid(probe.get()) == peer_pid(fd);
}

Result<ListenSocket> ListenSocket::open(const std::string& path, Descriptor inherited_lock) {
  auto lock = VXS_TRY(lock_socket(path, std::move(inherited_lock)));
  HolderWaiter waiter;
  auto socket = VXS_TRY(listen_at(path, &waiter));
  return ListenSocket(std::move(lock), std::move(socket));
}

ListenSocket ListenSocket::adopt(const std::string& path, BoundSocket inherited, Descriptor lock) {
  return ListenSocket(lock_socket(path, std::move(lock)), std::move(inherited));
}

Result<BoundSocket> listen_again(const std::string& path, const SocketFile& file) {
  if (file.is_at(path)) return BoundSocket{.fd = {}, .file = file};
  VXS_TRY(make_parent_directory(path));
  return listen_at(path, nullptr);
}

}  // namespace vxs::process
