// `vxs pool locks`, `release` and `confirm`: the administrator's commands for the disk locks.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <ctime>

#include "daemon/client/pool_queries.hh"
#include "daemon/client/query/queries.hh"
#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/fence_command.hh"
#include "replication/app/stores.hh"
#include "replication/ha/ha_keys.hh"
#include "replication/ha/service/serve_options.hh"
#include "replication/locks/confirmation.hh"
#include "replication/locks/release.hh"
#include "replication/pool/members.hh"
#include "store/base/error_text.hh"
#include "store/base/json/json_line.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/table.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

constexpr const char* kLockLayout = "{VM:<20} {HOST:<16} {STATE:<8} {SINCE:<16} {DISK}\n";
constexpr const char* kFenceByHand =
    "power the host off, and then repeat this command with --already-fenced";

void print_holder(const std::string& disk, const Holder& holder, bool json) {
  const std::string state(holder_state_name(holder.state));
  const bool is_draining = !holder.draining.empty();
  if (!json)
    return fmt::print(
        "{}", Table(kLockLayout)
                  .line(holder.vm, holder.host, is_draining ? std::string("draining") : state,
                        format_lock_time(holder.since), disk));
  fmt::print("{}", json_line("disk_lock", {{"disk", disk},
                                           {"host", holder.host},
                                           {"vm", holder.vm},
                                           {"uuid", holder.uuid},
                                           {"state", state},
                                           {"draining", is_draining},
                                           {"lock_time", format_timestamp(holder.since)}}));
}

/// Returns the revision of the latest heartbeat from the host's agent or its part of the HA store.
Result<std::int64_t> read_service_heartbeats(Etcd& etcd, const std::string& host) {
  const std::string store = ServeOptions().store;
  const std::array requests{ReadRequest{.from = leader_key_name(host)},
                            ReadRequest{.from = leader_key_name(store)}, reports_request(store)};
  const std::vector<Page> pages = VXS_TRY(etcd.read_batch(requests));
  std::int64_t latest = 0;
  for (const Page& page : std::span(pages).first(2)) {
    if (page.keys.empty()) continue;
    const auto key = parse_leader_key(page.keys.front().value);
    if (key && key->host == host) latest = std::max(latest, page.keys.front().revision);
  }
  for (const MemberReport& report : parse_reports(pages.back())) {
    if (report.host == host) latest = std::max(latest, report.revision);
  }
  return latest;
}

/// Fails only if an etcd member responds that has both the name and the address of the host.
Result<void> check_etcd_is_off(Etcd& etcd, const std::string& name) {
  const auto members = read_members(etcd);
  const auto health = etcd.health();
  if (!members || !health) {
    fmt::print(stderr, "warning: cannot check whether {} still runs etcd: {}\n", name,
               (members ? health.error() : members.error()).text());
    return {};
  }
  const Member* const host = find_member(*members, name);
  if (host == nullptr) return {};
  const std::string address =
      fmt::format("//{}:", host->address.substr(0, host->address.rfind(':')));
  for (const EtcdMemberHealth& server : health->members) {
    if (!server.is_running || server.member.name != name) continue;
    for (const std::string& url : server.member.urls) {
      if (url.find(address) == std::string::npos) continue;
      return rejected(fmt::format("its etcd member responds at {}, so its VMs may be running",
                                  protocol::escaped(url)),
                      "check the host's name; power the host off");
    }
  }
  return {};
}

/// Fails if the machine still runs a member of another cluster, as from before a restore.
Result<void> check_has_no_other_cluster(Etcd& etcd, const std::string& name) {
  const LockView view = VXS_TRY(read_lock_view(etcd, name));
  std::vector<EtcdMember> servers = etcd_machines(view);
  std::erase_if(servers, [&name](const EtcdMember& server) { return server.name != name; });
  if (servers.empty()) return {};
  for (const EtcdReply& reply : etcd.probe(servers)) {
    if (!reply.is_separate || !reply.is_from(servers.back())) continue;
    return rejected(name + " is running, and replies from another etcd cluster",
                    rejoin_advice(view, {name}));
  }
  return {};
}

Result<void> fence_member(Etcd& etcd, const std::string& host, const ReleaseOptions& options) {
  if (options.fence.empty()) return rejected("[replication] has no fence command", kFenceByHand);
  const std::vector<Member> members = VXS_TRY(read_members(etcd));
  if (find_member(members, host) == nullptr) {
    return rejected("it is not a member of the pool, so it cannot be fenced", kFenceByHand);
  }
  fmt::print(stderr, "Fencing {}\n", host);
  const Result<void> fenced = run_fence_command(options.fence, host, options.fence_timeout);
  return fenced ? fenced : rejected(fenced.error().message, kFenceByHand);
}

void print_release(const std::string& disk, const Holder& holder) {
  fmt::print("Released {}\n", protocol::escaped(disk));
  if (!holder.is_saved()) return;
  fmt::print(stderr,
             "warning: the saved image of {} on {} is now invalid. Delete it: restoring it could "
             "corrupt the disk\n",
             holder.vm, holder.host);
}

/// Returns the user who has logged in, also after sudo.
std::string login_name() {
  auto uid = parse_integer<uid_t>(trim(read_text("/proc/self/loginuid").value_or("")));
  if (!uid || *uid == static_cast<uid_t>(-1)) uid = ::getuid();
  const passwd* const user = ::getpwuid(*uid);
  return user != nullptr ? user->pw_name : std::to_string(*uid);
}

/// Writes one record for each subject to this host's Xenstore. `fencing` never quotes the fence
/// command, which may contain a password.
Result<void> record_release(const Options& options, const std::string& host, const char* fencing,
                            const std::vector<std::string>& subjects) {
  if (subjects.empty()) return {};
  const config::Config daemon = VXS_TRY(options.daemon_config());
  const std::string author = fmt::format("fenced={} by={}@{} time={}", fencing, login_name(),
                                         options.name, format_timestamp(std::time(nullptr)));
  for (const std::string& subject : subjects) {
    VXS_TRY(client::write_node(daemon.socket_path, client::kReleaseNode,
                               fmt::format("host={} {} {}", host, subject, author)));
  }
  const client::Status status = VXS_TRY(client::query_daemon_status(daemon.socket_path));
  if (status.history_state == client::HistoryState::kOk) return {};
  return rejected("the history is not being recorded", "run 'vxs status'");
}

/// The arguments of record_release() for one host.
struct ReleaseRecord {
  const char* fencing = "no";
  std::vector<std::string> subjects;
};

/// The request fills in `record`. All arguments must outlive it.
ReleaseRequest make_release_request(Etcd& etcd, const std::string& host,
                                    const ReleaseOptions& options, ReleaseRecord& record) {
  ReleaseRequest request{.host = host, .disk = options.disk};
  request.on_released = [&record](const std::string& disk, const Holder& holder) {
    print_release(disk, holder);
    record.subjects.push_back(fmt::format("vm={} disk={} state={} uuid={}", holder.vm, disk,
                                          holder_state_name(holder.state), holder.uuid));
  };
  request.on_kept = [](const std::string& disk, const Holder& holder) {
    const std::string name = protocol::escaped(disk);
    const Error note{
        .message = fmt::format("Kept {}, which is {}", name, describe_holder(holder)),
        .hint = fmt::format("to give up the image, run 'vxs pool release {} --disk {}'",
                            holder.host, name)};
    fmt::print(stderr, "{}\n", error_lines(note));
  };
  if (options.already_fenced) {
    record.fencing = "already-fenced";
  } else {
    request.fence = [&] {
      record.fencing = "fence-command";
      return fence_member(etcd, host, options);
    };
  }
  request.other_heartbeats = [&, is_first = true]() mutable {
    if (std::exchange(is_first, false))
      fmt::print(stderr, "Checking that {} sends no heartbeats\n", host);
    return read_service_heartbeats(etcd, host);
  };
  request.check_is_off = [&]() -> Result<void> {
    VXS_TRY(check_etcd_is_off(etcd, host));
    return check_has_no_other_cluster(etcd, host);
  };
  return request;
}

int report_outage(const Context& context, const std::string& prefix, const Error& error) {
  return context.report_failure(prefix, with_outage_advice(error, context.options.uses_own_etcd()));
}

}  // namespace

int run(Context& context, const LocksOptions& options) {
  const auto locks = read_pool_locks(context.etcd);
  if (!locks) return context.report_failure("cannot list the locks: ", locks.error());
  const Result<void> current = check_list_is_current(context);
  std::vector<std::string> problems;
  std::vector<Error> notes;
  if (current && locks->blocked)
    problems.push_back("the list may be incomplete: " + locks->blocked.value_or(""));
  if (!options.json && !locks->table.empty()) {
    fmt::print("{}", Table(kLockLayout).heading());
  } else if (!options.json && current && !locks->blocked) {
    fmt::print(stderr, "no disks are locked\n");
  }
  for (const auto& [key, holders] : locks->table) {
    if (!holders) {
      problems.push_back(error_lines(malformed_lock(key)));
      continue;
    }
    const std::string disk = protocol::escaped(key);
    for (const Holder& holder : *holders) {
      print_holder(disk, holder, options.json);
      if (holder.draining.empty()) continue;
      notes.push_back({.message = fmt::format("disk {} is {}", disk, describe_holder(holder)),
                       .hint = holder_advice(disk, holder)});
    }
    if (has_two_writers(*holders)) problems.push_back("disk " + disk + " has several writers");
  }
  (void)std::fflush(stdout);  // The notes refer to the table, also in a pipe.
  for (const Error& note : notes) context.report_error(kExitOk, note);
  for (const std::string& problem : problems) context.report_error(kExitRefused, problem);
  if (!current) return context.report_error(kExitUnavailable, current.error());
  return problems.empty() ? kExitOk : kExitRefused;
}

int run(Context& context, const ReleaseOptions& options) {
  const std::string prefix =
      fmt::format("cannot release the locks of {}: ", fmt::join(options.hosts, ", "));
  const auto machine = context.options.machine();
  if (!machine) return context.report_failure(prefix, machine.error());
  std::map<std::string, ReleaseRecord> records;
  std::vector<ReleaseRequest> requests;
  for (const std::string& host : options.hosts) {
    if (!records.contains(host))
      requests.push_back(make_release_request(context.etcd, host, options, records[host]));
  }
  const auto awaited = release_hosts(context.etcd, *machine, requests);
  for (auto& [host, record] : records) {
    if (awaited && awaited->contains(host)) record.subjects.emplace_back("disk=unreported");
    const auto recorded = record_release(context.options, host, record.fencing, record.subjects);
    if (recorded) continue;
    fmt::print(stderr, "warning: cannot record the release in this host's history: {}\n",
               error_lines(recorded.error()));
  }
  if (!awaited) return report_outage(context, prefix, awaited.error());
  if (!awaited->empty()) fmt::print("New locks no longer wait for {}\n", fmt::join(*awaited, ", "));
  return kExitOk;
}

int run(Context& context, const ConfirmOptions& options) {
  Signals::unblock();
  const char* const prefix =
      options.is_restored ? "cannot adopt the cluster: " : "cannot confirm: ";
  const auto machine = context.options.machine();
  if (!machine) return context.report_failure(prefix, machine.error());
  const auto timeout = LockOptions().timeout;
  const auto recorded = retry_for(timeout, [&] {
    return (options.is_restored ? adopt_by_hand : confirm_by_hand)(context.etcd, *machine);
  });
  if (!recorded) return report_outage(context, prefix, recorded.error());
  if (options.is_restored) {
    fmt::print("{} has left its previous etcd cluster, and adopted the restored one\n",
               machine->host);
  } else {
    fmt::print("The etcd cluster is confirmed on {}\n", machine->host);
  }
  // The heartbeat confirms the waiting machines, even if this one's service is stopped.
  const auto sent = retry_for(timeout, [&]() -> Result<LockSyncResult> {
    const LockView view = VXS_TRY(read_lock_view(context.etcd, machine->host));
    HostLocks locks(context.etcd, *machine, context.options.locks.interval);
    return view.has_witness(machine->host) ? locks.sync_witness() : locks.sync({});
  });
  return sent ? kExitOk : context.report_failure("cannot send a heartbeat: ", sent.error());
}

Command pool_locks_command() {
  Command command = Command::of_pool("locks");
  command.examples = {"vxs pool locks --json"};
  command.action = [](Context& context) {
    return run(context, LocksOptions{.json = context.options.json});
  };
  return command;
}

Command pool_release_command() {
  Command command = Command::of_pool("release");
  command.examples = {
      "vxs pool release host-a                   Fence host-a and release its locks",
      "vxs pool release host-a --already-fenced  Release the locks of a dead host"};
  ReleaseOptions& options = command.runs<ReleaseOptions>(run);
  command.add("HOST", name_parser(options.hosts), "Release the locks of these hosts")
      .many()
      .required();
  // An empty value, as from an unset shell variable, must not select all disks.
  const auto is_disk = [](std::string_view disk) { return !disk.empty(); };
  command
      .add("--disk", cli11::text_parser(options.disk, is_disk, "a disk's identity"),
           "Release only this disk (see 'vxs pool locks')")
      .takes("DISK");
  command.add("--already-fenced", &options.already_fenced,
              "Do not run the fence command; use only if the host is known to be powered off");
  command
      .add_setting("--fence", "replication.fence",
                   "Power off the host with COMMAND; {host} expands to its name")
      .takes("COMMAND");
  command
      .add_setting("--fence-timeout", "replication.fence-timeout",
                   "Kill the fence command after this long (default: 60s)")
      .takes("DURATION");
  command.prepare = [&options](Options& common) -> Result<void> {
    options.fence = common.pool.fence;
    options.fence_timeout = common.pool.fence_timeout;
    return {};
  };
  return command;
}

Command pool_confirm_command() {
  Command command = Command::of_pool("confirm");
  command.notes = "Without --restored, first check that the pool was not restored anywhere.\n";
  command.examples = {
      "vxs pool confirm             Continue in the cluster that this host has joined",
      "vxs pool confirm --restored  Leave that cluster for the restored one"};
  ConfirmOptions& options = command.runs<ConfirmOptions>(run);
  command.add("--restored", &options.is_restored,
              "Adopt a restored cluster of your own etcd instead");
  command.handles_signals = true;
  return command;
}

}  // namespace vxs::replication
