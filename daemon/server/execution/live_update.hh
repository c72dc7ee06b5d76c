// Implements the CONTROL live-update session (conformance H4, H5). The update itself, which
// replaces the process, is left to an UpdateHost.
//
//   -f FILE                 open a session, bound to this connection
//   -c ARGS                 set the new binary's command line
//   -s [-t S] [-F] [-v N]   start the update; the old or the new daemon replies when it ends
//   -a                      abort the session
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/delivery/delivery.hh"
#include "protocol/ids.hh"
#include "protocol/wire.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// The parameters of a live update, collected when `-s` is received.
struct UpdateRequest {
  ConnectionId connection = 0;                ///< the connection that sent `-s`
  std::uint64_t ordinal = 0;                  ///< the request number of `-s` on that connection
  std::string file;                           ///< -f
  std::optional<std::string> command_line{};  ///< -c: whitespace-separated arguments
  std::uint32_t timeout_s = 60;               ///< -t: how long to wait for open transactions
  bool force = false;                         ///< -F: drop open transactions after the timeout
  std::optional<std::uint32_t> version{};     ///< -v: the state stream version
};

/// Performs live updates on behalf of the server, which has no access to files or processes. Main
/// thread only. Implementations must not call back into LiveUpdate from these methods.
class UpdateHost {
 public:
  virtual ~UpdateHost() = default;
  enum class FileStatus : std::uint8_t { kOk, kNotAccessible, kNotExecutable };
  /// Checks the binary that `-f` names.
  [[nodiscard]] virtual FileStatus check_file(const std::string& file) = 0;
  /// Starts the update for `-s`. The reply is deferred until LiveUpdate::finish() is called or the
  /// process is replaced. If the update is refused, returns the reason and changes nothing.
  [[nodiscard]] virtual Result<void> begin(const UpdateRequest& request) = 0;
  /// Cancels the update that begin() started, after `-a` or when the requester disconnects.
  virtual void cancel() = 0;
  /// Called when the outcome passed to LiveUpdate::set_outcome() is no longer needed, because it
  /// was sent to the client or the client has gone.
  virtual void outcome_consumed() = 0;
};

/// The state of the live-update session. There is at most one session. Main thread only.
class LiveUpdate {
 public:
  /// Both references must outlive this object.
  LiveUpdate(const Connections& connections, Delivery& delivery) noexcept
      : connections_(connections), delivery_(delivery) {}
  /// `host` must outlive this object. Without a host, live updates are refused.
  void set_host(UpdateHost* host) noexcept { host_ = host; }

  /// Handles a live-update request. `args` excludes the command name. Returns nullopt if the
  /// request is parked (Connection::Wait) and will get its reply later. Fails with kInval where C
  /// xenstored reports a syntax error. All other failures are reported as reply text (H4).
  [[nodiscard]] std::optional<ControlResult> run(Connection& requester,
                                                 const protocol::Header& header, ControlArgs args);

  /// Called by the UpdateHost if the update has ended and this process continues to run. Replies to
  /// `-s` with `text` and ends the session. Does nothing if no request is parked.
  void finish(std::string_view text);

  /// Ends the connection's session, if it has one.
  void on_connection_closed(ConnectionId connection);

  /// Returns the header of the parked `-s` request, which the new daemon needs for its reply.
  [[nodiscard]] const std::optional<protocol::Header>& parked_header() const noexcept {
    return parked_header_;
  }

  /// The result of an update that the previous process started. It is set at start-up, and `text`
  /// becomes the reply when the `-s` request is executed again. If `connection` is 0, the reply
  /// goes to the next `-s` that any client sends without a session, because oxenstored does not
  /// record which client requested the update.
  struct Outcome {
    ConnectionId connection = 0;
    std::uint64_t ordinal = 0;
    std::string text;
  };
  void set_outcome(Outcome outcome) { outcome_ = std::move(outcome); }

 private:
  struct UpdateSession {
    ConnectionId connection = 0;
    std::string file;
    std::optional<std::string> command_line;
  };
  [[nodiscard]] ControlResult set_file(const Connection& requester, std::string_view file);
  [[nodiscard]] ControlResult set_command_line(const Connection& requester, std::string_view line);
  [[nodiscard]] ControlResult abort_session();
  [[nodiscard]] std::optional<ControlResult> start(Connection& requester,
                                                   const protocol::Header& header,
                                                   ControlArgs args);

  const Connections& connections_;
  Delivery& delivery_;
  UpdateHost* host_ = nullptr;
  std::optional<UpdateSession> session_;
  std::optional<protocol::Header> parked_header_;  ///< the header of the session's pending `-s`
  std::optional<Outcome> outcome_;
};

}  // namespace vxs::daemon
