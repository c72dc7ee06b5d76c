#include "daemon/history/protocol/channel.hh"

#include <google/protobuf/message_lite.h>
#include <poll.h>

#include <cerrno>
#include <string>

#include "store/base/packet.hh"

namespace vxs::daemon::history {
namespace {

constexpr std::size_t kMaxMessageBytes = std::size_t{128} << 10;

void wait_for_event(int fd, short event, std::chrono::milliseconds timeout) {
  pollfd entry{.fd = fd, .events = event, .revents = 0};
  (void)::poll(&entry, 1, static_cast<int>(timeout.count()));
}

}  // namespace

Result<void, int> Channel::send(const Message& message, int fd) {
  const std::string bytes = message.SerializeAsString();
  if (bytes.size() > kMaxMessageBytes) return tl::unexpected(EMSGSIZE);
  return send_packet(socket_.get(), bytes, fd);
}

Result<bool> Channel::receive(Message& message, Descriptor& fd) {
  if (!buffer_) buffer_ = std::make_unique_for_overwrite<char[]>(kMaxMessageBytes);
  const auto size = receive_packet(socket_.get(), {buffer_.get(), kMaxMessageBytes}, fd);
  if (!size && size.error() == EAGAIN) return false;
  if (!size) return os_error("cannot receive a message", size.error());
  if (*size == 0) return io_error("the channel was closed", EPIPE);
  if (!message.ParseFromArray(buffer_.get(), static_cast<int>(*size))) {
    return damaged("received an invalid message");
  }
  return true;
}

void Channel::wait_readable(std::chrono::milliseconds timeout) const {
  wait_for_event(socket_.get(), POLLIN, timeout);
}

bool Channel::send_and_wait(const Message& message) {
  for (;;) {
    const auto sent = send(message);
    if (sent || sent.error() != EAGAIN) return sent.has_value();
    wait_for_event(socket_.get(), POLLOUT, std::chrono::seconds(1));
  }
}

}  // namespace vxs::daemon::history
