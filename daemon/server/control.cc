#include "daemon/server/control.hh"

#include <fmt/format.h>

#include "daemon/client/domain_usage.hh"
#include "daemon/client/status.hh"
#include "daemon/client/watcher.hh"
#include "daemon/server/control_check.hh"
#include "daemon/server/control_quota.hh"
#include "daemon/server/control_status.hh"
#include "daemon/server/control_watches.hh"
#include "daemon/server/server.hh"
#include "protocol/control_arguments.hh"
#include "protocol/escape.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

ControlResult print(Server& server, ControlArgs args) {
  if (args.size() != 1) return tl::unexpected(ErrorCode::kInval);
  server.observer().info(fmt::format("control: {}", protocol::escaped(args[0])));
  return "OK";
}

}  // namespace

Control::Control(Server& server) {
  add("help", {.parameters = "", .run = [this](ControlArgs args) { return help(args); }});
  add("check", {.parameters = "", .run = [&server](ControlArgs args) -> ControlResult {
                  if (!args.empty()) return tl::unexpected(ErrorCode::kInval);
                  return check_store(server);
                }});
  add("print", {.parameters = "<string>",
                .run = [&server](ControlArgs args) { return print(server, args); }});
  add("quota", {.parameters = "[set <name> <val>|<domid>|max [-r]]",
                .run = [&server](ControlArgs args) { return control_quota(server, args); }});
  add("quota-soft", {.parameters = "[set <name> <val>]", .run = [&server](ControlArgs args) {
                       return control_quota_soft(server, args);
                     }});
  add(client::kQuotaCommand, {.parameters = "[<domid>]", .run = [&server](ControlArgs args) {
                                return control_vxs_quota(server, args);
                              }});
  add(client::kWatchesCommand,
      {.parameters = "<path> [<number>]",
       .run = [&server](ControlArgs args) { return control_vxs_watches(server, args); }});
  add("live-update",
      {.parameters =
           "[-c <cmdline>] [-F] [-t <timeout>] <file>\n    Default timeout is 60 seconds.",
       .run = {},
       .run_with_connection = [&server](Connection& requester, const protocol::Header& header,
                                        ControlArgs args) {
         return server.live_update().run(requester, header, args);
       }});
  // The application replaces this command with one that reports on the whole daemon.
  add(client::kStatusCommand,
      {.parameters = "", .run = [&server](ControlArgs args) -> ControlResult {
         if (!args.empty()) return tl::unexpected(ErrorCode::kInval);
         return client::to_text(server_status(server));
       }});
}

void Control::add(std::string name, Command command) {
  commands_.insert_or_assign(std::move(name), std::move(command));
}

std::optional<ControlResult> Control::run(Connection& requester, const protocol::Header& header,
                                          std::string_view payload) const {
  const auto parsed = VXS_TRY(protocol::ControlArguments::parse(payload));
  const auto found = commands_.find(parsed.command());
  if (found == commands_.end()) return tl::unexpected(ErrorCode::kInval);
  const Command& command = found->second;
  if (command.run_with_connection)
    return command.run_with_connection(requester, header, parsed.arguments());
  return command.run(parsed.arguments());
}

ControlResult Control::help(ControlArgs args) const {
  if (!args.empty()) return tl::unexpected(ErrorCode::kInval);
  std::string text;
  for (const auto& [name, command] : commands_) {
    text += fmt::format("{:<15} {}\n", name, command.parameters);
  }
  return text;
}

}  // namespace vxs::daemon
