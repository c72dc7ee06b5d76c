#include "replication/health/etcd_checks.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cerrno>

#include "store/base/byte_size.hh"
#include "store/base/plural.hh"

namespace vxs::replication {
namespace {

constexpr std::uint64_t kMaxEtcdUsagePercent = 70;
constexpr const char* kFreeSpaceAdvice =
    "A full etcd stops disk locks, replication and the HA store. Check that it runs with "
    "--auto-compaction-retention, and follow 'Free space in etcd' in "
    "/usr/share/doc/vxenstored/how-to/pool.md.";

constexpr const char* kNextBootWarning =
    "Until it returns or is removed, disk locks and the HA store will need 'vxs pool confirm' "
    "after "
    "the next power cut of the pool.";

struct EtcdVotes {
  std::uint64_t voters = 0, up = 0;
  [[nodiscard]] std::uint64_t quorum() const { return voters / 2 + 1; }
};

EtcdVotes count_votes(const EtcdHealth& etcd) {
  EtcdVotes votes;
  for (const EtcdMemberHealth& server : etcd.members) {
    if (server.member.is_learner) continue;
    ++votes.voters;
    if (server.error.empty()) ++votes.up;
  }
  return votes;
}

/// A successful read proves a quorum, even if this host cannot reach most of the members.
bool has_lost_quorum(const PoolSnapshot& snapshot) {
  if (snapshot.contents || snapshot.contents.error().code == EACCES) return false;
  const std::int64_t expiry = snapshot.own_report.certificate_expiry;
  if (expiry > 0 && expiry <= snapshot.time) return false;  // etcd refuses only this host
  if (!snapshot.etcd) {
    const int code = snapshot.etcd.error().code;
    return code == ECONNREFUSED || code == ETIMEDOUT || code == EHOSTDOWN;
  }
  const EtcdVotes votes = count_votes(*snapshot.etcd);
  return votes.up < votes.quorum();
}

std::string removal_command(const PoolSnapshot& snapshot, const EtcdMember& member) {
  if (snapshot.uses_own_etcd) return fmt::format("'etcdctl member remove {:x}'", member.id);
  return fmt::format("'vxs pool remove {}'", member.name.empty() ? "NAME" : member.name);
}

void check_etcd_redundancy(const PoolSnapshot& snapshot, client::PoolStatus& status) {
  const EtcdVotes votes = count_votes(*snapshot.etcd);
  for (const EtcdMemberHealth& server : snapshot.etcd->members) {
    const std::string label = etcd_member_label(server.member);
    const std::string removal = removal_command(snapshot, server.member);
    if (server.member.is_learner) {
      status.add(
          "etcd-degraded", label + " has not finished joining, and does not vote.",
          fmt::format("{}, or remove it with {}.",
                      snapshot.uses_own_etcd ? "Promote it" : "Repeat 'vxs pool join' on that host",
                      removal));
    } else if (!server.error.empty()) {
      std::string advice =
          fmt::format("Members up: {} of {}; a quorum needs {}. {} on that host.", votes.up,
                      votes.voters, votes.quorum(), etcd_log_advice(snapshot));
      if (!server.is_running)
        advice += fmt::format(" {} If it is dead, run {}.", kNextBootWarning, removal);
      status.add("etcd-degraded", fmt::format("{} is unavailable: {}.", label, server.error),
                 advice);
    }
  }
  if (votes.voters >= 3) return;
  status.add("etcd-degraded",
             fmt::format("etcd has only {}, and cannot tolerate a failure.",
                         plural(votes.voters, "voting member")),
             snapshot.uses_own_etcd
                 ? "Add members until it has three."
                 : "Add hosts or a witness with 'vxs pool add' until it has three.");
}

/// A restore leaves the other etcd machines registered, and a release does not change that.
void check_machines_outside_etcd(const PoolLocks& locks, client::PoolStatus& status) {
  for (const std::string& name : locks.outside_etcd) {
    if (locks.awaited.contains(name)) continue;  // it cannot be removed yet
    status.add(
        "etcd-degraded", name + " is registered as an etcd machine, but is not a voting member.",
        fmt::format("{0} Repeat 'vxs pool add' and 'vxs pool join' for it, or if it is dead, "
                    "run 'vxs pool remove {1}'.",
                    kNextBootWarning, name));
  }
}

void check_etcd_space(const EtcdHealth& etcd, client::PoolStatus& status) {
  const auto free_bytes = [](const EtcdMemberHealth& server) {
    return server.quota_bytes - std::min(server.quota_bytes, server.database_bytes);
  };
  const EtcdMemberHealth* fullest = nullptr;
  for (const EtcdMemberHealth& server : etcd.members) {
    if (!server.error.empty() || server.member.is_learner) continue;  // already a problem
    const std::string label = etcd_member_label(server.member);
    if (!server.size_error.empty()) {
      status.add_failed_check(
          "the database size of " + label, server.size_error,
          "etcd may fill up without a warning. Allow this host to read /metrics "
          "at the member's client URL.");
      continue;
    }
    if (fullest == nullptr || free_bytes(server) < free_bytes(*fullest)) fullest = &server;
    if (server.database_bytes <= server.quota_bytes / 100 * kMaxEtcdUsagePercent) continue;
    status.add("etcd-nearly-full",
               fmt::format("{} uses {} of its quota of {}.", label,
                           format_size(server.database_bytes), format_size(server.quota_bytes)),
               kFreeSpaceAdvice);
  }
  if (fullest == nullptr) return;
  status.etcd_database_bytes = fullest->database_bytes;
  status.etcd_quota_bytes = fullest->quota_bytes;
}

}  // namespace

const char* etcd_log_advice(const PoolSnapshot& snapshot) {
  return snapshot.uses_own_etcd ? "Check the network and etcd's log"
                                : "Check the network and 'journalctl -u vxenstored-etcd'";
}

bool check_lost_quorum(const PoolSnapshot& snapshot, client::PoolStatus& status) {
  if (!has_lost_quorum(snapshot)) return false;
  std::string cause;
  if (snapshot.etcd) {
    std::vector<std::string> errors;
    for (const EtcdMemberHealth& server : snapshot.etcd->members) {
      if (server.member.is_learner || server.error.empty()) continue;
      errors.push_back(fmt::format("{} is {}: {}", etcd_member_label(server.member),
                                   server.is_running ? "running, but unavailable" : "unreachable",
                                   server.error));
    }
    const EtcdVotes votes = count_votes(*snapshot.etcd);
    cause = fmt::format("it needs {} of {}; {}", votes.quorum(), plural(votes.voters, "member"),
                        fmt::join(errors, "; "));
  } else {
    cause = "no member replies; " + snapshot.etcd.error().text();
  }
  status.add(
      "replication-no-quorum",
      fmt::format("etcd has no quorum, as seen from this host: {}. Cannot check the pool's hosts, "
                  "VMs and locks.",
                  cause),
      fmt::format(
          "VMs keep running, but no disk can be locked and the HA store is stopped. {} on etcd's "
          "members, and start those that are down. Only if too many are lost for good, {}: see "
          "'Restore the pool' in /usr/share/doc/vxenstored/how-to/pool.md. Do not reboot the "
          "surviving hosts.",
          etcd_log_advice(snapshot),
          snapshot.uses_own_etcd ? "restore etcd" : "use 'vxs pool restore'"));
  return true;
}

void check_etcd(const PoolSnapshot& snapshot, client::PoolStatus& status) {
  const EtcdHealth& etcd = *snapshot.etcd;
  const EtcdVotes votes = count_votes(etcd);
  status.etcd_members = votes.voters;
  status.etcd_members_up = votes.up;
  const bool has_quorum = !has_lost_quorum(snapshot);
  if (has_quorum) check_etcd_redundancy(snapshot, status);
  if (snapshot.contents) check_machines_outside_etcd(snapshot.contents->locks, status);
  check_etcd_space(etcd, status);
  for (const std::string& alarm : etcd.alarms) {
    status.add("etcd-alarm",
               fmt::format("etcd has raised the alarm {}, and rejects writes.", alarm),
               alarm == "NOSPACE" ? kFreeSpaceAdvice
                                  : "Replace the member that 'etcdctl alarm list' names.");
  }
  if (has_quorum && !etcd.alarms_error.empty()) {
    status.add_failed_check("etcd's alarms", etcd.alarms_error,
                            "Repeat 'vxs pool status' when etcd has a quorum.");
  }
  if (!etcd.endpoint_conflict.empty()) {
    status.add("etcd-endpoint-conflict",
               fmt::format("The etcd endpoints are not one cluster: {}.", etcd.endpoint_conflict),
               "Correct the member, or the list of endpoints in [replication].");
  }
  if (!etcd.cache_error.empty()) {
    status.add("etcd-degraded",
               fmt::format("This host may not find etcd after a reboot: {}.", etcd.cache_error),
               "Check that the filesystem is writable and not full.");
  }
}

}  // namespace vxs::replication
