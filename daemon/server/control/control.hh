// Dispatches CONTROL commands, the administrative interface for dom0 (conformance H1, H2). Main
// thread only.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.hh"
#include "protocol/wire.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

class Connection;
class Server;

/// The result of a command: the reply text (a NUL is appended when it is sent) or an error.
using ControlResult = Result<std::string, protocol::ErrorCode>;

/// A command's arguments, without the command's name.
using ControlArgs = std::span<const std::string_view>;

/// The command table. The constructor registers the Server's commands. The application adds those
/// that need file access (log, logfile, memreport, and the history lines of vxs-status).
class Control {
 public:
  struct Command {
    std::string parameters;  ///< shown by `help`, e.g. "[on|off|+<switch>|-<switch>]"
    std::function<ControlResult(ControlArgs)> run;
    /// Used instead of `run` by commands that need the requesting connection or defer their reply.
    /// Returns nullopt if the reply is deferred; the connection's next request then waits.
    std::function<std::optional<ControlResult>(Connection&, const protocol::Header&, ControlArgs)>
        run_with_connection{};
  };

  explicit Control(Server& server);

  void add(std::string name, Command command);

  /// Executes a CONTROL request. Returns nullopt if the reply is deferred. Errors: kInval for an
  /// unknown command or invalid arguments (H1).
  [[nodiscard]] std::optional<ControlResult> run(Connection& requester,
                                                 const protocol::Header& header,
                                                 std::string_view payload) const;

  /// Registers a callback that appends "key: value" lines to the `vxs-status` reply.
  void add_status(std::function<void(std::string&)> provider);

 private:
  [[nodiscard]] ControlResult help(ControlArgs args) const;

  std::map<std::string, Command, std::less<>> commands_;
  std::vector<std::function<void(std::string&)>> status_providers_;
};

}  // namespace vxs::daemon
