// `vxs fleet vms` and `vxs fleet watch`: list the VMs of all hosts.
#include "replication/vms/fleet_vms.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <map>

#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/stores.hh"
#include "store/base/json/json_line.hh"
#include "store/base/result.hh"

namespace vxs::replication {
namespace {

using Hosts = std::vector<FleetHost>;

/// Polling interval of `vxs fleet watch`.
constexpr Time kWatchInterval = std::chrono::seconds(1);

Result<void> read_vms(const Pool& pool, const std::string& store, bool last_boot, FleetHost& host) {
  const std::string prefix = vm_prefix(store);
  const auto page = VXS_TRY(pool.etcd->read({.from = prefix, .to = end_of_prefix(prefix)}));
  for (const KeyValue& key : page.keys) {
    const std::string name = key.key.substr(prefix.size());
    if (name == kXenstoreKey) {
      host.xenstore_unreachable_since = parse_xenstore_status(key.value).unreachable_since;
    } else if (last_boot) {
      if (auto last = name == "last-boot" ? parse_last_boot(key.value) : std::nullopt) {
        host.vms = std::move(last->vms);
      }
    } else if (auto vm = parse_vm(name, key.value)) {
      host.vms.push_back(*std::move(vm));
    }
  }
  return {};
}

/// Reads the hosts of a pool and their VMs.
Result<Hosts> read_hosts(const Pool& pool, bool last_boot) {
  const auto stores = VXS_TRY(list_stores(*pool.etcd));
  Hosts hosts;
  for (const StoreEntry& store : stores) {
    if (!is_mirror(store.leader.state)) continue;
    FleetHost host{.store = pool.qualified_name(store.name),
                   .seconds_since_seen = 0,
                   .last_seen = store.leader.time,
                   .vms = {}};
    VXS_TRY(read_vms(pool, store.name, last_boot, host));
    hosts.push_back(std::move(host));
  }
  return hosts;
}

/// Caches the hosts of every pool. An unreachable pool keeps its last known state.
class Fleet {
 public:
  explicit Fleet(const std::vector<Pool>& pools)
      : pools_(pools), hosts_(pools.size()), errors_(pools.size()) {}

  /// Queries all pools. Prints an error when a pool becomes unreachable.
  void refresh(bool last_boot) {
    auto results =
        query_all(pools_, [last_boot](const Pool& pool) { return read_hosts(pool, last_boot); });
    is_complete_ = true;
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (results[i]) {
        hosts_[i] = *std::move(results[i]);
        errors_[i].clear();
        continue;
      }
      is_complete_ = false;
      if (errors_[i].empty()) report_unreachable(pools_[i], results[i].error().message);
      errors_[i] = results[i].error().message;
    }
  }
  /// Returns whether every pool replied to the last refresh().
  [[nodiscard]] bool is_complete() const noexcept { return is_complete_; }
  [[nodiscard]] Hosts hosts() const {
    Hosts all;
    for (const Hosts& pool_hosts : hosts_)
      all.insert(all.end(), pool_hosts.begin(), pool_hosts.end());
    for (FleetHost& host : all) {
      const std::int64_t last_seen = parse_timestamp(host.last_seen).value_or(0);
      host.seconds_since_seen = std::max<std::int64_t>(std::time(nullptr) - last_seen, 0);
    }
    return all;
  }

 private:
  const std::vector<Pool>& pools_;
  std::vector<Hosts> hosts_;
  std::vector<std::string> errors_;
  bool is_complete_ = true;
};

/// Returns the fields of a "fleet_vm" object.
Json vm_json(const VmEntry& vm, const FleetHost& host, const std::vector<DuplicateVm>& duplicates) {
  std::vector<std::string> other_hosts;
  for (const DuplicateVm& duplicate : duplicates) {
    if (duplicate.uuid != vm.uuid) continue;
    other_hosts = duplicate.hosts;
    if (std::erase(other_hosts, host.store) == 0) other_hosts.clear();
  }
  return {{"vm", or_null(vm.name())},
          {"host", host.store},
          {"host_reachable", host.is_reachable()},
          {"uuid", vm.uuid},
          {"domid", vm.domid},
          {"start_time", parse_timestamp(vm.since) ? Json(vm.since) : Json()},
          {"duplicate_hosts", other_hosts},
          {"values", vm.nodes},
          {"removed", false}};
}

void print_json(const Json& vm) { fmt::print("{}", json_line("fleet_vm", vm)); }

void print_row(const VmEntry& vm, const FleetHost& host) {
  std::string warning;
  if (!host.xenstore_unreachable_since.empty()) {
    warning = "  Xenstore unreachable since " + protocol::escaped(host.xenstore_unreachable_since);
  }
  if (!host.is_reachable())
    warning = fmt::format("  host unreachable for {}", format_age(host.seconds_since_seen));
  fmt::print("{:<24} {:<36} {:<20} {:>5} {}{}\n", protocol::escaped(vm.name()), vm.uuid, host.store,
             vm.domid, protocol::escaped(vm.since), warning);
}

/// Prints an error to standard error, in red if that is a terminal.
void print_error(const std::string& text) {
  const char* const no_colour = std::getenv("NO_COLOR");
  const bool use_colour =
      isatty(STDERR_FILENO) != 0 && (no_colour == nullptr || *no_colour == '\0');
  fmt::print(stderr, "{}error: {}{}\n", use_colour ? "\x1b[31m" : "", text,
             use_colour ? "\x1b[0m" : "");
}

/// Lists the domains of a duplicate VM: "web1 (dom1) on host-a and web1 (dom4) on host-b".
std::string describe_domains(const DuplicateVm& duplicate, const Hosts& hosts) {
  std::vector<std::string> domains;
  for (const FleetHost& host : hosts) {
    if (std::ranges::count(duplicate.hosts, host.store) == 0) continue;
    for (const VmEntry& vm : host.vms) {
      if (vm.uuid != duplicate.uuid) continue;
      const std::string name = protocol::escaped(vm.name());
      domains.push_back(name.empty() ? fmt::format("dom{} on {}", vm.domid, host.store)
                                     : fmt::format("{} (dom{}) on {}", name, vm.domid, host.store));
    }
  }
  return fmt::format("{}", fmt::join(domains, " and "));
}

/// Prints the selected VMs and returns the exit status. A duplicate VM among them is an error.
int print_vms(const Hosts& hosts, const VmsOptions& options) {
  const auto duplicates =
      options.last_boot ? std::vector<DuplicateVm>() : find_duplicate_vms(hosts);
  const auto is_selected = [&](const std::string& host) {
    return options.host.empty() || matches_store_name(host, options.host);
  };
  std::size_t listed_count = 0, errors = 0;
  for (const FleetHost& host : hosts) {
    if (!is_selected(host.store)) continue;
    for (const VmEntry& vm : host.vms) {
      if (!matches_pattern(vm, options.pattern)) continue;
      if (listed_count++ == 0 && !options.json) {
        fmt::print("{:<24} {:<36} {:<20} {:>5} {}\n", "NAME", "UUID", "HOST", "DOMID", "SINCE");
      }
      if (options.json) {
        print_json(vm_json(vm, host, duplicates));
      } else {
        print_row(vm, host);
      }
    }
  }
  std::fflush(stdout);
  for (const DuplicateVm& duplicate : duplicates) {
    const bool is_listed =
        matches_pattern(
            {.uuid = duplicate.uuid, .domid = 0, .since = {}, .nodes = {{"name", duplicate.name}}},
            options.pattern) &&
        std::any_of(duplicate.hosts.begin(), duplicate.hosts.end(), is_selected);
    if (!is_listed) continue;
    ++errors;
    print_error(fmt::format(
        "duplicate VM {}: {} have been running at the same time for {}. This can "
        "corrupt its disks: stop all but one immediately",
        duplicate.uuid, describe_domains(duplicate, hosts), format_age(duplicate.seconds)));
  }
  if (listed_count == 0 && options.pattern.empty())
    return report_error(kExitRefused, "no VMs found");
  if (listed_count == 0) {
    return report_error(
        kExitRefused, fmt::format("no VM name or UUID matches '{0}'; try '{0}*'", options.pattern));
  }
  return errors > 0 ? kExitRefused : kExitOk;
}

}  // namespace

int run(Context& context, const VmsOptions& options) {
  Fleet fleet(context.pools);
  fleet.refresh(options.last_boot);
  Hosts hosts = fleet.hosts();
  // The result is unreliable if a pool did not reply, because a missing VM may be running there.
  const auto exit_code = [&](int status) {
    return fleet.is_complete() ? status : kExitUnavailable;
  };
  if (!options.host.empty()) {
    const auto is_other_host = [&](const auto& candidate) {
      return !matches_store_name(candidate.store, options.host);
    };
    if (std::all_of(hosts.begin(), hosts.end(), is_other_host)) {
      return exit_code(
          report_error(kExitRefused,
                       fmt::format("host '{}' not found in etcd; run 'vxs fleet' to list the hosts",
                                   options.host)));
    }
  }
  const int vms_status = print_vms(hosts, options);
  if (options.host.empty()) return exit_code(vms_status);
  for (const FleetHost& host : hosts) {
    if (!matches_store_name(host.store, options.host) || host.is_reachable()) continue;
    fmt::print(stderr,
               "warning: {} has been unreachable for {}. Make sure it is powered off before you "
               "start its VMs on another host\n",
               host.store, format_age(host.seconds_since_seen));
  }
  return exit_code(vms_status);
}

int run(Context& context, const WatchOptions& /*options*/) {
  std::map<std::string, Json> printed;  // keyed by host and UUID
  Fleet fleet(context.pools);
  do {
    fleet.refresh(false);
    const Hosts hosts = fleet.hosts();
    std::map<std::string, Json> lines;
    const auto duplicates = find_duplicate_vms(hosts);
    for (const FleetHost& host : hosts) {
      for (const VmEntry& vm : host.vms) {
        lines[host.store + "/" + vm.uuid] = vm_json(vm, host, duplicates);
      }
    }
    for (const auto& [key, line] : lines) {
      if (std::exchange(printed[key], line) != line) print_json(line);
    }
    for (auto it = printed.begin(); it != printed.end();) {
      const bool exists = lines.contains(it->first);
      if (!exists) {
        it->second["removed"] = true;
        print_json(it->second);
      }
      it = exists ? std::next(it) : printed.erase(it);
    }
    std::fflush(stdout);
  } while (wait_readable({context.signals.fd()}, now() + kWatchInterval),
           !context.signals.consume());
  return kExitOk;
}

}  // namespace vxs::replication
