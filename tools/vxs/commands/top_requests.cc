#include "tools/vxs/commands/top_requests.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/query/queries.hh"
#include "protocol/escape.hh"
#include "store/base/plural.hh"
#include "tools/vxs/health/usage_format.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Returns the escaped name of each client: "xl", "web1 (dom7)" or "dom0 kernel".
std::vector<std::string> activity_labels(const std::string& socket,
                                         const std::vector<client::ClientActivity>& clients) {
  const auto store = client::open_store(socket);
  std::vector<std::string> labels;
  for (const client::ClientActivity& client : clients) {
    if (!client.command.empty()) {
      labels.push_back(protocol::escaped(client.command));
    } else if (client.domid == 0) {
      labels.emplace_back("dom0 kernel");
    } else {
      labels.push_back(domain_label(
          client.domid, store ? client::read_domain_name(store->get(), client.domid) : ""));
    }
  }
  return labels;
}

Json activity_json(const client::ClientActivity& client, const std::string& label) {
  return {{"client", label},
          {"domid", client.domid},
          {"command", or_null(protocol::escaped(client.command))},
          {"requests_per_second", std::llround(client.requests_per_second)},
          {"requests", client.requests},
          {"failed_requests", client.errors},
          {"refused_requests", client.refusals},
          {"most_read_path", or_null(protocol::escaped(client.most_read_path))}};
}

void write_activity_table(Output& out, const std::vector<client::ClientActivity>& clients,
                          const std::vector<std::string>& labels) {
  Table table(
      "{REQ/S:>8}  {REQUESTS:>10}  {ERRORS:>8}  {REFUSED:>8}  {CLIENT:<20}  {MOST-READ PATH}");
  for (std::size_t i = 0; i < clients.size(); ++i) {
    const client::ClientActivity& client = clients[i];
    const std::string path = protocol::escaped(client.most_read_path);
    table.add(fmt::format("{:.1f}", client.requests_per_second), client.requests, client.errors,
              client.refusals, labels[i], path.empty() ? "-" : path);
  }
  write_heading(out, table);
  for (const Table::Row& row : table.rows()) write_row(out, table.pad(row), {{4, Colour::kCyan}});
}

}  // namespace

Result<void> print_top_requests(Context& context, const AuthorFilter& author, std::uint64_t limit) {
  const auto location = VXS_TRY(context.source.configured_location());
  auto clients = VXS_TRY(client::query_client_activity(location.socket));
  if (!author.selects_all()) {
    auto all = std::exchange(clients, {});
    const std::vector<std::string> names = activity_labels(location.socket, all);
    for (std::size_t i = 0; i < all.size(); ++i) {
      if (author.matches(names[i], static_cast<DomId>(all[i].domid)))
        clients.push_back(std::move(all[i]));
    }
    if (clients.empty())
      return not_found("no matching clients; the daemon counts requests by command and by domain");
  }
  const std::size_t client_count = clients.size();
  double rate = 0;
  for (const client::ClientActivity& client : clients) rate += client.requests_per_second;
  std::ranges::stable_sort(clients, [](const auto& a, const auto& b) {
    return std::tie(a.requests_per_second, a.requests) >
           std::tie(b.requests_per_second, b.requests);
  });
  if (limit != 0 && client_count > limit) clients.resize(limit);
  const std::vector<std::string> labels = activity_labels(location.socket, clients);
  if (context.json()) {
    for (std::size_t i = 0; i < labels.size(); ++i) {
      context.out.write(json_line("client", activity_json(clients[i], labels[i])));
    }
    return {};
  }
  context.out.write(fmt::format("{:.1f} requests/s now from {}; totals since the daemon started\n",
                                rate, plural(client_count, "client")));
  write_activity_table(context.out, clients, labels);
  return {};
}

}  // namespace vxs::tools
