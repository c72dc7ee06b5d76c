// Serves one API request by running vxs as a child process and streaming its output to the client.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "tools/web/event_handles.hh"

struct evhttp_request;

namespace vxs::web {

/// The response body is the JSON Lines output of `vxs --json`. Anything that the child writes to
/// stderr is appended as a final object: {"error": ...} if it failed, otherwise {"note": ...}. If
/// the child fails before any output has been sent, the HTTP status also reflects the failure.
///
/// A slow client applies backpressure to the child, and the child is killed when the client
/// disconnects. Not thread-safe: use it only on the thread that runs `base`.
class Answer {
 public:
  /// Starts the child. `args` includes the program name. `on_done` is called once, when the
  /// response is complete or the client has disconnected, and may destroy this object. Throws
  /// std::system_error if the child cannot be started, in which case the caller remains responsible
  /// for `request`.
  Answer(event_base* base, evhttp_request* request, std::vector<std::string> words,
         std::function<void()> done);
  /// Kills the child if it is still running.
  ~Answer();
  Answer(const Answer&) = delete;
  Answer& operator=(const Answer&) = delete;

 private:
  void take_output();
  void take_complaint();
  void send(std::string_view bytes);
  void finish();
  void lose_caller();
  /// Returns the final "error" or "note" line of the response, or "" if none is needed.
  [[nodiscard]] std::string last_line(int exit_code) const;

  evhttp_request* request_;  ///< Null once the response is complete or the client has disconnected.
  std::function<void()> done_;
  pid_t child_ = 0;
  process::Descriptor output_, complaints_;
  Event output_ready_, complaint_ready_, silence_;
  std::string complaint_;
  bool has_begun_ = false;
  bool is_sending_ = false;  ///< The last chunk has not yet been written to the socket.
};

}  // namespace vxs::web
