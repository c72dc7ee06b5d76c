// Serves one API request by running vxs as a child process and streaming its output to the client.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/descriptor.hh"
#include "store/base/subprocess.hh"
#include "tools/vxs/web/event_handles.hh"

struct evhttp_request;

namespace vxs::web {

struct CommandRequest {
  std::vector<std::string> args;  ///< Including the program name.
  std::string time_zone{};        ///< The child's TZ, or empty for that of this process.
  /// If set, the response has the line {"pulse": pulse()} every few seconds.
  std::function<std::string()> pulse{};
};

/// The response body is the JSON Lines output of `vxs --json`. Anything that the child writes to
/// stderr is appended as a final object: {"error": ...} if it failed, otherwise {"note": ...}, with
/// its "exit_status". If the child fails before any output has been sent, the HTTP status also
/// reflects the failure.
///
/// A slow client applies backpressure to the child, and the child is killed when the client
/// disconnects. Not thread-safe: use it only on the thread that runs `base`.
class CommandResponse {
 public:
  /// Starts the child. `on_done` is called once, when the
  /// response is complete or the client has disconnected, and may destroy this object. Throws
  /// std::system_error if the child cannot be started, in which case the caller remains responsible
  /// for `request`.
  CommandResponse(event_base* base, evhttp_request* request, CommandRequest command,
                  std::function<void()> on_done);
  /// Kills the child if it is still running.
  ~CommandResponse();
  CommandResponse(const CommandResponse&) = delete;
  CommandResponse& operator=(const CommandResponse&) = delete;

 private:
  void read_stdout();
  void read_stderr();
  void send(std::string_view bytes);
  void send_keepalive();
  void finish();
  void handle_disconnect();
  /// Returns the final "error" or "note" line of the response, or "" if none is needed.
  [[nodiscard]] std::string format_final_line(int exit_code) const;

  evhttp_request* request_;  ///< Null once the response is complete or the client has disconnected.
  std::function<void()> on_done_;
  std::function<std::string()> pulse_;
  Descriptor stdout_pipe_, stderr_pipe_;
  Event stdout_ready_, stderr_ready_, keepalive_timer_;
  std::string stderr_text_;
  bool headers_sent_ = false;
  bool is_sending_ = false;  ///< The last chunk has not yet been written to the socket.
  bool is_within_line_ = false;
  std::optional<Subprocess> child_;
};

}  // namespace vxs::web
