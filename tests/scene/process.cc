// A proxy that relays one test connection to the daemon, so that the daemon sees a client with a
// distinct command name and pid. It exits when either connection closes.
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

sockaddr_un address_of(const char* path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::strncpy(address.sun_path, path, sizeof address.sun_path - 1);
  return address;
}

bool pass_on(int from, int to) {
  std::array<char, 65536> bytes;
  const ssize_t got = read(from, bytes.data(), bytes.size());
  for (ssize_t sent = 0; sent < got;) {
    const ssize_t more = write(to, bytes.data() + sent, static_cast<size_t>(got - sent));
    if (more <= 0) return false;
    sent += more;
  }
  return got > 0;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  const int daemon = socket(AF_UNIX, SOCK_STREAM, 0);
  const sockaddr_un theirs = address_of(argv[1]);
  if (connect(daemon, reinterpret_cast<const sockaddr*>(&theirs), sizeof theirs) != 0) {
    std::perror(argv[1]);
    return 1;
  }
  const int listener = socket(AF_UNIX, SOCK_STREAM, 0);
  const sockaddr_un own = address_of(argv[2]);
  if (bind(listener, reinterpret_cast<const sockaddr*>(&own), sizeof own) != 0 ||
      listen(listener, 1) != 0) {
    std::perror(argv[2]);
    return 1;
  }
  const int test = accept(listener, nullptr, nullptr);
  std::array<pollfd, 2> ends{{{test, POLLIN, 0}, {daemon, POLLIN, 0}}};
  while (poll(ends.data(), ends.size(), -1) > 0) {
    if (ends[0].revents != 0 && !pass_on(test, daemon)) break;
    if (ends[1].revents != 0 && !pass_on(daemon, test)) break;
  }
  return 0;
}
