#include "store/base/packet.hh"

#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

namespace vxs {
namespace {

/// Returns the first descriptor attached to `packet` and closes any others.
Descriptor take_descriptor(msghdr& packet) {
  Descriptor first;
  for (cmsghdr* part = CMSG_FIRSTHDR(&packet); part != nullptr; part = CMSG_NXTHDR(&packet, part)) {
    if (part->cmsg_level != SOL_SOCKET || part->cmsg_type != SCM_RIGHTS) continue;
    const std::size_t count = (part->cmsg_len - CMSG_LEN(0)) / sizeof(int);
    for (std::size_t i = 0; i < count; ++i) {
      int fd = -1;
      std::memcpy(&fd, CMSG_DATA(part) + i * sizeof(int), sizeof(int));
      Descriptor owned(fd);
      if (!first) first = std::move(owned);
    }
  }
  return first;
}

}  // namespace

Result<void, int> send_packet(int socket, std::string_view bytes, int fd) {
  iovec part{const_cast<char*>(bytes.data()), bytes.size()};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control{};
  msghdr packet{};
  packet.msg_iov = &part;
  packet.msg_iovlen = 1;
  if (fd >= 0) {
    packet.msg_control = control.data();
    packet.msg_controllen = control.size();
    cmsghdr* rights = CMSG_FIRSTHDR(&packet);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof(int));
    std::memcpy(CMSG_DATA(rights), &fd, sizeof(int));
  }
  while (::sendmsg(socket, &packet, MSG_NOSIGNAL | MSG_DONTWAIT) < 0) {
    if (errno == ENOBUFS || errno == ENOMEM || errno == ETOOMANYREFS) return tl::unexpected(EAGAIN);
    if (errno != EINTR) return tl::unexpected(errno);
  }
  return {};
}

Result<std::size_t, int> receive_packet(int socket, std::span<char> buffer, Descriptor& fd) {
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control;
  iovec part{buffer.data(), buffer.size()};
  for (;;) {
    msghdr packet{};
    packet.msg_iov = &part;
    packet.msg_iovlen = 1;
    packet.msg_control = control.data();
    packet.msg_controllen = control.size();
    const ssize_t received = ::recvmsg(socket, &packet, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    if (received >= 0) {
      fd = take_descriptor(packet);
      return static_cast<std::size_t>(received);
    }
    // If the peer exited with unread data, ECONNRESET is reported once, ahead of any queued
    // packets. Retry so that those are still delivered.
    if (errno != EINTR && errno != ECONNRESET) return tl::unexpected(errno);
  }
}

}  // namespace vxs
