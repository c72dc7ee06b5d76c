#include "tools/vxs/commands/top_requests.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/query/queries.hh"
#include "daemon/process/peer_process.hh"
#include "protocol/escape.hh"
#include "store/base/plural.hh"
#include "tools/vxs/health/usage_format.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Returns the escaped name of a client: "xl", "web1 (dom7)" or "dom0 kernel".
std::string activity_label(const DaemonLoad::Client& client) {
  const client::ClientActivity& activity = client.activity;
  if (!activity.command.empty()) return protocol::escaped(activity.command);
  return activity.domid == 0 ? "dom0 kernel" : domain_label(activity.domid, client.vm_name);
}

std::string caller_label(const client::CallerActivity& caller) {
  return protocol::escaped(caller.command) +
         (caller.pid == 0 ? "" : fmt::format("[{}]", caller.pid));
}

void read_guest_names(const std::string& socket, std::vector<DaemonLoad::Client>& clients) {
  const auto store = client::open_store(socket);
  for (DaemonLoad::Client& client : clients) {
    if (store && client.activity.command.empty() && client.activity.domid != 0)
      client.vm_name = client::read_domain_name(store->get(), client.activity.domid);
  }
}

/// Omits this process. The daemon names a client at its first request, so the others are named
/// here.
std::vector<DaemonLoad::Holder> group_socket_holders(
    const std::vector<client::SocketHolder>& processes) {
  process::ScriptNames scripts;
  std::map<std::string, std::map<std::int32_t, std::uint64_t>> programs;
  for (const client::SocketHolder& each : processes) {
    if (each.pid == ::getpid()) continue;
    std::string command = each.command;
    if (command.empty()) command = scripts.resolve(each.pid, process::read_command_name(each.pid));
    programs[command.empty() ? "unknown" : command][each.pid] += each.connections;
  }
  std::vector<DaemonLoad::Holder> holders;
  for (const auto& [command, counts] : programs) {
    const auto most = std::ranges::max_element(counts, {}, [](const auto& c) { return c.second; });
    DaemonLoad::Holder holder{.command = command, .processes = counts.size(), .pid = most->first};
    for (const auto& [pid, count] : counts) holder.connections += count;
    holders.push_back(std::move(holder));
  }
  std::ranges::stable_sort(holders, std::greater(), &DaemonLoad::Holder::connections);
  return holders;
}

/// Adds a client for each holder that has made no request.
void add_open_sockets(DaemonLoad& load) {
  // This query is itself a request, so the last client is a socket client.
  const DomId domid = load.clients.empty() ? DomId{0} : load.clients.back().activity.domid;
  for (const DaemonLoad::Holder& holder : load.holders) {
    auto found = std::ranges::find_if(load.clients, [&](const DaemonLoad::Client& client) {
      return client.activity.command == holder.command;
    });
    if (found == load.clients.end()) {
      found = load.clients.emplace(found);
      found->activity.domid = domid;
      found->activity.command = holder.command;
    }
    found->connections = holder.connections;
  }
}

/// A command is also selected by the name of one of its callers.
void select_load(DaemonLoad& load, const AuthorFilter& author) {
  std::erase_if(load.clients, [&](const DaemonLoad::Client& client) {
    const client::ClientActivity& activity = client.activity;
    const auto is_selected = [&](const client::CallerActivity& caller) {
      return author.matches(caller_label(caller), activity.domid);
    };
    return !author.matches(activity_label(client), activity.domid) &&
           std::ranges::none_of(activity.callers, is_selected);
  });
  std::erase_if(load.holders, [&](const DaemonLoad::Holder& holder) {
    return std::ranges::none_of(load.clients, [&](const DaemonLoad::Client& client) {
      return client.activity.command == holder.command;
    });
  });
}

Json activity_json(const DaemonLoad::Client& client) {
  const client::ClientActivity& activity = client.activity;
  Json callers = Json::array();
  for (const client::CallerActivity& caller : activity.callers) {
    callers.push_back({{"command", protocol::escaped(caller.command)},
                       {"pid", caller.pid == 0 ? Json() : Json(caller.pid)},
                       {"estimated_requests_per_second", std::llround(caller.requests_per_second)},
                       {"estimated_requests", caller.requests}});
  }
  return {{"client", activity_label(client)},
          {"domid", activity.domid},
          {"command", or_null(protocol::escaped(activity.command))},
          {"requests_per_second", std::llround(activity.requests_per_second)},
          {"requests", activity.requests},
          {"failed_requests", activity.errors},
          {"refused_requests", activity.refusals},
          {"most_read_path", or_null(protocol::escaped(activity.most_read_path))},
          {"callers", callers},
          {"open_sockets", client.connections}};
}

void write_activity_table(Output& out, const std::vector<DaemonLoad::Client>& clients) {
  Table table(
      "{REQ/S:>8}  {REQUESTS:>10}  {ERRORS:>8}  {REFUSED:>8}  {CLIENT:<20}  {MOST-READ PATH}");
  for (const DaemonLoad::Client& client : clients) {
    const client::ClientActivity& activity = client.activity;
    const std::string path = protocol::escaped(activity.most_read_path);
    table.add(fmt::format("{:.1f}", activity.requests_per_second), activity.requests,
              activity.errors, activity.refusals, activity_label(client),
              path.empty() ? "-" : path);
    for (const client::CallerActivity& caller : activity.callers) {
      table.add(fmt::format("~{:.1f}", caller.requests_per_second),
                fmt::format("~{}", caller.requests), "", "", "  run by " + caller_label(caller),
                "-");
    }
  }
  write_heading(out, table);
  for (const Table::Row& row : table.rows()) write_row(out, table.pad(row), {{4, Colour::kCyan}});
  if (table.rows().size() > clients.size()) out.write("~ marks an estimate from a sample.\n");
}

void write_holder_table(Output& out, const std::vector<DaemonLoad::Holder>& holders) {
  Table table("{OPEN SOCKETS:>12}  {PROCESSES:>9}  {CLIENT:<20}  {PID WITH MOST}");
  for (const DaemonLoad::Holder& holder : holders)
    table.add(holder.connections, holder.processes, protocol::escaped(holder.command), holder.pid);
  out.write("\n");
  write_heading(out, table);
  for (const Table::Row& row : table.rows()) write_row(out, table.pad(row), {{2, Colour::kCyan}});
}

}  // namespace

Result<DaemonLoad> query_daemon_load(Context& context, const AuthorFilter& author,
                                     std::uint64_t limit) {
  const auto location = VXS_TRY(context.source.configured_location());
  auto activities = VXS_TRY(client::query_client_activity(location.socket));
  DaemonLoad load;
  for (client::ClientActivity& activity : activities)
    load.clients.push_back({.activity = std::move(activity)});
  const auto processes = VXS_TRY(client::query_socket_holders(location.socket));
  load.holders = group_socket_holders(processes);
  add_open_sockets(load);
  if (!author.selects_all()) {
    read_guest_names(location.socket, load.clients);
    select_load(load, author);
    if (load.clients.empty())
      return not_found("no matching clients; the daemon counts requests by command and by domain");
  }
  const auto rank = [](const auto& each) {
    return std::pair(each.requests_per_second, each.requests);
  };
  load.client_count = load.clients.size();
  for (DaemonLoad::Client& client : load.clients) {
    load.requests_per_second += client.activity.requests_per_second;
    std::ranges::sort(client.activity.callers, std::greater(), rank);
  }
  std::ranges::stable_sort(load.clients, std::greater(),
                           [&](const DaemonLoad::Client& client) { return rank(client.activity); });
  if (limit != 0 && load.clients.size() > limit) load.clients.resize(limit);
  if (limit != 0 && load.holders.size() > limit) load.holders.resize(limit);
  if (author.selects_all()) read_guest_names(location.socket, load.clients);
  return load;
}

void write_daemon_load(Output& out, const DaemonLoad& load) {
  out.write(fmt::format("{:.1f} requests/s now from {}; totals since the daemon started\n",
                        load.requests_per_second, plural(load.client_count, "client")));
  write_activity_table(out, load.clients);
  if (!load.holders.empty()) write_holder_table(out, load.holders);
}

Result<void> print_top_requests(Context& context, const AuthorFilter& author, std::uint64_t limit) {
  const DaemonLoad load = VXS_TRY(query_daemon_load(context, author, limit));
  if (!context.json()) {
    write_daemon_load(context.out, load);
    return {};
  }
  for (const DaemonLoad::Client& client : load.clients)
    context.out.write(json_line("client", activity_json(client)));
  return {};
}

}  // namespace vxs::tools
