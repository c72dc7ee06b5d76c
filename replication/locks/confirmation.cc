#include "replication/locks/confirmation.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cerrno>

#include "protocol/escape.hh"
#include "replication/etcd/fields.hh"
#include "store/base/replace_file.hh"

namespace vxs::replication {
namespace {

struct Confirmation {
  std::string boot_id;
  std::uint64_t cluster = 0;  ///< that the machine has joined; 0 before its first contact
  std::int64_t since = 0;     ///< heartbeats after this revision confirm it; 0 if not read yet
  bool is_confirmed = false;
  friend bool operator==(const Confirmation&, const Confirmation&) = default;
};

Result<Confirmation> read_confirmation(Env& env, const Machine& machine) {
  const auto parse = [](std::string_view text) -> std::optional<Confirmation> {
    FieldReader fields(trim(text));
    Confirmation record{fields.word("boot"), fields.number<std::uint64_t>("cluster"),
                        fields.number<std::int64_t>("since"), fields.number<int>("confirmed") == 1};
    if (!fields.is_valid()) return std::nullopt;
    return record;
  };
  const auto record = VXS_TRY(read_state_file(env, machine.run_dir + "/confirmation", parse,
                                              "makes this machine wait as after a boot"));
  return record && record->boot_id == machine.boot_id ? *record : Confirmation();
}

Result<std::optional<std::uint64_t>> read_joined_cluster(Env& env, const Machine& machine) {
  const auto parse = [](std::string_view text) { return parse_integer<std::uint64_t>(trim(text)); };
  return read_state_file(env, machine.state_dir + "/cluster", parse,
                         "may let this machine use an obsolete etcd cluster");
}

/// Returns the first record of a boot.
Result<Confirmation> initial_confirmation(Env& env, const Machine& machine) {
  const auto joined = VXS_TRY(read_joined_cluster(env, machine));
  if (joined) return Confirmation{machine.boot_id, *joined};
  // A machine that has used a cluster is bound to it, even if a full disk prevented that record.
  const LocalLocks local = VXS_TRY(update_local_locks(machine));
  return Confirmation{machine.boot_id, local.last_seen.cluster.id};
}

Result<Confirmation> update_confirmation_files(const Machine& machine,
                                               const std::function<void(Confirmation&)>& change) {
  const Descriptor mutex = VXS_TRY(lock_local_files(machine, ".confirmation-lock"));
  Env& env = *machine.env;
  const Confirmation stored = VXS_TRY(read_confirmation(env, machine));
  Confirmation record = stored;
  if (record.boot_id.empty()) record = VXS_TRY(initial_confirmation(env, machine));
  const std::uint64_t previous = record.cluster;
  change(record);
  if (record == stored) return record;
  if (record.cluster != previous || record.is_confirmed) {
    const auto written =
        write_state_file(env, machine.state_dir + "/cluster", fmt::format("{}\n", record.cluster));
    // A full disk must not stop the VMs, unless a reboot would bring another cluster back.
    if (previous != 0 && record.cluster != previous) VXS_TRY(written);
  }
  VXS_TRY(
      write_state_file(env, machine.run_dir + "/confirmation",
                       fmt::format("boot={} cluster={} since={} confirmed={:d}\n", record.boot_id,
                                   record.cluster, record.since, record.is_confirmed)));
  return record;
}

Result<Confirmation> update_confirmation(const Machine& machine,
                                         const std::function<void(Confirmation&)>& change) {
  Result<Confirmation> record = update_confirmation_files(machine, change);
  if (!record) record.error().kind = Error::Kind::kDamaged;
  return record;
}

/// Records a contact with the cluster of `seen`. The very first contact counts as joining.
Result<Confirmation> record_contact(const Machine& machine, const Observation& seen) {
  return update_confirmation(machine, [&seen](Confirmation& record) {
    if (record.cluster == 0) record.cluster = seen.cluster.id;
    if (record.cluster == seen.cluster.id && record.since == 0) record.since = seen.revision;
  });
}

Result<void> record_confirmation(const Machine& machine, std::uint64_t cluster) {
  const Confirmation updated =
      VXS_TRY(update_confirmation(machine, [cluster](Confirmation& record) {
        if (record.cluster == cluster) record.is_confirmed = true;
      }));
  if (updated.cluster == cluster) return {};
  return io_error("this machine has just joined another etcd cluster");
}

/// The replies of a cluster's etcd machines: its voting members, and those that the pool registers.
struct RollCall {
  std::set<std::string> absent;     ///< the names of those that have not replied from the cluster
  std::set<std::string> elsewhere;  ///< those among them that have replied from another one
};

Result<RollCall> call_etcd_machines(Etcd& etcd, const LockView& view) {
  const std::vector<EtcdMember> machines = etcd_machines(view);
  if (machines.empty()) return io_error("etcd lists no voting members");
  const std::vector<EtcdReply> replies = etcd.probe(machines);
  RollCall result;
  for (const EtcdMember& machine : machines) {
    const std::string name = protocol::escaped(machine.name);
    bool is_present = false;
    for (const EtcdReply& reply : replies) {
      if (!reply.is_from(machine)) continue;
      if (reply.is_separate || reply.cluster != view.observation.cluster.id) {
        result.elsewhere.insert(name);
      } else {
        is_present = true;
      }
    }
    if (!is_present || result.elsewhere.contains(name)) result.absent.insert(name);
  }
  return result;
}

/// Returns the advice for moving the machine to a restored cluster that it does not reach yet.
const char* move_advice(const LockView& view, const Machine& machine) {
  return is_registered_by_hand(view.machines, machine.host)
             ? "stop the old etcd servers, list only the restored ones in [replication], and run "
               "'vxs pool confirm --restored' here"
             : "run 'vxs pool add NAME ADDRESS' in the restored pool, and 'vxs pool join' here";
}

Error unconfirmed_error(const RollCall& machines, const LockView& view, const Machine& machine) {
  const std::string prefix = "the etcd cluster is not confirmed since this machine's boot or join";
  const bool is_by_hand = is_registered_by_hand(view.machines, machine.host);
  if (!machines.elsewhere.empty()) {
    return {.code = EBUSY,
            .message = fmt::format("{}: another cluster replies on {}", prefix,
                                   fmt::join(machines.elsewhere, ", ")),
            .hint = fmt::format(
                "if the pool was restored there, {}. If that cluster is obsolete or abandoned, {} "
                "there, and erase its data",
                move_advice(view, machine),
                is_by_hand ? "stop etcd" : "run 'systemctl disable --now vxenstored-etcd'")};
  }
  return {.code = EBUSY,
          .message =
              fmt::format("{}: no reply from etcd on {}", prefix, fmt::join(machines.absent, ", ")),
          .hint = fmt::format("start etcd there, or check that the pool was not restored {} and "
                              "then run 'vxs pool confirm'. If it was restored, {}",
                              is_by_hand ? "anywhere" : "there", move_advice(view, machine))};
}

Error not_joined_error(const LockView& view, const Machine& machine) {
  return {.code = EBUSY,
          .message = "this machine has not joined the etcd cluster that replies",
          .hint = fmt::format(
              "if the pool was restored to that cluster, {}. Otherwise, stop that cluster",
              is_registered_by_hand(view.machines, machine.host)
                  ? "run 'vxs pool confirm --restored' here"
                  : move_advice(view, machine))};
}

/// Makes a waiting machine's error final, so that a command does not retry.
auto refuse_by_hand(const Error& error) { return rejected(error.message, error.hint); }

Result<void> check_no_machine_is_elsewhere(Etcd& etcd, const LockView& view,
                                           const Machine& machine) {
  const RollCall machines = VXS_TRY(call_etcd_machines(etcd, view));
  if (machines.elsewhere.empty()) return {};
  return refuse_by_hand(unconfirmed_error(machines, view, machine));
}

}  // namespace

bool is_confirmed(const Machine& machine, std::uint64_t cluster) {
  const auto record = read_confirmation(*machine.env, machine);
  return record && record->is_confirmed && record->cluster == cluster;
}

Result<void> check_confirmed(Etcd& etcd, const Machine& machine, std::uint64_t cluster) {
  if (is_confirmed(machine, cluster)) return {};
  const LockView view = VXS_TRY(read_lock_view(etcd, ""));
  if (view.observation.cluster.id != cluster) return io_error(kClusterChanged);
  const Confirmation record = VXS_TRY(record_contact(machine, view.observation));
  if (record.cluster != cluster) return tl::unexpected(not_joined_error(view, machine));
  const auto confirms = [&record](const LockReport& report) {
    return report.is_confirmed && report.revision > record.since;
  };
  if (!record.is_confirmed && std::ranges::none_of(view.reports, confirms)) {
    const RollCall machines = VXS_TRY(call_etcd_machines(etcd, view));
    if (!machines.absent.empty()) return tl::unexpected(unconfirmed_error(machines, view, machine));
  }
  return record_confirmation(machine, cluster);
}

Result<void> join_cluster(const Machine& machine, std::uint64_t cluster) {
  VXS_TRY(update_confirmation(machine, [&](Confirmation& record) {
    if (record.cluster != cluster) record = {machine.boot_id, cluster};
  }));
  return {};
}

Result<void> adopt_restored_cluster(Etcd& etcd, const Machine& machine) {
  LockView view = VXS_TRY(read_lock_view(etcd, machine.host));
  LockGeneration generation = check_generation(view.generation, view.observation, {});
  // An open generation of this cluster shows that the other machines have completed the restore.
  if (!generation.is_open()) {
    generation.blocked_by = LockGeneration::kRestored;
    for (const PoolMachine& other : view.machines) {
      if (other.is_witness && !view.has_voter(other.name)) generation.lost_hosts.insert(other.name);
    }
  }
  VXS_TRY(write_generation(etcd, view, generation));
  VXS_TRY(join_cluster(machine, view.observation.cluster.id));
  return record_confirmation(machine, view.observation.cluster.id);
}

Result<void> confirm_by_hand(Etcd& etcd, const Machine& machine) {
  const LockView view = VXS_TRY(read_lock_view(etcd, machine.host));
  const Confirmation record = VXS_TRY(record_contact(machine, view.observation));
  if (record.cluster != view.observation.cluster.id)
    return refuse_by_hand(not_joined_error(view, machine));
  if (record.is_confirmed) return {};
  VXS_TRY(check_no_machine_is_elsewhere(etcd, view, machine));
  return record_confirmation(machine, record.cluster);
}

Result<void> adopt_by_hand(Etcd& etcd, const Machine& machine) {
  const LockView view = VXS_TRY(read_lock_view(etcd, machine.host));
  if (!is_registered_by_hand(view.machines, machine.host)) {
    return rejected("--restored is only for a pool with your own etcd",
                    fmt::format("if the pool was restored, {}. Otherwise, run 'vxs pool status'",
                                move_advice(view, machine)));
  }
  if (!view.observation.members.contains(machine.host)) return rejected(not_a_member(machine.host));
  const Confirmation record = VXS_TRY(record_contact(machine, view.observation));
  if (record.cluster == view.observation.cluster.id) {
    return rejected("this machine has already joined the etcd cluster that replies",
                    fmt::format("if the pool was restored to another cluster, {}. Otherwise, there "
                                "is nothing to adopt: run 'vxs pool status'",
                                move_advice(view, machine)));
  }
  // The cluster from before a restore is also another one, for a host that has left it.
  const LocalLocks local = VXS_TRY(update_local_locks(machine));
  if (check_generation(view.generation, view.observation, {}).is_open() &&
      (view.generation.number < local.last_seen.generation_number ||
       view.observation.cluster.id == local.last_seen.cluster.id)) {
    return rejected(
        "the etcd cluster that replies is older than the one that this machine has joined",
        fmt::format("stop the old etcd servers, and list only the restored ones in [replication]. "
                    "To abandon the restore instead, erase the restored cluster, run 'etcdctl del "
                    "{}', and repeat this command",
                    kGenerationKey));
  }
  VXS_TRY(check_no_machine_is_elsewhere(etcd, view, machine));
  return adopt_restored_cluster(etcd, machine);
}

Result<void> check_restore_is_complete(const LockView& view) {
  const LockGeneration generation = check_generation(view.generation, view.observation, {});
  if (!generation.is_restoring()) return {};
  return tl::unexpected(blocked_error(generation, view));
}

Result<Page> ConfirmedEtcd::read(const ReadRequest& query) {
  VXS_TRY(check_request());
  Page page = VXS_TRY(etcd_.read(query));
  VXS_TRY(check_reply(page.cluster));
  return page;
}

CommitResult ConfirmedEtcd::commit(const Transaction& transaction) {
  Result<void> permitted = check_request();
  if (permitted) {
    CommitResult result = etcd_.commit(transaction);
    if (result.outcome == CommitResult::Outcome::kCommitted)
      permitted = check_reply(result.cluster);
    if (permitted) return result;
  }
  return {.error = permitted.error().text(), .error_code = permitted.error().code};
}

Result<void> ConfirmedEtcd::check_request() {
  if (cluster_ != 0) return {};
  const LockView view = VXS_TRY(read_lock_view(etcd_, machine_.host));
  VXS_TRY(check_confirmed(etcd_, machine_, view.observation.cluster.id));
  VXS_TRY(check_restore_is_complete(view));
  cluster_ = view.observation.cluster.id;
  return {};
}

Result<void> ConfirmedEtcd::check_reply(std::uint64_t cluster) {
  if (cluster == cluster_ && is_confirmed(machine_, cluster)) return {};
  cluster_ = 0;
  return io_error(kClusterChanged);
}

}  // namespace vxs::replication
