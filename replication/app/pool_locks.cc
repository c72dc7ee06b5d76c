// `vxs pool locks` and `vxs pool release`: the administrator's commands for the disk locks.
#include <fmt/format.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <ctime>

#include "daemon/client/pool_queries.hh"
#include "daemon/client/query/queries.hh"
#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/fence_command.hh"
#include "replication/leader/ha_keys.hh"
#include "replication/locks/release.hh"
#include "replication/pool/members.hh"
#include "replication/vms/vm_entry.hh"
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
  if (!json)
    return fmt::print(
        "{}", Table(kLockLayout)
                  .line(holder.vm, holder.host, state, format_lock_time(holder.since), disk));
  fmt::print("{}", json_line("disk_lock", {{"disk", disk},
                                           {"host", holder.host},
                                           {"vm", holder.vm},
                                           {"uuid", holder.uuid},
                                           {"state", state},
                                           {"lock_time", format_timestamp(holder.since)}}));
}

/// Returns the revision of the latest heartbeat from the host's mirror or its part of the HA store.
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

Result<void> fence_member(Etcd& etcd, const ReleaseOptions& options) {
  if (options.fence.empty()) return rejected("[replication] has no fence command", kFenceByHand);
  const std::vector<Member> members = VXS_TRY(read_members(etcd));
  if (find_member(members, options.host) == nullptr) {
    return rejected("it is not a member of the pool, so it cannot be fenced", kFenceByHand);
  }
  fmt::print(stderr, "Fencing {}\n", options.host);
  const Result<void> fenced = run_fence_command(options.fence, options.host, options.fence_timeout);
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

}  // namespace

int run(Context& context, const LocksOptions& options) {
  const auto locks = read_pool_locks(context.etcd);
  if (!locks) return context.report_failure("cannot list the locks: ", locks.error());
  std::vector<std::string> problems;
  if (locks->blocked)
    problems.push_back("the list may be incomplete: " + locks->blocked.value_or(""));
  if (!options.json && locks->table.empty()) {
    fmt::print(stderr, "no disks are locked\n");
  } else if (!options.json) {
    fmt::print("{}", Table(kLockLayout).heading());
  }
  for (const auto& [key, holders] : locks->table) {
    if (!holders) {
      problems.push_back(error_lines(malformed_lock(key)));
      continue;
    }
    const std::string disk = protocol::escaped(key);
    for (const Holder& holder : *holders) print_holder(disk, holder, options.json);
    if (has_two_writers(*holders)) problems.push_back("disk " + disk + " has several writers");
  }
  for (const std::string& problem : problems) context.report_error(kExitRefused, problem);
  return problems.empty() ? kExitOk : kExitRefused;
}

int run(Context& context, const ReleaseOptions& options) {
  const std::string prefix = fmt::format("cannot release the locks of {}: ", options.host);
  const auto machine = context.options.machine();
  if (!machine) return context.report_failure(prefix, machine.error());
  ReleaseRequest request{.host = options.host, .disk = options.disk};
  std::vector<std::string> subjects;
  request.on_released = [&subjects](const std::string& disk, const Holder& holder) {
    print_release(disk, holder);
    subjects.push_back(fmt::format("vm={} disk={} state={} uuid={}", holder.vm, disk,
                                   holder_state_name(holder.state), holder.uuid));
  };
  const char* fencing = options.already_fenced ? "already-fenced" : "no";
  if (!options.already_fenced) {
    request.fence = [&] {
      fencing = "fence-command";
      return fence_member(context.etcd, options);
    };
  }
  request.other_heartbeats = [&, is_first = true]() mutable {
    if (std::exchange(is_first, false))
      fmt::print(stderr, "Checking that {} sends no heartbeats\n", options.host);
    return read_service_heartbeats(context.etcd, options.host);
  };
  request.check_is_off = [&] { return check_etcd_is_off(context.etcd, options.host); };
  const Result<bool> was_awaited = release_host(context.etcd, *machine, request);
  if (was_awaited.value_or(false)) subjects.emplace_back("disk=unreported");
  if (const auto recorded = record_release(context.options, options.host, fencing, subjects);
      !recorded) {
    fmt::print(stderr, "warning: cannot record the release in this host's history: {}\n",
               error_lines(recorded.error()));
  }
  if (!was_awaited) return context.report_failure(prefix, with_outage_advice(was_awaited.error()));
  if (*was_awaited) fmt::print("New locks no longer wait for {}\n", options.host);
  return kExitOk;
}

}  // namespace vxs::replication
