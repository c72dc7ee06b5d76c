// `vxs fleet`: lists the stores in etcd.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <ctime>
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

struct Row {
  std::string name;  ///< from Pool::qualified_name()
  LeaderKey leader;
  int vm_count = 0;
  XenstoreStatus xenstore;  ///< status of the daemon on the leader's host
};
using Rows = std::vector<Row>;

/// Counts the VMs of every store with a single read.
Result<std::map<std::string, int>> count_vms(Etcd& etcd) {
  const auto page = VXS_TRY(etcd.read({.from = std::string(kVmKeyPrefix),
                                       .to = end_of_prefix(kVmKeyPrefix),
                                       .limit = 0,
                                       .revision = 0,
                                       .keys_only = true}));
  std::map<std::string, int> counts;
  for (const KeyValue& key : page.keys) {
    const std::string name = key.key.substr(kVmKeyPrefix.size());
    const std::size_t slash = name.find('/');
    if (slash != std::string::npos && is_uuid(name.substr(slash + 1)))
      ++counts[name.substr(0, slash)];
  }
  return counts;
}

Result<Rows> read_rows(const Pool& pool) {
  const auto stores = VXS_TRY(list_stores(*pool.etcd));
  auto vms = VXS_TRY(count_vms(*pool.etcd));
  std::map<std::string, XenstoreStatus> daemons;  // keyed by host name
  for (const StoreEntry& store : stores) {
    if (!is_mirror(store.leader.state)) continue;
    const auto page =
        VXS_TRY(pool.etcd->read({.from = vm_prefix(store.name) + std::string(kXenstoreKey)}));
    if (!page.keys.empty()) daemons[store.name] = parse_xenstore_status(page.keys.front().value);
  }
  Rows rows;
  for (const StoreEntry& store : stores) {
    rows.push_back({pool.qualified_name(store.name), store.leader, vms[store.name],
                    daemons[store.leader.host]});
  }
  return rows;
}

void print_json(const Row& row) {
  const LeaderKey& leader = row.leader;
  const auto time = [](const std::string& text) {
    return parse_timestamp(text) ? Json(text) : Json();
  };
  const std::int64_t age = std::time(nullptr) - parse_timestamp(leader.time).value_or(0);
  const Json line{{"store", row.name},
                  {"host", leader.host},
                  {"host_reachable", age <= kUnreachableAfterSeconds},
                  {"state", state_name(leader.state)},
                  {"last_seen_time", time(leader.time)},
                  {"vms", row.vm_count},
                  {"seq", leader.seq},
                  {"term", leader.term},
                  {"xenstore_version", or_null(row.xenstore.version)},
                  {"xenstore_unreachable_since", time(row.xenstore.unreachable_since)}};
  fmt::print("{}", json_line("fleet_store", line));
}

void print_row(const Row& row) {
  const LeaderKey& leader = row.leader;
  // The age is approximate, because it compares the clocks of two hosts.
  const auto last_seen = parse_timestamp(leader.time);
  const std::int64_t age = std::max<std::int64_t>(std::time(nullptr) - last_seen.value_or(0), 0);
  const bool has_stopped =
      leader.state == LeaderKey::State::kStopped || leader.state == LeaderKey::State::kResigned;
  const bool is_unreachable = age > kUnreachableAfterSeconds && !has_stopped;
  const auto& [version, xenstore_down_since] = row.xenstore;
  fmt::print(kRowFormat, row.name, leader.host,
             is_unreachable ? "unreachable" : state_name(leader.state),
             last_seen ? format_age(age) + " ago" : "?", row.vm_count, leader.seq, leader.term,
             version.empty() ? "-" : protocol::escaped(version));
  fmt::print("{}\n", xenstore_down_since.empty() ? ""
                                                 : "  Xenstore unreachable since " +
                                                       protocol::escaped(xenstore_down_since));
}

}  // namespace

int run(Context& context, const ListOptions& options) {
  const auto results = query_all(context.pools, read_rows);
  int exit_code = kExitOk;
  Rows rows;
  for (std::size_t i = 0; i < results.size(); ++i) {
    if (!results[i]) {
      exit_code = report_unreachable(context.pools[i], results[i].error().message);
      continue;
    }
    rows.insert(rows.end(), results[i]->begin(), results[i]->end());
  }
  if (rows.empty())
    return exit_code == kExitOk ? report_error(kExitRefused, "no stores found in etcd") : exit_code;
  if (!options.json) {
    fmt::print(kRowFormat, "STORE", "HOST", "STATE", "LAST SEEN", "VMS", "SEQ", "TERM", "VERSION");
    fmt::print("\n");
  }
  for (const Row& row : rows) options.json ? print_json(row) : print_row(row);
  return exit_code;
}

}  // namespace vxs::replication
