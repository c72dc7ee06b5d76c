#include "daemon/server/control/control.hh"

#include <fmt/format.h>

#include "daemon/client/lists.hh"
#include "daemon/server/control/control_check.hh"
#include "daemon/server/control/control_clients.hh"
#include "daemon/server/control/control_nodes.hh"
#include "daemon/server/control/control_quota.hh"
#include "daemon/server/control/control_transactions.hh"
#include "daemon/server/control/control_vxs_quota.hh"
#include "daemon/server/control/control_watches.hh"
#include "protocol/arguments.hh"
#include "protocol/control_arguments.hh"
#include "protocol/escape.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

ControlResult print(const ControlContext& context, ControlArgs args) {
  if (args.size() != 1) return tl::unexpected(ErrorCode::kInval);
  context.observer.info(fmt::format("control: {}", protocol::escaped(args[0])));
  return "OK";
}

ControlResult enable_ring(const ControlContext& context, ControlArgs args) {
  if (args.size() != 1) return tl::unexpected(ErrorCode::kInval);
  const DomId domid = VXS_TRY(protocol::parse_domid(args[0], protocol::EmptyDomId::kReject));
  VXS_TRY(context.introduced.enable_ring(domid));
  return "OK";
}

}  // namespace

Control::Control(const ControlContext& context, LiveUpdate& live_update) : context_(context) {
  add("help", {.parameters = "", .run = [this](ControlArgs args) { return help(args); }});
  add("check", {.parameters = "", .run = [this](ControlArgs args) -> ControlResult {
                  if (!args.empty()) return tl::unexpected(ErrorCode::kInval);
                  return check_store(context_);
                }});
  add("print", {.parameters = "<string>",
                .run = [this](ControlArgs args) { return print(context_, args); }});
  add("quota", {.parameters = "[set <name> <val>|<domid>|max [-r]]",
                .run = [this](ControlArgs args) { return control_quota(context_, args); }});
  add("quota-soft", {.parameters = "[set <name> <val>]", .run = [this](ControlArgs args) {
                       return control_quota_soft(context_, args);
                     }});
  add(client::kQuotaCommand, {.parameters = "[<domid>]", .run = [this](ControlArgs args) {
                                return control_vxs_quota(context_, args);
                              }});
  add(client::kNodesCommand, {.parameters = "<domid>", .run = [this](ControlArgs args) {
                                return control_vxs_nodes(context_, args);
                              }});
  add(client::kClientsCommand, {.parameters = "[<number>]", .run = [this](ControlArgs args) {
                                  return control_vxs_clients(context_, args);
                                }});
  add(client::kSocketsCommand, {.parameters = "[<number>]", .run = [this](ControlArgs args) {
                                  return control_vxs_sockets(context_, args);
                                }});
  add(client::kTransactionsCommand, {.parameters = "[<number>]", .run = [this](ControlArgs args) {
                                       return control_vxs_transactions(context_, args);
                                     }});
  add(client::kWatchesCommand, {.parameters = "<path> [<number>]", .run = [this](ControlArgs args) {
                                  return control_vxs_watches(context_, args);
                                }});
  add("vxs-enable-ring", {.parameters = "<domid>",
                          .run = [this](ControlArgs args) { return enable_ring(context_, args); }});
  add("live-update",
      {.parameters =
           "[-c <cmdline>] [-F] [-t <timeout>] <file>\n    Default timeout is 60 seconds.",
       .run = {},
       .run_with_connection = [&live_update](Connection& requester, const protocol::Header& header,
                                             ControlArgs args) {
         return live_update.run(requester, header, args);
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
  // The other commands write files or run programs, which another host must not request.
  const std::string_view name = found->first;
  const bool is_remote_command =
      (name.starts_with("vxs-") && name != "vxs-history") || name == "help" || name == "check";
  if (requester.peer().is_forwarded() && !is_remote_command)
    return tl::unexpected(ErrorCode::kAcces);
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
