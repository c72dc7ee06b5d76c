// One end of the socket pair that connects the supervisor and the daemon.
#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "daemon/supervisor/protocol/message.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {

/// Returns the descriptor that is kept under a name, or -1 if it has been released.
using FindDescriptor = std::function<int(const std::string&)>;

/// Sends messages in order without blocking, and queues those that do not fit in the socket buffer.
/// The queue stores descriptor names, which are resolved when the message is sent. A message whose
/// descriptor has been released by then is dropped. Not thread-safe.
class Channel {
 public:
  enum class ReceiveResult : std::uint8_t {
    kMessage,
    kWouldBlock,  ///< No message is available yet.
    kMalformed,   ///< A malformed message was skipped. The channel remains usable.
    kClosed,      ///< The peer has closed its end, and all its messages have been read.
  };

  /// Creates an unconnected channel.
  Channel() = default;
  /// Makes the socket non-blocking and close-on-exec.
  explicit Channel(Descriptor socket);

  /// Creates a connected socket pair. Both ends are non-blocking and close-on-exec.
  [[nodiscard]] static Result<std::pair<Descriptor, Descriptor>> make_pair();

  [[nodiscard]] explicit operator bool() const noexcept { return static_cast<bool>(socket_); }
  [[nodiscard]] int fd() const noexcept { return socket_.get(); }

  /// Appends a message to the send queue. `message.fd` is ignored. Does nothing if the channel is
  /// not connected.
  void queue(Message message);
  /// Sends as many queued messages as possible. Returns true if some remain, in which case the
  /// caller should wait until the socket is writable. If the peer has closed its end, the queue is
  /// discarded and receive() reports kClosed.
  bool send_pending(const FindDescriptor& find);
  /// Sends a message, with a copy of `fd` unless that is negative, ahead of any queued ones.
  /// Returns true only if the peer will receive it.
  [[nodiscard]] bool send_now(const Message& message, int fd = -1);
  [[nodiscard]] bool has_pending() const noexcept { return !queue_.empty(); }

  /// Reads the next message. If this process has run out of descriptors (MSG_CTRUNC), the message
  /// is returned with an empty `fd`.
  [[nodiscard]] ReceiveResult receive(Message& message);
  /// Returns true if the socket is ready for the poll() `events` now or before `deadline`.
  [[nodiscard]] bool wait(short events, std::chrono::steady_clock::time_point deadline) const;

 private:
  Descriptor socket_;
  std::deque<Message> queue_;
};

}  // namespace vxs::supervisor
