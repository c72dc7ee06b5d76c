// Executes the requests of one connection and records their progress in the connection's slot of
// the session area, so that the next process can resume. Used by both SocketServer and RingServer.
//
// A single atomic write to the slot marks a request as handled and its reply as sendable. After a
// crash, a request is therefore in one of three states: not started; replied to; or recorded in the
// journal, in which case the next process replies without executing it again.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>

#include "daemon/server/connection/transaction_log.hh"
#include "daemon/server/server.hh"
#include "daemon/transport/sessions.hh"
#include "protocol/wire.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Destroying a Session does not modify its slot. Main thread only.
class Session {
 public:
  /// Both arguments must outlive this object, except that the slot may be closed after detach().
  Session(Sessions& sessions, SessionSlot& slot);

  [[nodiscard]] SessionSlot& slot() noexcept { return slot_; }
  [[nodiscard]] const SessionSlot& slot() const noexcept { return slot_; }
  /// Returns the session state stored in the slot, for Server::resume_session().
  [[nodiscard]] Server::PreservedSession preserved_state() noexcept;

  /// Makes the connection store its output and transaction log in the slot. Existing contents from
  /// a previous process are preserved.
  void attach(Connection& connection, std::int64_t now_us);
  /// Discards the connection's output. The slot may be closed afterwards.
  void detach();
  [[nodiscard]] bool attached() const noexcept { return connection_ != nullptr; }

  /// Returns whether there is input after the most recently started request.
  [[nodiscard]] bool has_input() const noexcept;
  /// Decodes the first frame of that input. The payload is valid until the slot receives more
  /// input.
  [[nodiscard]] protocol::DecodeResult next_frame() const noexcept;
  /// Returns whether next_frame() yields a complete request or an oversized one.
  [[nodiscard]] bool has_request() const noexcept;
  /// Returns whether next_frame() yields a request that handle() would reject as poison.
  [[nodiscard]] bool has_poison_request() const noexcept;
  /// Returns whether the reply to the last request may be sent. The next request must wait until
  /// then.
  [[nodiscard]] bool is_reply_released() const noexcept;
  /// Returns the number of unsent bytes of a partly sent message, or 0 at a message boundary.
  [[nodiscard]] std::size_t partial_message_remaining() const noexcept;

  /// Call before handle() for each guest request. Returns false if the request needs more
  /// preparation (see Server::prepare()); call it again in the next loop iteration.
  [[nodiscard]] bool prepare(Server& server, const protocol::DecodeResult& frame);
  /// Executes the request returned by next_frame() and publishes the result. A poison request is
  /// rejected instead. A request can close its own connection, so check attached() afterwards.
  void handle(Server& server, const protocol::DecodeResult& frame);
  /// Replies to a request that the previous process executed but did not reply to before it
  /// crashed, if `executed` lists one for this connection. Call it after Server::resume_session().
  void reply_to_executed(Server& server,
                         const std::map<ConnectionId, store::ExecutedRequest>& executed);
  /// Records in the slot which requests have been replied to and which output may be sent. Only
  /// published output is sent and survives a restart.
  void publish(Server& server);
  /// Sends the published output and returns the number of bytes sent. Fails like
  /// SessionSlot::send().
  [[nodiscard]] Result<std::size_t, int> send(int fd);
  /// Marks the published output as sent. Used when the client has closed its end.
  void discard_output();
  /// Call after sending. Frees the memory of a large output once all of it has been sent.
  void output_sent() noexcept;
  /// Starts a new session in the same slot: discards the remaining input and publishes. Unless the
  /// session is new, call Server::disable_ring() or Server::reset_ring() first.
  void reset_state(Server& server);

 private:
  SessionArea& area_;
  SessionSlot& slot_;
  ReplyWaits& reply_waits_;
  std::uint64_t poison_ordinal_;  ///< ordinal of the poison request, or 0
  TransactionLog log_;
  Connection* connection_ = nullptr;
  std::uint64_t input_position_;                ///< input position of the next request
  std::optional<std::int64_t> waits_since_us_;  ///< set while the last reply is withheld
  bool reply_pending_ = false;      ///< the last request has no reply yet (Connection::Wait)
  bool handled_published_ = false;  ///< the last request has been published as handled
};

}  // namespace vxs::daemon
