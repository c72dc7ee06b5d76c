#include "daemon/update/inherited_files.hh"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <system_error>
#include <vector>

#include "store/base/numbers.hh"

namespace vxs::swap {
namespace {

std::vector<int> open_descriptors() {
  std::vector<int> descriptors;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd", error)) {
    const int fd = parse_integer<int>(entry.path().filename().string()).value_or(-1);
    if (fd > STDERR_FILENO) descriptors.push_back(fd);
  }
  return descriptors;
}

std::optional<int> socket_option(int fd, int name) {
  int value = 0;
  socklen_t size = sizeof value;
  if (::getsockopt(fd, SOL_SOCKET, name, &value, &size) != 0) return std::nullopt;
  return value;
}

}  // namespace

std::string stock_rundir_path(const std::string& name) {
  const char* rundir = std::getenv("XENSTORED_RUNDIR");
  return std::string(rundir != nullptr ? rundir : "/var/run/xenstored") + "/" + name;
}

Result<void> check_socket(int fd, bool listening) {
  const std::string name = "descriptor " + std::to_string(fd);
  const auto domain = socket_option(fd, SO_DOMAIN);
  if (!domain) return os_error(name + " is not a socket", errno);
  if (domain != AF_UNIX || socket_option(fd, SO_TYPE) != SOCK_STREAM) {
    return invalid(name + " is not a Unix stream socket");
  }
  if ((socket_option(fd, SO_ACCEPTCONN) != 0) != listening) {
    return invalid(name + (listening ? " is not a listening socket"
                                     : " is a listening socket, not a connection"));
  }
  return {};
}

void set_cloexec_nonblocking(int fd) {
  (void)::fcntl(fd, F_SETFD, FD_CLOEXEC);
  (void)::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) | O_NONBLOCK);
}

std::vector<int> inherited_descriptors() {
  std::vector<int> inherited = open_descriptors();
  std::erase_if(inherited, [](int fd) { return ::fcntl(fd, F_GETFD) != 0; });
  return inherited;
}

std::string listening_socket() {
  // Predecessor::detect() has marked the inherited descriptors as close-on-exec.
  for (const int fd : open_descriptors()) {
    if (!check_socket(fd, true)) continue;
    sockaddr_un address{};
    socklen_t size = sizeof address;
    if (::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) continue;
    const std::size_t max_length = size - offsetof(sockaddr_un, sun_path);
    return {address.sun_path, std::find(address.sun_path, address.sun_path + max_length, '\0')};
  }
  return {};
}

Result<void> check_socket_path(const std::string& configured, std::string_view predecessor) {
  const std::string socket = listening_socket();
  std::error_code error;
  // The socket file may have been removed. That is not an error, because vxenstored recreates it.
  if (socket.empty() || socket == configured ||
      std::filesystem::equivalent(socket, configured, error))
    return {};
  return rejected("socket path mismatch: " + std::string(predecessor) + " listens on " + socket +
                  ", but vxenstored is configured for " + configured);
}

}  // namespace vxs::swap
