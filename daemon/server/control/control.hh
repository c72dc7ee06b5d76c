// Dispatches CONTROL commands, the administrative interface for dom0 (conformance H1, H2). Main
// thread only.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"
#include "daemon/server/execution/live_update.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

/// The command table. The constructor registers the built-in commands. The application adds
/// those that need its other parts (log, logfile, memreport, vxs-history and vxs-status).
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

  /// `live_update` and everything that `context` refers to must outlive this object.
  Control(const ControlContext& context, LiveUpdate& live_update);
  Control(const Control&) = delete;
  Control& operator=(const Control&) = delete;

  void add(std::string name, Command command);

  /// Executes a CONTROL request. Returns nullopt if the reply is deferred. Errors: kInval for an
  /// unknown command or invalid arguments (H1).
  [[nodiscard]] std::optional<ControlResult> run(Connection& requester,
                                                 const protocol::Header& header,
                                                 std::string_view payload) const;

 private:
  [[nodiscard]] ControlResult help(ControlArgs args) const;

  const ControlContext context_;
  std::map<std::string, Command, std::less<>> commands_;
};

}  // namespace vxs::daemon
