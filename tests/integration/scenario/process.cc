// A proxy that relays one test connection to the daemon, so that the daemon sees a client with a
// distinct command name and PID. It exits when either connection closes.
//
// Usage: NAME DAEMON-SOCKET LISTEN-SOCKET
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstring>

namespace {

sockaddr_un unix_address(const char* path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::strncpy(address.sun_path, path, sizeof address.sun_path - 1);
  return address;
}

bool forward(int from, int to) {
  std::array<char, 65536> buffer;
  const ssize_t received = read(from, buffer.data(), buffer.size());
  for (ssize_t sent = 0; sent < received;) {
    const ssize_t written = write(to, buffer.data() + sent, static_cast<size_t>(received - sent));
    if (written <= 0) return false;
    sent += written;
  }
  return received > 0;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  const int daemon = socket(AF_UNIX, SOCK_STREAM, 0);
  const sockaddr_un daemon_address = unix_address(argv[1]);
  if (connect(daemon, reinterpret_cast<const sockaddr*>(&daemon_address), sizeof daemon_address) !=
      0) {
    std::perror(argv[1]);
    return 1;
  }
  const int listener = socket(AF_UNIX, SOCK_STREAM, 0);
  const sockaddr_un listen_address = unix_address(argv[2]);
  if (bind(listener, reinterpret_cast<const sockaddr*>(&listen_address), sizeof listen_address) !=
          0 ||
      listen(listener, 1) != 0) {
    std::perror(argv[2]);
    return 1;
  }
  const int test = accept(listener, nullptr, nullptr);
  std::array<pollfd, 2> fds{{{test, POLLIN, 0}, {daemon, POLLIN, 0}}};
  while (poll(fds.data(), fds.size(), -1) > 0) {
    if (fds[0].revents != 0 && !forward(test, daemon)) break;
    if (fds[1].revents != 0 && !forward(daemon, test)) break;
  }
  return 0;
}
