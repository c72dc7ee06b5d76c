// `vxs fleet`: lists the stores in etcd.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <iterator>
#include <map>

#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/stores.hh"
#include "replication/vms/fleet_vms.hh"
#include "store/base/json/json_line.hh"
#include "store/base/result.hh"

namespace vxs::replication {
namespace {

constexpr const char* kRowFormat = "{:<20} {:<20} {:<11} {:>12} {:>5} {:>12} {:>6} {}";

using Stores = std::vector<FleetStore>;

Result<Stores> read_rows(const Pool& pool) {
  Stores stores = VXS_TRY(read_stores(pool, VmSelection::kRunning));
  // An HA store shows the status of the daemon on its leader's host.
  std::map<std::string, XenstoreStatus> daemons;
  for (const FleetStore& store : stores) daemons[store.name] = store.xenstore;
  for (FleetStore& store : stores) {
    if (store.leader && !is_mirror(store.leader->state))
      store.xenstore = daemons[pool.qualified_name(store.leader->host)];
  }
  return stores;
}

void print_row(const FleetStore& store) {
  if (!store.leader) {
    fmt::print(kRowFormat, store.name, "?", "unreadable", "?", store.vms.size(), "?", "?", "?");
    return fmt::print("\n");
  }
  const LeaderKey& leader = *store.leader;
  const bool has_stopped =
      leader.state == LeaderKey::State::kStopped || leader.state == LeaderKey::State::kResigned;
  std::string_view state = state_name(leader.state);
  if (!store.is_reachable() && !has_stopped) state = "unreachable";
  if (!store.error.empty()) state = "unreadable";
  const auto age = store.heartbeat_age();
  const auto& [version, xenstore_down_since] = store.xenstore;
  fmt::print(kRowFormat, store.name, leader.host, state, age ? format_age(*age) + " ago" : "?",
             store.vms.size(), leader.seq, leader.term,
             version.empty() ? "-" : protocol::escaped(version.substr(0, 64)));
  if (!xenstore_down_since.empty())
    fmt::print("  Xenstore unreachable since {}",
               protocol::escaped(xenstore_down_since.substr(0, 64)));
  fmt::print("{}\n", leader.is_throttled ? "  throttled by its budget" : "");
}

}  // namespace

int run(Context& context, const ListOptions& options) {
  auto results = query_all(context.pools, read_rows);
  int exit_code = kExitOk;
  Stores stores;
  for (std::size_t i = 0; i < results.size(); ++i) {
    if (!results[i]) {
      exit_code = report_unreachable(context.pools[i], results[i].error().message);
      continue;
    }
    std::ranges::move(*results[i], std::back_inserter(stores));
  }
  if (stores.empty())
    return exit_code == kExitOk ? report_error(kExitRefused, "no stores found in etcd") : exit_code;
  if (!options.json) {
    fmt::print(kRowFormat, "STORE", "HOST", "STATE", "LAST SEEN", "VMS", "SEQ", "TERM", "VERSION");
    fmt::print("\n");
  }
  for (const FleetStore& store : stores) {
    if (options.json) {
      fmt::print("{}", json_line("fleet_store", store_json(store)));
    } else {
      print_row(store);
    }
  }
  std::ranges::for_each(stores, warn_if_unreadable);
  return exit_code;
}

}  // namespace vxs::replication
