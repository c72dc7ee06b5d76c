// `vxenstored-replicate records`: reads and writes the pool's keys for replication/setup, so that
// their names and formats have one owner. Each action is idempotent, and prints lines of
// tab-separated words.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/ha/ha_keys.hh"
#include "replication/ha/service/serve_options.hh"
#include "replication/locks/confirmation.hh"
#include "replication/pool/members.hh"
#include "replication/vms/vm_entry.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

struct RecordsOptions {
  std::string action;
  std::string machine;  ///< a line that the action `machines` prints
};

/// Returns the prefixes of the keys that only this machine writes.
std::vector<std::string> own_key_prefixes(const PoolMachine& machine) {
  const std::string reports = lock_reports_request(machine.name).from;
  if (machine.is_witness) return {reports};
  return {reports, store_prefix(machine.name), vm_prefix(machine.name)};
}

Result<void> print_machines(Etcd& etcd, const PoolMachine& /*machine*/) {
  const auto machines = VXS_TRY(read_machines(etcd));
  for (const PoolMachine& each : machines) {
    fmt::print("{}\t{}\t{:d}\t{:d}\n", each.name, each.address, each.runs_etcd, each.is_witness);
  }
  return {};
}

Result<void> print_permissions(Etcd& /*etcd*/, const PoolMachine& machine) {
  std::vector<std::string> writable = own_key_prefixes(machine);
  if (!machine.is_witness) {
    writable.insert(writable.end(), {"/vxs/lock/", store_prefix(ServeOptions{}.store)});
  }
  fmt::print("read\t/vxs/\n");
  for (const std::string& prefix : writable) fmt::print("readwrite\t{}\n", prefix);
  return {};
}

/// Prints the revision of the host's latest heartbeat, or 0.
Result<void> print_heartbeat(Etcd& etcd, const PoolMachine& machine) {
  const LockView view = VXS_TRY(read_lock_view(etcd, machine.name));
  std::int64_t revision = 0;
  for (const LockReport& report : view.reports) revision = std::max(revision, report.revision);
  fmt::print("{}\n", revision);
  return {};
}

Result<void> commit_records(Etcd& etcd, const Transaction& transaction) {
  VXS_TRY(commit_or_fail(etcd, transaction));
  return {};
}

Result<void> add_machine(Etcd& etcd, const PoolMachine& machine) {
  VXS_TRY(parse_address(machine.address));
  return commit_records(etcd, {.puts = {{machine.key(), machine.value()}}});
}

Result<void> delete_machine(Etcd& etcd, const PoolMachine& machine) {
  const std::string standby = reports_request(ServeOptions{}.store).from + machine.name;
  return commit_records(etcd, {.deleted_keys = {machine.key(), standby},
                               .deleted_prefixes = own_key_prefixes(machine)});
}

/// Fails if the host may have locks that etcd has lost.
Result<void> check_has_reported(Etcd& etcd, const PoolMachine& host) {
  const LockView view = VXS_TRY(read_lock_view(etcd, host.name));
  const LockGeneration generation = check_generation(view.generation, view.observation, {});
  const std::set<std::string> awaited = generation.awaited(view.observation.members);
  if (!awaited.contains(host.name)) return {};
  // A release must name all of them, so the others have to join first if they are alive.
  const std::string join =
      awaited.size() == 1
          ? fmt::format("run 'vxs pool add {} {}' and let it join again", host.name, host.address)
          : fmt::format(
                "run 'vxs pool add NAME ADDRESS' and 'vxs pool join' for those of {} that "
                "are alive",
                fmt::join(awaited, ", "));
  return rejected(host.is_witness ? "it has yet to join the restored pool"
                                  : "its disk locks are unknown because it has yet to report them",
                  join + ". " + release_advice(awaited));
}

/// Fails if the host holds a lock, or if the holders of any lock are unknown.
Result<void> check_has_no_locks(Etcd& etcd, const PoolMachine& host) {
  const LockTable table = VXS_TRY(read_lock_table(etcd));
  for (const auto& [disk, holders] : table) {
    if (!holders) return tl::unexpected(malformed_lock(disk));
    const auto holder = std::ranges::find(*holders, host.name, &Holder::host);
    if (holder == holders->end()) continue;
    const std::string advice =
        holder->is_saved() ? fmt::format(
                                 "restore and migrate {}, or discard its saved image and run "
                                 "'vxs pool release {} --disk {}'",
                                 holder->vm, host.name, protocol::escaped(disk))
                           : "migrate or shut down the VMs that 'vxs pool locks' lists";
    if (holder->is_saved()) return rejected("it holds disk locks", advice);
    return rejected(
        "it holds disk locks",
        fmt::format("{0}. If {1} is dead, run 'vxs pool release {1}'", advice, host.name));
  }
  return {};
}

Result<Machine> local_machine(const PoolMachine& self) {
  const HostLockOptions defaults;
  return this_machine(self.name, defaults.run_dir, defaults.state_dir);
}

Result<void> record_restore(Etcd& etcd, const PoolMachine& self) {
  const Machine machine = VXS_TRY(local_machine(self));
  return adopt_restored_cluster(etcd, machine);
}

Result<void> record_join(Etcd& etcd, const PoolMachine& self) {
  const Machine machine = VXS_TRY(local_machine(self));
  const EtcdMembership membership = VXS_TRY(etcd.membership());
  return join_cluster(machine, membership.cluster);
}

/// Waits long enough for the heartbeat of any confirmed machine.
Result<void> await_confirmation(Etcd& etcd, const PoolMachine& self) {
  const Machine machine = VXS_TRY(local_machine(self));
  const Page page = VXS_TRY(etcd.read(members_request()));
  auto confirmed = retry_for(kLockHeartbeatInterval * HeartbeatWatch::kMissedHeartbeats,
                             [&] { return check_confirmed(etcd, machine, page.cluster); });
  if (!confirmed && confirmed.error().code == EBUSY)
    confirmed.error().kind = Error::Kind::kRejected;
  return confirmed;
}

/// Declares that etcd has lost members only by consensus, and therefore no lock. The hosts would
/// otherwise suspect --force-new-cluster, and wait for the report of a host that is down.
Result<void> keep_locks(Etcd& etcd, const PoolMachine& /*machine*/) {
  LockView view = VXS_TRY(read_lock_view(etcd, ""));
  LockGeneration generation = view.generation;
  if (!generation.is_open() || generation.cluster.id != view.observation.cluster.id) return {};
  ++generation.number;
  generation.id = random_lock_id();
  generation.cluster = view.observation.cluster;
  return write_generation(etcd, view, generation);
}

struct RecordsAction {
  std::string_view name;
  Result<void> (*run)(Etcd&, const PoolMachine&);
  bool needs_machine = true;
};
constexpr std::array kRecordsActions{
    RecordsAction{"machines", print_machines, false},
    RecordsAction{"permissions", print_permissions},
    RecordsAction{"heartbeat", print_heartbeat},
    RecordsAction{"add", add_machine},
    RecordsAction{"delete", delete_machine},
    RecordsAction{"check-reported", check_has_reported},
    RecordsAction{"check-no-locks", check_has_no_locks},
    RecordsAction{"check-confirmed", await_confirmation},
    RecordsAction{"join", record_join},
    RecordsAction{"restore", record_restore},
    RecordsAction{"keep-locks", keep_locks, false},
};

int run(Context& context, const RecordsOptions& options) {
  Signals::unblock();
  const std::vector<std::string_view> words = split(options.machine, '\t');
  PoolMachine machine;
  if (words.size() == 4) {
    machine = {std::string(words[0]), std::string(words[1]), words[2] == "1", words[3] == "1"};
  }
  const auto* action = std::ranges::find(kRecordsActions, options.action, &RecordsAction::name);
  if (action == kRecordsActions.end() || action->needs_machine != is_valid_name(machine.name)) {
    return report_error(kExitUsage, "invalid arguments: only the set-up program runs 'records'");
  }
  const Result<void> result = action->run(context.etcd, machine);
  return result ? kExitOk : report_failure("", result.error());
}

}  // namespace

Command records_command() {
  Command command("records", "Access the pool's keys for the set-up commands");
  command.notes = "This interface is internal, and may change in any version.\n";
  command.examples = {"vxenstored-replicate records machines"};
  RecordsOptions& options = command.runs<RecordsOptions>(run);
  command.add("ACTION", &options.action, "Perform this action").required();
  command.add("MACHINE", &options.machine, "Apply it to this line of 'machines'");
  command.handles_signals = true;
  return command;
}

}  // namespace vxs::replication
