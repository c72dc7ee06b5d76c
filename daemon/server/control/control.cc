#include "daemon/server/control/control.hh"

#include <fmt/format.h>

#include "daemon/server/control/control_check.hh"
#include "daemon/server/control/control_quota.hh"
#include "daemon/server/control/control_watches.hh"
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
  add("vxs-quota", {.parameters = "[<domid>]", .run = [&server](ControlArgs args) {
                      return control_vxs_quota(server, args);
                    }});
  add("vxs-watches", {.parameters = "<path> [<number>]", .run = [&server](ControlArgs args) {
                        return control_vxs_watches(server, args);
                      }});
  add("live-update",
      {.parameters =
           "[-c <cmdline>] [-F] [-t <timeout>] <file>\n    Default timeout is 60 seconds.",
       .run = {},
       .run_with_connection = [&server](Connection& requester, const protocol::Header& header,
                                        ControlArgs args) {
         return server.live_update().run(requester, header, args);
       }});
  add("vxs-status", {.parameters = "", .run = [this](ControlArgs args) -> ControlResult {
                       if (!args.empty()) return tl::unexpected(ErrorCode::kInval);
                       std::string text;
                       for (const auto& provider : status_providers_) provider(text);
                       return text;
                     }});
  add_status([&server](std::string& text) {
    const auto& counters = server.counters();
    const auto line = [&text](std::string_view key, auto value) {
      text += fmt::format("{}: {}\n", key, value);
    };
    line("seq", server.journal().last_seq());
    line("durable-seq", server.journal().durable_seq());
    line("journal", server.journal().failing() ? "failing" : "ok");
    line("journal-bytes", server.journal().bytes());
    line("connections", server.connection_count());
    line("watches", server.watches().size());
    line("transactions", server.branch_count());
    line("nodes", server.head().tree().node_count());
    line("tree-bytes", server.head().tree().bytes());
    line("snapshot-bytes", server.head().snapshot_bytes());
    line("requests", counters.requests);
    line("commits", counters.commits);
    line("merges", counters.merges);
    line("conflicts", counters.conflicts);
    line("events", server.delivery().event_count());
    line("rejected-writes", server.log().rejected_count());
    line("delayed-writes", server.admission().delayed_writes());
    const EventLosses& losses = server.delivery().backpressure().losses();
    line("expired-events", losses.expired);
    line("dropped-events", losses.dropped);
    line("coalesced-events", losses.coalesced);
    for (const auto& [key, missed] : {std::pair("missed-events", &losses.missed),
                                      std::pair("guest-missed-events", &losses.missed_by_guests)}) {
      line(key, missed->count);
      if (missed->count == 0) continue;
      line(fmt::format("{}-time-us", key), missed->time_us);
      line(fmt::format("{}-domid", key), missed->domid);
      line(fmt::format("{}-watcher", key), missed->watcher);
    }
    line("event-floods", losses.floods.count);
    if (losses.floods.count != 0) {
      line("event-flood-time-us", losses.floods.time_us);
      line("event-flood-domid", losses.floods.domid);
      line("event-flood-watcher", losses.floods.watcher);
    }
  });
}

void Control::add(std::string name, Command command) {
  commands_.insert_or_assign(std::move(name), std::move(command));
}

void Control::add_status(std::function<void(std::string&)> provider) {
  status_providers_.push_back(std::move(provider));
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
