// One end of the socket pair that carries the messages of history.proto.
#pragma once

#include <chrono>
#include <memory>
#include <string_view>
#include <utility>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace google::protobuf {
class MessageLite;
}

namespace vxs::daemon::history {

/// Only the wait functions block. Not thread-safe.
class Channel {
 public:
  using Message = google::protobuf::MessageLite;

  /// Creates a closed channel.
  Channel() = default;
  explicit Channel(Descriptor socket) : socket_(std::move(socket)) {}

  [[nodiscard]] explicit operator bool() const noexcept { return static_cast<bool>(socket_); }
  [[nodiscard]] int fd() const noexcept { return socket_.get(); }

  /// Sends `message` and a copy of `fd`, unless that is negative. The error is an errno value:
  /// EAGAIN if the peer is not keeping up, and EMSGSIZE if the message is too large.
  [[nodiscard]] Result<void, int> send(const Message& message, int fd = -1);
  /// Receives a message and its descriptor. Returns false if none is available. Fails if the peer
  /// has closed its end or sent an invalid message.
  [[nodiscard]] Result<bool> receive(Message& message, Descriptor& fd);

  /// Waits until receive() has a result, or for `timeout`.
  void wait_readable(std::chrono::milliseconds timeout) const;
  /// Like send(), but waits for space. Returns false if the peer has closed its end.
  bool send_and_wait(const Message& message);

 private:
  Descriptor socket_;
  std::unique_ptr<char[]> buffer_;
};

}  // namespace vxs::daemon::history
