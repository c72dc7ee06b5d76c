#include "daemon/supervisor/protocol/channel.hh"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include "store/base/packet.hh"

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

Result<void, int> send_message(int socket, const Message& message, int fd) {
  PacketHeader header;
  header.type = static_cast<std::uint16_t>(message.type);
  header.flags = message.flags;
  header.name_size = static_cast<std::uint16_t>(message.name.size());
  header.value = message.value;
  header.extra = message.extra;
  std::string bytes(sizeof(header), '\0');
  std::memcpy(bytes.data(), &header, sizeof(header));
  return send_packet(socket, bytes.append(message.name), fd);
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
    const auto sent = send_message(socket_.get(), next, fd);
    const int error = sent ? 0 : sent.error();
    if (error == EAGAIN) return true;
    if (error == EPIPE || error == ECONNRESET || error == ENOTCONN) {
      queue_.clear();
      return false;
    }
    queue_.pop_front();
  }
  return false;
}

bool Channel::send_now(const Message& message, int fd) {
  return send_message(socket_.get(), message, fd).has_value();
}

bool Channel::wait(short events, std::chrono::steady_clock::time_point deadline) const {
  for (;;) {
    const auto remaining = std::chrono::duration_cast<std::chrono::milliseconds>(
        deadline - std::chrono::steady_clock::now());
    pollfd watched{fd(), events, 0};
    const int ready = ::poll(&watched, 1, static_cast<int>(std::max(remaining.count(), 0L)));
    if (ready > 0) return true;
    if (remaining.count() <= 0 || (ready < 0 && errno != EINTR)) return false;
  }
}

Channel::ReceiveResult Channel::receive(Message& message) {
  if (!socket_) return ReceiveResult::kClosed;
  std::array<char, kMaxPacketSize> bytes;
  Descriptor fd;
  const auto received = receive_packet(socket_.get(), bytes, fd);
  if (!received && received.error() == EAGAIN) return ReceiveResult::kWouldBlock;
  const std::size_t size = received.value_or(0);
  if (size == 0) return ReceiveResult::kClosed;

  PacketHeader header;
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
