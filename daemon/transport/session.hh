// Carries out the requests of one connection, and notes in its slot of the session area how far
// they are, so that the next process can continue. SocketServer and RingServer both use it.
//
// One store marks a request as handled and its reply as ready to leave. So after a kill there are
// three cases: the request was not begun; it was answered; or its record is in the journal, and
// then the next process answers it without carrying it out again.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>

#include "daemon/server/server.hh"
#include "daemon/server/transaction_log.hh"
#include "daemon/transport/sessions.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

/// Main thread. Destroying it changes nothing in the slot.
class Session {
 public:
  /// Both must outlive this object. The slot may be closed earlier, after detach().
  Session(Sessions& sessions, SessionSlot& slot);

  [[nodiscard]] SessionSlot& slot() noexcept { return slot_; }
  [[nodiscard]] const SessionSlot& slot() const noexcept { return slot_; }
  /// What the slot knows of the session, for Server::resume_session().
  [[nodiscard]] Server::KeptSession kept() noexcept;

  /// From now on the connection keeps its output and the log of its transactions in the slot. What
  /// an earlier process left there stays.
  void attach(Connection& connection, std::int64_t now_us);
  /// Drops the connection's output. Afterwards the slot may be closed.
  void detach();
  [[nodiscard]] bool attached() const noexcept { return connection_ != nullptr; }

  /// Whether there are bytes behind the last request that was begun.
  [[nodiscard]] bool has_input() const noexcept;
  /// Decodes the first frame of that input. Its payload is valid until the slot receives more.
  [[nodiscard]] protocol::DecodeResult next_frame() const noexcept;
  /// Whether next_frame() needs no more bytes: it is a whole request, or one that is too long.
  [[nodiscard]] bool has_request() const noexcept;
  /// Whether the last request's reply may leave. The next one waits for that.
  [[nodiscard]] bool is_answered() const noexcept;
  /// If a part of a message was sent: how many bytes of it are left. Else 0.
  [[nodiscard]] std::size_t half_sent() const noexcept;

  /// Call it before handle() for each request of a guest. False: the request needs more
  /// preparation, so call it again in the next pass (Server::prepare()).
  [[nodiscard]] bool prepare(Server& server, const protocol::DecodeResult& frame);
  /// Carries out the request of next_frame() and publishes the result. Refuses the request if
  /// earlier daemons died of it. A request can end its own connection: check attached() afterwards.
  void handle(Server& server, const protocol::DecodeResult& frame);
  /// Call it after Server::resume_session(). If the last process carried out a request and died
  /// before it answered, `done` has that request, and it is answered now.
  void answer_carried_out(Server& server, const std::map<ConnectionId, store::CarriedOut>& done);
  /// Notes in the slot which requests are answered and which output may leave. Only what was
  /// published is sent, and only that outlives the process.
  void publish(Server& server);
  /// Sends what was published. Returns how many bytes were sent. Errors: as SessionSlot::send().
  [[nodiscard]] tl::expected<std::size_t, int> send(int fd);
  /// Counts what was published as sent, because the client has closed its end.
  void discard_output();
  /// Call it after sending: frees the memory of a large output when all of it was sent.
  void output_sent() noexcept;
  /// Begins a new session in the same slot: drops the rest of the input, and publishes. Unless the
  /// session is new, call Server::freeze() or reset_ring() first.
  void begin_anew(Server& server);

 private:
  SessionArea& area_;
  SessionSlot& slot_;
  const bool outlives_process_;
  const std::uint64_t poison_;  ///< number of the request that killed earlier daemons; 0: none
  TransactionLog log_;
  Connection* connection_ = nullptr;
  std::uint64_t begun_;   ///< where the input of the last request ends
  bool held_ = false;     ///< it has no reply yet (Connection::Wait)
  bool settled_ = false;  ///< it was published as answered
};

}  // namespace vxs::daemon
