// `vxs watches`: lists the clients that watch a node.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/live_store.hh"
#include "tools/vxs/daemon_status.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct WatchesOptions {
  std::string path;
};

/// One line of the reply to CONTROL vxs-watches (see daemon/server/control_watches.hh).
struct Watcher {
  std::uint64_t connection = 0, pid = 0, sent = 0, merged = 0, coalesced = 0, dropped = 0,
                unread = 0;
  DomId domid = 0;
  bool is_descendant = false;
  std::string path, token, command;
  std::string client{};  ///< display name; see add_client_names()
};

std::uint64_t parse_number(std::string_view field) {
  return parse_integer<std::uint64_t>(field).value_or(0);
}

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find(separator), text.size());
    parts.push_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return parts;
}

Watcher parse_watcher(const std::vector<std::string_view>& fields) {
  const auto text = [&](std::size_t i) {
    return i < fields.size() ? std::string(fields[i]) : std::string();
  };
  return {.connection = parse_number(text(0)),
          .pid = parse_number(text(2)),
          .sent = parse_number(text(3)),
          .merged = parse_number(text(4)),
          .coalesced = parse_number(text(11)),
          .dropped = parse_number(text(5)),
          .unread = parse_number(text(6)),
          .domid = parse_integer<DomId>(text(1)).value_or(0),
          .is_descendant = text(7) == "below",
          .path = text(8),
          .token = protocol::unescape(text(9)).value_or(text(9)),
          .command = protocol::unescape(text(10)).value_or(text(10))};
}

/// Returns all watches that a change to `path` can trigger. Fetches them page by page.
Result<std::vector<Watcher>, std::string> query_watchers(const std::string& socket,
                                                         const std::string& path) {
  std::vector<Watcher> watchers;
  for (std::optional<std::uint64_t> next = 0; next;) {
    const std::uint64_t first = *std::exchange(next, std::nullopt);
    const std::string arguments = path + '\0' + std::to_string(first) + '\0';
    const auto text = VXS_TRY(send_control_command(socket, "vxs-watches", arguments));
    for (const std::string_view line : split(text, '\n')) {
      constexpr std::string_view kMore = "more ";
      if (line.starts_with(kMore)) {
        // If a line does not fit into a reply, the daemon returns the same index again. Skip that
        // watch.
        next = std::max(parse_number(line.substr(kMore.size())), first + 1);
      } else {
        watchers.push_back(parse_watcher(split(line, '\t')));
      }
    }
  }
  return watchers;
}

/// Sets the display name of each client, such as "xl[812]", "web1 (dom7)" or "dom0 kernel".
void add_client_names(std::vector<Watcher>& watchers, xs_handle* store) {
  std::map<DomId, std::string> names;
  for (Watcher& watcher : watchers) {
    if (watcher.pid != 0) {
      watcher.client = fmt::format("{}[{}]", watcher.command, watcher.pid);
      continue;
    }
    if (watcher.domid == 0) {
      watcher.client = "dom0 kernel";
      continue;
    }
    const auto [name, inserted] = names.try_emplace(watcher.domid);
    if (inserted) {
      const auto value = read_node(store, fmt::format("/local/domain/{}/name", watcher.domid));
      name->second = reader::vm_label(value && *value ? display_value(**value) : "", watcher.domid);
    }
    watcher.client = name->second;
  }
}

void print_line(Output& out, const Watcher& watcher) {
  TerminalLine line(out);
  line.write(Colour::kCyan, fmt::format("{:<20} ", escape_line_breaks(watcher.client)));
  line.write(watcher.dropped == 0 ? Colour::kNone : Colour::kRed,
             fmt::format("{:>8} {:>7} {:>9} {:>7} {:>7}  ", watcher.sent, watcher.merged,
                         watcher.coalesced, watcher.dropped, watcher.unread));
  line.write(Colour::kNone, watcher.path);
  line.write(Colour::kDim, "  " + display_value(watcher.token));
  out.write("\n");
}

Json watcher_json(const Watcher& watcher) {
  Json json;
  add_bytes(json, "client", watcher.client);
  json["connection"] = watcher.connection;
  json["domid"] = watcher.domid;
  json["pid"] = watcher.pid == 0 ? Json() : Json(watcher.pid);
  json["path"] = watcher.path;
  add_bytes(json, "token", watcher.token);
  json["triggers_on"] = watcher.is_descendant ? "removal" : "change";
  json["delivered"] = watcher.sent;
  json["merged"] = watcher.merged;
  json["coalesced"] = watcher.coalesced;
  json["dropped"] = watcher.dropped;
  json["unread"] = watcher.unread;
  return json;
}

int run(Context& context, const WatchesOptions& options) {
  const auto location = resolve_location(context.common);
  if (!location) return report(context, location.error());
  const auto target = parse_live_path(options.path);
  if (!target) return report(context, target.error());
  const auto fail = [&](const std::string& message) {
    return report(context, {Error::Kind::kIo, 0, message});
  };
  const auto store = open_store(location->socket);
  if (!store) return fail(store.error());
  std::string path = target->path;
  if (!target->vm.empty()) {
    const std::string domain_path = find_domain_path(store->get(), target->vm);
    if (domain_path.empty()) {
      return report(context, {Error::Kind::kNotFound, 0,
                              fmt::format("no running VM matches '{}'", target->vm)});
    }
    path = domain_path + target->path;
  }
  auto watchers = query_watchers(location->socket, path);
  if (!watchers) return fail(watchers.error());
  if (watchers->empty()) {
    return report(context, {Error::Kind::kNotFound, 0, "no watches match " + path});
  }
  add_client_names(*watchers, store->get());
  if (!context.json()) {
    TerminalLine(context.out)
        .write(Colour::kBold,
               "CLIENT                 EVENTS  MERGED COALESCED DROPPED  UNREAD  PATH  TOKEN");
    context.out.write("\n");
  }
  bool in_descendants = false;
  for (const Watcher& watcher : *watchers) {
    if (context.json()) {
      context.out.write(json_line("watch", watcher_json(watcher)));
      continue;
    }
    if (watcher.is_descendant && !in_descendants)
      context.out.write("Watches on descendants (fire only if the node is removed):\n");
    in_descendants = watcher.is_descendant;
    print_line(context.out, watcher);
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
