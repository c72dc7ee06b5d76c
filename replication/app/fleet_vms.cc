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
#include "tools/vxs/json.hh"

namespace vxs::replication {
namespace {

using Hosts = std::vector<FleetHost>;

/// Polling interval of `vxs fleet watch`.
constexpr Time kWatchInterval = std::chrono::seconds(1);

tl::expected<void, std::string> read_vms(const Pool& pool, const std::string& store, bool last_boot,
                                         FleetHost& host) {
  const std::string prefix = vm_prefix(store);
  const auto page = pool.etcd->read({.from = prefix, .to = end_of_prefix(prefix)});
  if (!page) return tl::unexpected(page.error());
  for (const KeyValue& key : page->keys) {
    const std::string name = key.key.substr(prefix.size());
    if (name == kXenstoreKey) {
      host.xenstore_silent_since = parse_xenstore(key.value).silent_since;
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
tl::expected<Hosts, std::string> read_hosts(const Pool& pool, bool last_boot) {
  const auto stores = list_stores(*pool.etcd);
  if (!stores) return tl::unexpected(stores.error());
  Hosts hosts;
  for (const StoreEntry& store : *stores) {
    if (!is_copy(store.writer.state)) continue;
    FleetHost host{
        .store = pool.name_of(store.name), .silent = 0, .heard = store.writer.time, .vms = {}};
    if (const auto read = read_vms(pool, store.name, last_boot, host); !read) {
      return tl::unexpected(read.error());
    }
    hosts.push_back(std::move(host));
  }
  return hosts;
}

/// Caches the hosts of every pool. An unreachable pool keeps its last known state.
class Fleet {
 public:
  explicit Fleet(const std::vector<Pool>& pools)
      : pools_(pools), hosts_(pools.size()), troubles_(pools.size()) {}

  /// Queries all pools. Prints an error when a pool becomes unreachable.
  void look(bool last_boot) {
    auto answers =
        ask_all(pools_, [last_boot](const Pool& pool) { return read_hosts(pool, last_boot); });
    is_complete_ = true;
    for (std::size_t i = 0; i < answers.size(); ++i) {
      if (answers[i]) {
        hosts_[i] = *std::move(answers[i]);
        troubles_[i].clear();
        continue;
      }
      is_complete_ = false;
      if (troubles_[i].empty()) report_silent(pools_[i], answers[i].error());
      troubles_[i] = answers[i].error();
    }
  }
  /// Returns whether every pool replied to the last refresh().
  [[nodiscard]] bool is_complete() const noexcept { return is_complete_; }
  [[nodiscard]] Hosts hosts() const {
    Hosts all;
    for (const Hosts& some : hosts_) all.insert(all.end(), some.begin(), some.end());
    for (FleetHost& host : all) {
      const std::int64_t heard = parse_clock(host.heard).value_or(0);
      host.silent = std::max<std::int64_t>(std::time(nullptr) - heard, 0);
    }
    return all;
  }

 private:
  const std::vector<Pool>& pools_;
  std::vector<Hosts> hosts_;
  std::vector<std::string> troubles_;
  bool is_complete_ = true;
};

/// Returns the fields of a "fleet_vm" object.
tools::Json vm_json(const VmEntry& vm, const FleetHost& host,
                    const std::vector<DoubleStart>& duplicates) {
  std::vector<std::string> other_hosts;
  for (const DoubleStart& duplicate : duplicates) {
    if (duplicate.uuid != vm.uuid) continue;
    other_hosts = duplicate.hosts;
    if (std::erase(other_hosts, host.store) == 0) other_hosts.clear();
  }
  return {{"vm", tools::or_null(vm.name())},
          {"host", host.store},
          {"host_reachable", host.is_live()},
          {"uuid", vm.uuid},
          {"domid", vm.domid},
          {"start_time", parse_clock(vm.since) ? tools::Json(vm.since) : tools::Json()},
          {"duplicate_hosts", other_hosts},
          {"values", vm.nodes},
          {"removed", false}};
}

void print_json(const tools::Json& vm) { fmt::print("{}", tools::json_line("fleet_vm", vm)); }

void print_row(const VmEntry& vm, const FleetHost& host) {
  std::string doubt;
  if (!host.xenstore_silent_since.empty()) {
    doubt = "  Xenstore unreachable since " + protocol::escaped(host.xenstore_silent_since);
  }
  if (!host.is_live()) doubt = fmt::format("  host unreachable for {}", span_text(host.silent));
  fmt::print("{:<24} {:<36} {:<20} {:>5} {}{}\n", protocol::escaped(vm.name()), vm.uuid, host.store,
             vm.domid, protocol::escaped(vm.since), doubt);
}

/// Prints an error to standard error, in red if that is a terminal.
void print_error(const std::string& text) {
  const char* const no_colour = std::getenv("NO_COLOR");
  const bool is_red = isatty(STDERR_FILENO) != 0 && (no_colour == nullptr || *no_colour == '\0');
  fmt::print(stderr, "{}error: {}{}\n", is_red ? "\x1b[31m" : "", text, is_red ? "\x1b[0m" : "");
}

/// Lists the domains of a duplicate VM: "web1 (dom1) on host-a and web1 (dom4) on host-b".
std::string describe_domains(const DoubleStart& duplicate, const Hosts& hosts) {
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
  const auto twice = options.last_boot ? std::vector<DoubleStart>() : find_double_starts(hosts);
  const auto is_wanted = [&](const std::string& host) {
    return options.host.empty() || is_called(host, options.host);
  };
  std::size_t listed = 0, errors = 0;
  for (const FleetHost& host : hosts) {
    if (!is_wanted(host.store)) continue;
    for (const VmEntry& vm : host.vms) {
      if (!fits(vm, options.pattern)) continue;
      if (listed++ == 0 && !options.json) {
        fmt::print("{:<24} {:<36} {:<20} {:>5} {}\n", "NAME", "UUID", "HOST", "DOMID", "SINCE");
      }
      if (options.json) {
        print_json(vm_json(vm, host, twice));
      } else {
        print_row(vm, host);
      }
    }
  }
  std::fflush(stdout);
  for (const DoubleStart& one : twice) {
    const bool is_listed =
        fits({.uuid = one.uuid, .domid = 0, .since = {}, .nodes = {{"name", one.name}}},
             options.pattern) &&
        std::any_of(one.hosts.begin(), one.hosts.end(), is_wanted);
    if (!is_listed) continue;
    ++errors;
    print_error(
        fmt::format("duplicate VM {}: {} have been running at the same time for {}. This can "
                    "corrupt its disks: stop all but one immediately",
                    one.uuid, describe_domains(one, hosts), span_text(one.seconds)));
  }
  if (listed == 0 && options.pattern.empty()) return report(kExitRefused, "no VMs found");
  if (listed == 0) {
    return report(kExitRefused,
                  fmt::format("no VM name or UUID matches '{0}'; try '{0}*'", options.pattern));
  }
  return errors > 0 ? kExitRefused : kExitOk;
}

}  // namespace

int run(Context& context, const VmsOptions& options) {
  Fleet fleet(context.pools);
  fleet.look(options.last_boot);
  Hosts hosts = fleet.hosts();
  // The result is unreliable if a pool did not reply, because a missing VM may be running there.
  const auto exit_code = [&](int found) { return fleet.is_complete() ? found : kExitUnusable; };
  if (!options.host.empty()) {
    const auto is_other = [&](const auto& each) { return !is_called(each.store, options.host); };
    if (std::all_of(hosts.begin(), hosts.end(), is_other)) {
      return exit_code(
          report(kExitRefused,
                 fmt::format("host '{}' not found in etcd; run `vxs fleet` to list the hosts",
                             options.host)));
    }
  }
  const int listed = print_vms(hosts, options);
  if (options.host.empty()) return exit_code(listed);
  for (const FleetHost& host : hosts) {
    if (!is_called(host.store, options.host) || host.is_live()) continue;
    fmt::print(stderr,
               "warning: {} has been unreachable for {}. Make sure it is powered off before you "
               "start its VMs on another host\n",
               host.store, span_text(host.silent));
  }
  return exit_code(listed);
}

int run(Context& context, const WatchOptions& /*options*/) {
  std::map<std::string, tools::Json> told;  // keyed by host and UUID
  Fleet fleet(context.pools);
  do {
    fleet.look(false);
    const Hosts hosts = fleet.hosts();
    std::map<std::string, tools::Json> lines;
    const auto twice = find_double_starts(hosts);
    for (const FleetHost& host : hosts) {
      for (const VmEntry& vm : host.vms) {
        lines[host.store + "/" + vm.uuid] = vm_json(vm, host, twice);
      }
    }
    for (const auto& [key, line] : lines) {
      if (std::exchange(told[key], line) != line) print_json(line);
    }
    for (auto one = told.begin(); one != told.end();) {
      const bool is_there = lines.contains(one->first);
      if (!is_there) {
        one->second["removed"] = true;
        print_json(one->second);
      }
      one = is_there ? std::next(one) : told.erase(one);
    }
    std::fflush(stdout);
  } while (wait_for({context.signals.fd()}, now() + kWatchInterval), !context.signals.take());
  return kExitOk;
}

}  // namespace vxs::replication
