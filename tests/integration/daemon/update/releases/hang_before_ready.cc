// LD_PRELOAD library that blocks the daemon's main thread just before it sends READY, the last
// moment at which a live update can fail. Its other threads continue.
//
// This happens only while the file HANG_BEFORE_READY exists. The library then prints its path.
// If the file is not empty, the library throws an exception instead of blocking.
#include <dlfcn.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <stdexcept>

#include "daemon/supervisor/protocol/message.hh"

namespace {

bool is_ready_message(const msghdr& message) {
  const std::uint16_t prefix[] = {vxs::supervisor::kProtocolVersion,
                                  static_cast<std::uint16_t>(vxs::supervisor::MessageType::kReady)};
  return message.msg_iovlen == 1 && message.msg_iov->iov_len >= sizeof prefix &&
         std::memcmp(message.msg_iov->iov_base, prefix, sizeof prefix) == 0;
}

}  // namespace

extern "C" ssize_t sendmsg(int socket, const msghdr* message, int flags) {
  const char* const file = std::getenv("HANG_BEFORE_READY");
  struct stat status {};
  if (file != nullptr && is_ready_message(*message) && ::stat(file, &status) == 0) {
    std::fprintf(stderr, "%s\n", file);
    if (status.st_size != 0) throw std::runtime_error("injected failure");
    // Delay: lasts until the test kills the daemon.
    for (;;) ::poll(nullptr, 0, -1);
  }
  return reinterpret_cast<decltype(&sendmsg)>(::dlsym(RTLD_NEXT, "sendmsg"))(socket, message,
                                                                             flags);
}
