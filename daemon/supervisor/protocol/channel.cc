#include "daemon/supervisor/protocol/channel.hh"

#include <fcntl.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <vector>

namespace vxs::supervisor {
namespace {

struct PacketHeader {
  std::uint16_t version = kProtocolVersion;
  std::uint16_t type = 0;
  std::uint16_t flags = 0;
  std::uint16_t name_size = 0;
  std::uint64_t value = 0;
  std::uint64_t extra = 0;
};
static_assert(sizeof(PacketHeader) == 24, "the packet's layout");

/// Leaves space for data that later protocol versions may append after the name.
constexpr std::size_t kMaxPacketSize = 4096;

/// Returns 0 on success, or an errno value.
int send_packet(int socket, const Message& message, int fd) {
  PacketHeader header;
  header.type = static_cast<std::uint16_t>(message.type);
  header.flags = message.flags;
  header.name_size = static_cast<std::uint16_t>(message.name.size());
  header.value = message.value;
  header.extra = message.extra;
  std::array<iovec, 2> parts{
      {{&header, sizeof(header)}, {const_cast<char*>(message.name.data()), message.name.size()}}};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control{};
  msghdr packet{};
  packet.msg_iov = parts.data();
  packet.msg_iovlen = parts.size();
  if (fd >= 0) {
    packet.msg_control = control.data();
    packet.msg_controllen = control.size();
    cmsghdr* rights = CMSG_FIRSTHDR(&packet);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof(int));
    std::memcpy(CMSG_DATA(rights), &fd, sizeof(int));
  }
  for (;;) {
    if (::sendmsg(socket, &packet, MSG_NOSIGNAL | MSG_DONTWAIT) >= 0) return 0;
    if (errno != EINTR) return errno;
  }
}

/// Returns the first descriptor attached to `packet` and closes any others. No protocol version
/// sends more than one.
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

/// Returns true if the send should be retried later, because buffer space is exhausted or too many
/// descriptors are in flight. The limit on descriptors applies only to unprivileged processes.
bool is_retryable(int error) {
  return error == EAGAIN || error == EWOULDBLOCK || error == ENOBUFS || error == ENOMEM ||
         error == ETOOMANYREFS;
}

}  // namespace

Channel::Channel(Descriptor socket) : socket_(std::move(socket)) {
  (void)::fcntl(socket_.get(), F_SETFD, FD_CLOEXEC);
  (void)::fcntl(socket_.get(), F_SETFL, ::fcntl(socket_.get(), F_GETFL) | O_NONBLOCK);
}

Result<std::pair<Descriptor, Descriptor>> Channel::make_pair() {
  int fds[2];
  if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) != 0) {
    return os_error("cannot create a socket pair", errno);
  }
  return std::pair(Descriptor(fds[0]), Descriptor(fds[1]));
}

void Channel::queue(Message message) {
  if (!socket_) return;
  message.fd.reset();
  queue_.push_back(std::move(message));
}

bool Channel::send_pending(const FindDescriptor& find) {
  while (!queue_.empty()) {
    const Message& next = queue_.front();
    int fd = -1;
    if (carries_descriptor(next.type)) {
      fd = find(next.name);
      if (fd < 0) {
        queue_.pop_front();
        continue;
      }
    }
    const int error = send_packet(socket_.get(), next, fd);
    if (is_retryable(error)) return true;
    if (error == EPIPE || error == ECONNRESET || error == ENOTCONN) {
      queue_.clear();
      return false;
    }
    queue_.pop_front();
  }
  return false;
}

bool Channel::send_now(const Message& message) {
  return send_packet(socket_.get(), message, -1) == 0;
}

Channel::ReceiveResult Channel::receive(Message& message) {
  if (!socket_) return ReceiveResult::kClosed;
  std::array<char, kMaxPacketSize> bytes;
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control;
  iovec part{bytes.data(), bytes.size()};
  msghdr packet{};
  ssize_t received = -1;
  do {
    packet = {};
    packet.msg_iov = &part;
    packet.msg_iovlen = 1;
    packet.msg_control = control.data();
    packet.msg_controllen = control.size();
    received = ::recvmsg(socket_.get(), &packet, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    // If the peer exited with unread data, ECONNRESET is reported once, ahead of any queued
    // messages. Retry so that those messages are still delivered.
  } while (received < 0 && (errno == EINTR || errno == ECONNRESET));
  if (received < 0) {
    return errno == EAGAIN || errno == EWOULDBLOCK ? ReceiveResult::kWouldBlock
                                                   : ReceiveResult::kClosed;
  }
  if (received == 0) return ReceiveResult::kClosed;

  Descriptor fd = take_descriptor(packet);
  PacketHeader header;
  const auto size = static_cast<std::size_t>(received);
  if (size < sizeof(header)) return ReceiveResult::kMalformed;
  std::memcpy(&header, bytes.data(), sizeof(header));
  if (header.version == 0 || header.name_size > size - sizeof(header))
    return ReceiveResult::kMalformed;
  message.type = static_cast<MessageType>(header.type);
  message.version = header.version;
  message.flags = header.flags;
  message.value = header.value;
  message.extra = header.extra;
  message.name.assign(bytes.data() + sizeof(header), header.name_size);
  message.fd = std::move(fd);
  if (carries_descriptor(message.type) && !is_valid_name(message.name))
    return ReceiveResult::kMalformed;
  return ReceiveResult::kMessage;
}

}  // namespace vxs::supervisor
