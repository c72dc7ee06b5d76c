// `vxs pool vms` and `vxs pool watch`: list the VMs of all hosts.
#include "replication/vms/pool_vms.hh"
#include "replication/locks/lock_store.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <map>
#include <set>

#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/stores.hh"
#include "store/base/json/json_line.hh"
#include "store/base/result.hh"
#include "store/base/table.hh"

namespace vxs::replication {
namespace {

struct VmsOptions {
  std::string pattern;  ///< glob for VM names or UUIDs; empty matches all
  std::string host;     ///< empty for all hosts
  bool last_boot = false;
  bool json = false;
};

using Hosts = std::vector<PoolStore>;

/// Polling interval of `vxs pool watch`.
constexpr Time kWatchInterval = std::chrono::seconds(1);

/// Reads the stores of the pool, except for the intact HA stores, which have no VMs.
Result<Hosts> read_hosts(Etcd& etcd, bool last_boot) {
  const auto selection = last_boot ? VmSelection::kLastBoot : VmSelection::kRunning;
  Hosts hosts = VXS_TRY(read_pool(etcd, selection, std::time(nullptr)));
  std::erase_if(hosts,
                [](const PoolStore& store) { return store.is_ha_store() && store.vms.empty(); });
  if (std::ranges::all_of(hosts, &PoolStore::is_reachable)) return hosts;
  if (const auto view = read_lock_view(etcd, ""); view && view->generation.number != 0) {
    const auto awaited = view->generation.awaited(view->observation.members);
    for (PoolStore& host : hosts)
      host.is_awaited = !host.is_reachable() && awaited.contains(host.name);
  }
  return hosts;
}

/// Maps each duplicate VM to the other hosts that run it.
using OtherHosts = std::map<const VmEntry*, std::set<std::string>>;

OtherHosts find_other_hosts(const std::vector<DuplicateVm>& duplicates) {
  OtherHosts other_hosts;
  for (const DuplicateVm& duplicate : duplicates) {
    for (const auto& instance : duplicate.instances) {
      for (const auto& other : duplicate.instances) {
        if (other.host != instance.host) other_hosts[instance.vm].insert(other.host->name);
      }
    }
  }
  return other_hosts;
}

/// Returns the fields of a "pool_vm" object.
Json vm_json(const VmEntry& vm, const PoolStore& host, const OtherHosts& other_hosts) {
  const auto others = other_hosts.find(&vm);
  return {{"vm", or_null(vm.name)},
          {"host", host.name},
          {"host_reachable", host.is_reachable()},
          {"uuid", vm.uuid},
          {"domid", vm.domid},
          {"start_time", parse_timestamp(vm.since) ? Json(vm.since) : Json()},
          {"duplicate_hosts", others == other_hosts.end() ? Json::array() : Json(others->second)},
          {"disks", vm.disks},
          {"removed", false}};
}

void print_json(const Json& vm) { fmt::print("{}", json_line("pool_vm/v2", vm)); }
void print_store_json(const PoolStore& host) {
  fmt::print("{}", json_line("pool_store/v2", store_json(host)));
}

/// Returns the note at the end of each of the host's rows.
std::string host_note(const PoolStore& host) {
  const std::int64_t age = host.heartbeat_age().value_or(0);
  if (host.is_awaited) return "  host state unknown since etcd was restored";
  if (age > kUnreachableAfterSeconds) return "  host unreachable for " + format_age(age);
  if (!host.heartbeat_age()) return "  host state unknown";
  if (host.xenstore.unreachable_since.empty()) return {};
  return "  Xenstore unreachable since " +
         protocol::escaped(host.xenstore.unreachable_since.substr(0, 64));
}

/// Prints an error to standard error, in red if that is a terminal.
void print_error(const std::string& text) {
  const char* const no_colour = std::getenv("NO_COLOR");
  const bool use_colour =
      isatty(STDERR_FILENO) != 0 && (no_colour == nullptr || *no_colour == '\0');
  fmt::print(stderr, "{}error: {}{}\n", use_colour ? "\x1b[31m" : "", text,
             use_colour ? "\x1b[0m" : "");
}

std::string describe_duplicate(const DuplicateVm& duplicate) {
  const VmEntry& first = *duplicate.instances.front().vm;
  const bool use_uuid = duplicate.has_same_uuid || first.name.empty();
  return fmt::format(
      "duplicate VM {}: {}. This can corrupt its disks: stop all but one immediately",
      use_uuid ? first.uuid : protocol::escaped(first.name), describe_instances(duplicate));
}

/// Prints the selected VMs and returns the exit status. A duplicate VM among them is an error.
int print_vms(const Hosts& hosts, const VmsOptions& options) {
  const auto duplicates =
      options.last_boot ? std::vector<DuplicateVm>() : find_duplicate_vms(hosts);
  const OtherHosts other_hosts = options.json ? find_other_hosts(duplicates) : OtherHosts();
  const auto is_selected = [&](const PoolStore& host) {
    return options.host.empty() || host.name == options.host;
  };
  bool has_header = false, has_vms = false, has_unreadable = false, has_duplicates = false;
  const Table table("{NAME:<24} {UUID:<36} {HOST:<20} {DOMID:>} {SINCE}{}\n");
  const auto print_row = [&](const auto&... columns) {
    if (!std::exchange(has_header, true)) fmt::print("{}", table.heading());
    fmt::print("{}", table.line(columns...));
  };
  for (const PoolStore& host : hosts) {
    if (!is_selected(host)) continue;
    const std::string note = host_note(host);
    for (const VmEntry& vm : host.vms) {
      if (!matches_pattern(vm, options.pattern)) continue;
      has_vms = true;
      if (options.json) {
        print_json(vm_json(vm, host, other_hosts));
      } else {
        print_row(protocol::escaped(vm.name), vm.uuid, host.name, vm.domid,
                  protocol::escaped(vm.since), note);
      }
    }
    if (host.error.empty()) continue;
    has_unreadable = true;
    if (options.json) {
      print_store_json(host);
    } else {
      print_row("?", "?", host.name, "?", "unreadable", "");
    }
  }
  std::fflush(stdout);
  for (const PoolStore& host : hosts) {
    if (is_selected(host) && !host.error.empty())
      fmt::print(stderr, "warning: {} is unreadable: {}\n", host.name, host.error);
  }
  for (const DuplicateVm& duplicate : duplicates) {
    const bool is_listed = std::ranges::any_of(duplicate.instances, [&](const auto& instance) {
      return is_selected(*instance.host) && matches_pattern(*instance.vm, options.pattern);
    });
    if (is_listed) print_error(describe_duplicate(duplicate));
    has_duplicates = has_duplicates || is_listed;
  }
  if (has_vms) return has_duplicates ? kExitRefused : kExitOk;
  // The VM may be running on an unreadable host, so this must not look like a definite answer.
  if (has_unreadable) return report_error(kExitUnavailable, "no VMs found on the readable hosts");
  if (options.pattern.empty()) return report_error(kExitRefused, "no VMs found");
  return report_error(kExitRefused,
                      fmt::format("no VM name or UUID matches '{0}'; try '{0}*'", options.pattern));
}

int print_host_vms(Context& context, const Hosts& hosts, const VmsOptions& options) {
  const auto host = std::ranges::find(hosts, options.host, &PoolStore::name);
  if (host == hosts.end()) {
    return context.report_error(kExitRefused,
                                not_found(fmt::format("host '{}' not found in etcd", options.host),
                                          "run 'vxs pool' to list the hosts")
                                    .value());
  }
  const int status = print_vms(hosts, options);
  if (host->is_awaited) {
    fmt::print(stderr,
               "warning: {} has not joined again since etcd was restored, and may be running these "
               "or other VMs\n",
               host->name);
  } else if (const std::int64_t age = host->heartbeat_age().value_or(0);
             age > kUnreachableAfterSeconds) {
    fmt::print(stderr,
               "warning: {} has been unreachable for {}. Make sure it is powered off before you "
               "start its VMs on another host\n",
               host->name, format_age(age));
  }
  return status;
}

int run(Context& context, const VmsOptions& options) {
  const auto hosts = read_hosts(context.etcd, options.last_boot);
  if (!hosts) return context.report_error(kExitUnavailable, hosts.error());
  const Result<void> current = check_list_is_current(context);
  const int status =
      options.host.empty() ? print_vms(*hosts, options) : print_host_vms(context, *hosts, options);
  return current ? status : context.report_error(kExitUnavailable, current.error());
}

int run_watch(Context& context) {
  std::map<std::string, Json> printed;        // keyed by host and UUID
  std::map<std::string, std::string> errors;  // the last error of each host
  Hosts hosts;  // the last known state, which ages while etcd is unavailable
  bool was_available = true, was_current = true;
  do {
    auto latest = read_hosts(context.etcd, false);
    if (!latest && was_available) context.report_error(kExitUnavailable, latest.error());
    was_available = latest.has_value();
    if (latest) {
      hosts = *std::move(latest);
      const Result<void> current = check_list_is_current(context);
      if (!current && was_current) context.report_error(kExitUnavailable, current.error());
      was_current = current.has_value();
    } else {
      for (PoolStore& host : hosts) host.read_at = std::time(nullptr);
    }
    std::map<std::string, Json> lines;
    std::set<std::string> unreadable;
    const OtherHosts other_hosts = find_other_hosts(find_duplicate_vms(hosts));
    for (const PoolStore& host : hosts) {
      if (std::exchange(errors[host.name], host.error) != host.error) print_store_json(host);
      if (!host.error.empty()) unreadable.insert(host.name);
      for (const VmEntry& vm : host.vms) {
        lines[host.name + "/" + vm.uuid] = vm_json(vm, host, other_hosts);
      }
    }
    for (const auto& [key, line] : lines) {
      if (std::exchange(printed[key], line) != line) print_json(line);
    }
    for (auto it = printed.begin(); it != printed.end();) {
      // A VM that is missing from an unreadable host or an obsolete cluster may still be running.
      const bool exists = !was_current || lines.contains(it->first) ||
                          unreadable.contains(it->first.substr(0, it->first.rfind('/')));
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

}  // namespace

Command pool_vms_command() {
  Command command = Command::of_pool("vms");
  command.examples = {"vxs pool vms 'web*'         Find the hosts that run these VMs",
                      "vxs pool vms --host host-a  List the last known VMs of host-a",
                      "vxs pool vms --json         Print one JSON object per VM"};
  VmsOptions& options = command.runs<VmsOptions>(run);
  command.add("PATTERN", &options.pattern, "Match VM names or UUIDs against this glob");
  command
      .add("--host", name_parser(options.host),
           "List only this host's VMs, even if it is unreachable")
      .takes("NAME");
  command.add("--last-boot", &options.last_boot, "List the VMs that ran before the last reboot");
  command.prepare = [&options](Options& common) -> Result<void> {
    options.json = common.json;
    return {};
  };
  return command;
}

Command pool_watch_command() {
  Command command = Command::of_pool("watch");
  command.examples = {"vxs pool watch | jq .vm"};
  command.action = run_watch;
  command.handles_signals = true;
  return command;
}

}  // namespace vxs::replication
