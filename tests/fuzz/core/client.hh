// The client's end of a ring or a socket. It checks that the daemon executes exactly the requests
// that were sent, and that each reply arrives once, in order and unchanged.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "store/base/descriptor.hh"
#include "tests/fuzz/core/model/model.hh"
#include "tests/support/daemon/ring_guest.hh"

namespace vxs::fuzz {

/// The daemon's send buffer. It is small, so that a slow reader soon has a queue in the daemon.
inline constexpr int kSocketBufferBytes = 16 * 1024;

class Client {
 public:
  /// A client that is not connected, and ignores send().
  Client() = default;
  Client(ConnectionId id, protocol::RingPageView page) : id_(id), ring_(page) {}
  Client(ConnectionId id, Descriptor socket) : id_(id), socket_(std::move(socket)) {}

  /// 0 unless it is connected.
  [[nodiscard]] ConnectionId id() const { return id_; }
  /// The latest transactions that it has started. The caller removes those that it ends.
  std::vector<TxId> transactions;
  /// The bytes that it reads and writes in one exchange().
  std::size_t read_limit = SIZE_MAX;
  std::size_t write_limit = SIZE_MAX;
  [[nodiscard]] bool is_active() const { return read_limit != 0 && write_limit != 0; }

  void send(MessageType type, const std::string& payload, TxId transaction = 0);
  /// Writes and reads what it can, and passes events to `model`. Returns whether any byte moved.
  bool exchange(Model& model);
  [[nodiscard]] bool has_read_everything() const { return has_read_everything_ && is_checked(); }
  /// Whether the daemon still has to reply, or to reset or disable the ring.
  [[nodiscard]] bool is_waiting() const;

  // --- what only sockets do ----------------------------------------------------
  /// Writes the remaining requests, and then calls shutdown() with `how`, unless one is oversized.
  void hang_up(int how);
  [[nodiscard]] bool has_hung_up() const { return has_hung_up_; }
  /// Checks that the daemon has executed those requests, and then closed the socket (A7, A12).
  void check_closed() const;

  // --- what only guests do -----------------------------------------------------
  void request_reset();
  /// Sends a header with an illegal length, followed by that many bytes or 5,000.
  void send_oversized(std::uint32_t length);
  /// Call this after damaging the page. Until the next reset, the streams may contain anything.
  void stop_checking() { is_damaged_ = true; }
  [[nodiscard]] bool is_checked() const { return !is_damaged_ && !is_resetting_; }
  /// Whether the client has given the daemon a reason to reset or disable its ring.
  [[nodiscard]] bool has_misbehaved() const { return !is_checked() || has_sent_oversized_; }

  // --- what the daemon does ----------------------------------------------------
  void on_request(const protocol::Header& header, std::string_view payload);
  void on_reply(const Reply& reply);
  /// A lower bound on the replies that this daemon process could not yet write to the ring.
  [[nodiscard]] std::size_t outstanding() const;
  void on_restart() { inherited_ = started_; }

 private:
  struct Awaited {
    protocol::Header header;
    std::string payload;
    std::optional<Reply> reply{};
  };

  void send_frame(protocol::Header header, const std::string& payload);
  std::size_t write_some();
  std::size_t read_some();
  void receive(const protocol::Header& header, std::string_view payload, Model& model);

  ConnectionId id_ = 0;
  std::optional<protocol::RingPageView> ring_;
  Descriptor socket_;
  std::string unsent_;
  std::string received_;
  std::deque<Awaited> awaited_;
  std::size_t started_ = 0;    ///< how many of `awaited_` the daemon has read
  std::size_t inherited_ = 0;  ///< how many of those an earlier process has read
  std::size_t read_after_hang_up_ = 0;
  std::uint32_t last_request_ = 0;
  bool has_read_everything_ = false;
  bool is_damaged_ = false;
  bool is_resetting_ = false;
  bool has_sent_oversized_ = false;
  bool has_hung_up_ = false;
  bool has_seen_end_ = false;
};

}  // namespace vxs::fuzz
