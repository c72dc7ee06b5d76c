#include "replication/health/host_checks.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "store/base/plural.hh"
#include "store/base/version.hh"

namespace vxs::replication {
namespace {

std::string rejoin_commands(const PoolContents& pool, const Member& member) {
  if (is_registered_by_hand(pool.locks.machines, member.name))
    return "'vxs pool confirm --restored' on that host, with this cluster in its [replication]";
  return fmt::format("'vxs pool add {} {}' in this cluster, and then 'vxs pool join' on that host",
                     member.name, member.address.substr(0, member.address.rfind(':')));
}

/// Reports a host whose silence a restore of etcd explains. Returns false for any other host.
bool add_host_apart(const PoolContents& pool, const Member& member, bool is_running,
                    client::PoolStatus& status) {
  if (is_running) {
    status.add("pool-misconfigured",
               member.name + " is running, but does not use this etcd cluster.",
               fmt::format("Do not start its VMs elsewhere. If the pool was last restored in that "
                           "host's cluster, {} there. Otherwise, run {}.",
                           is_registered_by_hand(pool.locks.machines, member.name)
                               ? "move this machine"
                               : "add and join this machine",
                           rejoin_commands(pool, member)));
    return true;
  }
  if (!pool.locks.awaited.contains(member.name)) return false;
  status.add(
      "pool-host-down",
      fmt::format(
          "The state of {} is unknown: it has yet to connect to this new or restored etcd cluster.",
          member.name),
      fmt::format("It may still be running VMs. If it is up, run {}. {}.",
                  rejoin_commands(pool, member), release_advice(pool.locks.awaited)));
  return true;
}

void add_host_down(const PoolContents& pool, const PoolStore& host, const std::string& state,
                   client::PoolStatus& status) {
  const Member* const member = find_member(pool.members, host.name);
  if (member == nullptr ||
      add_host_apart(pool, *member, is_running_apart(pool.locks, host), status))
    return;
  std::uint64_t locks = 0, saved_locks = 0;
  for (const auto& [disk, holders] : pool.locks.table) {
    bool is_held = false, is_written = false;
    for (const Holder& holder : holders.value_or(Holders{})) {
      if (holder.host != host.name) continue;
      is_held = true;
      is_written = is_written || !holder.is_saved();
    }
    if (is_held) ++locks;
    if (is_held && !is_written) ++saved_locks;
  }
  std::string remedy =
      fmt::format("run 'vxs pool release {}' before you start its VMs elsewhere", host.name);
  if (locks == 0) {
    remedy = fmt::format("repair it or run 'vxs pool remove {}'", host.name);
  } else if (locks == saved_locks) {
    remedy = fmt::format(
        "repair it, or give up its saved VMs with 'vxs pool release {} --disk DISK'", host.name);
  }
  status.add("pool-host-down",
             fmt::format("{} {}. It last listed {}, and holds {}.", host.name, state,
                         plural(host.vms.size(), "VM"), plural(locks, "disk lock")),
             fmt::format("It may still be running VMs. Check the host and its "
                         "vxenstored-replicate.service. If it is dead, {}.",
                         remedy));
}

/// Returns whether the host is sending heartbeats. If the time in `key` is not current, either the
/// host is down or a clock is wrong.
bool check_heartbeat(const PoolContents& pool, const PoolStore& host, const LeaderKey& key,
                     ChangeTracker& tracker, client::PoolStatus& status) {
  if (key.state == LeaderKey::State::kStopped) {
    add_host_down(pool, host, "has stopped its service", status);
    return false;
  }
  const std::int64_t age = host.read_at - parse_timestamp(key.time).value_or(0);
  if (std::abs(age) <= kUnreachableAfterSeconds) return true;
  const auto verdict = tracker.observe("host " + host.name, key.heartbeat, std::chrono::seconds(3));
  if (verdict == ChangeTracker::Verdict::kUnchanged) {
    add_host_down(pool, host, "has sent no heartbeat since " + key.time, status);
  }
  if (verdict != ChangeTracker::Verdict::kChanging) return false;
  status.add("pool-misconfigured",
             fmt::format("The clock of {} is {} {} this host's.", host.name,
                         format_age(std::abs(age)), age > 0 ? "behind" : "ahead of"),
             "Hosts may be listed in the wrong state, and certificates may be rejected. Check NTP "
             "on both hosts.");
  return true;
}

void check_membership(const PoolContents& pool, client::PoolStatus& status) {
  if (pool.members.empty()) {
    status.add("pool-misconfigured", "The pool has no members.",
               "Check the endpoints in [replication], or run 'vxs pool create'.");
  }
  for (const Member& member : pool.members) {
    if (member.address.empty()) {
      status.add(
          "pool-misconfigured", fmt::format("Member {} has no valid address.", member.name),
          fmt::format("Run 'etcdctl put {} address=ADDRESS'.", member_key_name(member.name)));
    }
    if (std::ranges::count(pool.stores, member.name, &PoolStore::name) == 0 &&
        !add_host_apart(pool, member, false, status)) {
      status.add("pool-host-down", fmt::format("{} has never sent a heartbeat.", member.name),
                 "Run 'vxs pool join' or start vxenstored-replicate.service on it, or remove it "
                 "with 'vxs pool remove'.");
    }
  }
}

/// Includes the members that are down, because they can return with their old release.
void check_versions(const PoolContents& pool, client::PoolStatus& status) {
  for (const PoolStore& host : pool.stores) {
    if (find_member(pool.members, host.name) == nullptr) continue;
    if (check_supported_version(host.xenstore.version)) continue;
    status.add(
        "pool-misconfigured",
        fmt::format("{} has an unsupported release, older than {}.", host.name, kPreviousRelease),
        fmt::format("Disk locks are at risk. Upgrade it to {} first, or run 'vxs pool "
                    "remove {}'.",
                    kPreviousRelease, host.name));
  }
}

void check_duplicate_names(const PoolLocks& locks, ChangeTracker& tracker,
                           client::PoolStatus& status) {
  std::map<std::string, int> machines;
  for (const LockReport& report : locks.reports) {
    if (std::ranges::count(locks.reports, report.host, &LockReport::host) == 1) continue;
    const auto verdict = tracker.observe(report.key(), static_cast<std::uint64_t>(report.revision),
                                         2 * report.interval);
    if (verdict != ChangeTracker::Verdict::kChanging || ++machines[report.host] != 2) continue;
    status.add(
        "pool-misconfigured", fmt::format("Several machines have the name {}.", report.host),
        "Only one of them can list its VMs. Add the others to the pool under their own names.");
  }
}

/// Returns the time after which a member of an HA store that writes nothing is considered stopped.
ChangeTracker::Duration ha_silence_limit(const LeaderKey& key) {
  return 2 * std::chrono::milliseconds(std::clamp<std::uint64_t>(key.ttl_ms, 1500, 600'000));
}

void check_ha_copy(const PoolContents& pool, const std::string& store, const LeaderKey& key,
                   const std::string& host, client::PoolStatus& status) {
  if (!pool.ha_copies.contains(store)) return;
  std::string cause;
  for (const auto& [author, report] : pool.ha_copies.at(store)) {
    if (report.term != key.term) continue;
    if (author == host && !report.error.empty()) cause = report.error;
    if (cause.empty() && report.stalled.contains(host)) cause = "it has stopped advancing";
  }
  if (cause.empty()) return;
  status.add(
      "copy-stale",
      fmt::format("The history of HA store '{}' on {} is stale: {}.", store, host, cause),
      fmt::format("A failover may leave a gap. See 'journalctl -u vxenstored-ha' on {}.", host));
}

void check_standbys(const PoolContents& pool, const std::string& store, const LeaderKey& key,
                    ChangeTracker& tracker, client::PoolStatus& status) {
  bool has_standby = false;
  for (const MemberReport& report : pool.standbys.at(store)) {
    if (report.host == key.host || find_member(pool.members, report.host) == nullptr) continue;
    const std::string standby = fmt::format("Standby {} of HA store '{}'", report.host, store);
    const std::string advice = fmt::format("See 'journalctl -u vxenstored-ha' on {}.", report.host);
    if (tracker.observe(standby, static_cast<std::uint64_t>(report.revision),
                        ha_silence_limit(key)) == ChangeTracker::Verdict::kUnchanged) {
      status.add("ha-degraded", standby + " has stopped.",
                 fmt::format("{} If you have disabled it, run 'etcdctl del {}{}'.", advice,
                             reports_request(store).from, report.host));
      continue;
    }
    check_ha_copy(pool, store, key, report.host, status);
    if (!report.obstacle.empty()) {
      status.add("ha-degraded",
                 fmt::format("{} cannot become the leader: {}.", standby, report.obstacle), advice);
    } else if (report.cannot_reach_leader || report.was_unreachable) {
      status.add(
          "ha-degraded",
          standby + (report.cannot_reach_leader ? " cannot reach the leader."
                                                : " was unreachable while it was the leader."),
          "Check the members' addresses, firewalls and certificates. " + advice);
    } else {
      has_standby = true;
    }
  }
  if (has_standby) return;
  status.add(
      "ha-degraded", fmt::format("HA store '{}' has no working standby.", store),
      fmt::format("It stops if {} fails. Run vxenstored-ha.service on another member.", key.host));
}

}  // namespace

bool is_running_apart(const PoolLocks& locks, const PoolStore& host) {
  return std::ranges::any_of(locks.reports, [&host](const LockReport& report) {
    return report.host == host.name && !report.error.empty() &&
           std::abs(host.read_at - report.time) <= kUnreachableAfterSeconds;
  });
}

std::string service_log_advice(const std::string& host) {
  return fmt::format("See 'journalctl -u vxenstored-replicate' on {}.", host);
}

std::vector<PoolStore> check_hosts(const PoolContents& pool, ChangeTracker& tracker,
                                   client::PoolStatus& status) {
  check_membership(pool, status);
  check_versions(pool, status);
  check_duplicate_names(pool.locks, tracker, status);
  std::vector<PoolStore> live;
  std::uint64_t members_up = 0;
  for (const PoolStore& store : pool.stores) {
    if (!store.error.empty()) {
      status.add_failed_check(store.name, store.error,
                              "Check that all hosts run the same version.");
    }
    if (!store.leader || !is_agent(store.leader->state)) continue;
    if (!check_heartbeat(pool, store, *store.leader, tracker, status)) continue;
    live.emplace_back(store).read_at = parse_timestamp(store.leader->time).value_or(0);
    if (find_member(pool.members, store.name) != nullptr) {
      ++members_up;
    } else {
      status.add("pool-misconfigured", not_a_member(store.name) + ".",
                 "It is sending heartbeats, but cannot lock disks.");
    }
  }
  status.hosts = pool.members.size();
  status.hosts_up = members_up;
  return live;
}

void check_ha_stores(const PoolContents& pool, ChangeTracker& tracker, client::PoolStatus& status) {
  for (const PoolStore& store : pool.stores) {
    if (!store.is_ha_store()) continue;
    const LeaderKey& key = *store.leader;
    const std::string subject = fmt::format("HA store '{}'", store.name);
    if (key.state == LeaderKey::State::kRecovering || pool.locks.is_restoring) {
      status.add("ha-degraded", subject + " is suspended, because etcd has lost data.",
                 fmt::format("Run 'vxs pool recover --store {}'.", store.name));
    } else if (key.state != LeaderKey::State::kServing ||
               tracker.observe(subject, key.heartbeat, ha_silence_limit(key)) ==
                   ChangeTracker::Verdict::kUnchanged) {
      status.add("ha-degraded",
                 fmt::format("No host serves {}; its latest leader is {}.", subject, key.host),
                 "Its requests fail; VMs and disk locks are unaffected. See 'journalctl -u "
                 "vxenstored-ha' on each member.");
    } else {
      check_standbys(pool, store.name, key, tracker, status);
    }
  }
}

}  // namespace vxs::replication
