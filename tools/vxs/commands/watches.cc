// `vxs watches`: lists the clients that watch a node.
#include <fmt/format.h>

#include <map>
#include <string>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/query/queries.hh"
#include "store/base/result.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/live_store.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct WatchesOptions {
  std::string path;
};

/// Returns the display name of the client, such as "xl[812]", "web1 (dom7)" or "dom0 kernel".
/// `labels` caches the names of domains.
std::string client_name(const client::Watcher& watcher, xs_handle* store,
                        std::map<DomId, std::string>& labels) {
  if (!watcher.command.empty()) return fmt::format("{}[{}]", watcher.command, watcher.pid);
  if (watcher.domid == 0) return "dom0 kernel";
  const auto [label, inserted] = labels.try_emplace(watcher.domid);
  if (inserted) {
    const auto value =
        client::read_node(store, fmt::format("/local/domain/{}/name", watcher.domid));
    label->second = reader::vm_label(value && *value ? display_value(**value) : "", watcher.domid);
  }
  return label->second;
}

void print_line(Output& out, const client::Watcher& watcher, const std::string& name) {
  TerminalLine line(out);
  line.write(Colour::kCyan, fmt::format("{:<20} ", escape_line_breaks(name)));
  line.write(
      watcher.events.dropped == 0 ? Colour::kNone : Colour::kRed,
      fmt::format("{:>8} {:>7} {:>9} {:>7} {:>7}  ", watcher.events.sent, watcher.events.merged,
                  watcher.events.coalesced, watcher.events.dropped, watcher.events.unread));
  line.write(Colour::kNone, watcher.path);
  line.write(Colour::kDim, "  " + display_value(watcher.token));
  out.write("\n");
}

Json watcher_json(const client::Watcher& watcher, const std::string& name) {
  Json json;
  add_bytes(json, "client", name);
  json["connection"] = watcher.connection;
  json["domid"] = watcher.domid;
  json["pid"] = watcher.pid == 0 ? Json() : Json(watcher.pid);
  json["path"] = watcher.path;
  add_bytes(json, "token", watcher.token);
  json["triggers_on"] = watcher.is_descendant ? "removal" : "change";
  json["delivered"] = watcher.events.sent;
  json["merged"] = watcher.events.merged;
  json["coalesced"] = watcher.events.coalesced;
  json["dropped"] = watcher.events.dropped;
  json["unread"] = watcher.events.unread;
  return json;
}

int run(Context& context, const WatchesOptions& options) {
  const auto location = resolve_location(context.common);
  if (!location) return report(context, location.error());
  const auto target = parse_live_path(options.path);
  if (!target) return report(context, target.error());
  const auto store = client::open_store(location->socket);
  if (!store) return report(context, store.error());
  std::string path = target->path;
  if (!target->vm.empty()) {
    const std::string domain_path = find_domain_path(store->get(), target->vm);
    if (domain_path.empty()) {
      return report(context, {Error::Kind::kNotFound, 0,
                              fmt::format("no running VM matches '{}'", target->vm)});
    }
    path = domain_path + target->path;
  }
  auto watchers = client::query_watchers(location->socket, path);
  if (!watchers) return report(context, watchers.error());
  if (watchers->empty()) {
    return report(context, {Error::Kind::kNotFound, 0, "no watches match " + path});
  }
  if (!context.json()) {
    TerminalLine(context.out)
        .write(Colour::kBold,
               "CLIENT                 EVENTS  MERGED COALESCED DROPPED  UNREAD  PATH  TOKEN");
    context.out.write("\n");
  }
  std::map<DomId, std::string> labels;
  bool in_descendants = false;
  for (const client::Watcher& watcher : *watchers) {
    const std::string name = client_name(watcher, store->get(), labels);
    if (context.json()) {
      context.out.write(json_line("watch", watcher_json(watcher, name)));
      continue;
    }
    if (watcher.is_descendant && !in_descendants)
      context.out.write("Watches on descendants (fire only if the node is removed):\n");
    in_descendants = watcher.is_descendant;
    print_line(context.out, watcher, name);
  }
  return kExitOk;
}

}  // namespace

Command watches_command() {
  Command command(
      "watches",
      "List the clients that watch a node\n\n"
      "Shows how many watch events were delivered, merged, coalesced or dropped on each connection "
      "since the daemon started, and how many are unread.");
  WatchesOptions& options = command.runs<WatchesOptions>(run);
  command.add("PATH", &options.path, "Watched node").required();
  command.use_pager();
  command.examples = {"vxs watches web1:device/vif/0/state", "vxs watches @releaseDomain"};
  return command;
}

}  // namespace vxs::tools
