#include "replication/health/etcd_checks.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/base/byte_size.hh"
#include "store/base/plural.hh"

namespace vxs::replication {
namespace {

constexpr std::uint64_t kMaxEtcdUsagePercent = 70;
constexpr const char* kFreeSpaceAdvice =
    "A full etcd stops disk locks, replication and the HA store. Check that it runs with "
    "--auto-compaction-retention, and follow 'Free space in etcd' in "
    "/usr/share/doc/vxenstored/how-to/pool.md.";

void check_etcd_redundancy(const EtcdHealth& etcd, client::PoolStatus& status) {
  std::uint64_t voters = 0, up = 0;
  for (const EtcdMemberHealth& server : etcd.members) {
    if (server.member.is_learner) continue;
    ++voters;
    if (server.error.empty()) ++up;
  }
  status.etcd_members = voters;
  status.etcd_members_up = up;
  for (const EtcdMemberHealth& server : etcd.members) {
    const std::string label = etcd_member_label(server.member);
    if (server.member.is_learner) {
      status.add("etcd-degraded", label + " has not finished joining, and does not vote.",
                 "Repeat 'vxs pool join' on that host, or remove it with 'vxs pool remove'.");
    } else if (!server.error.empty()) {
      status.add("etcd-degraded", fmt::format("{} is unavailable: {}.", label, server.error),
                 fmt::format("Members up: {} of {}; a quorum needs {}. Check the network and "
                             "'journalctl -u vxenstored-etcd' on that host, or replace the host.",
                             up, voters, voters / 2 + 1));
    }
  }
  if (voters >= 3) return;
  status.add("etcd-degraded",
             fmt::format("etcd has only {}, and cannot tolerate a failure.",
                         plural(voters, "voting member")),
             "Add hosts or a witness with 'vxs pool add' until it has three.");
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

std::string etcd_member_label(const EtcdMember& member) {
  return "etcd member " + (member.name.empty() ? fmt::format("{:x}", member.id) : member.name);
}

void check_etcd(const EtcdHealth& etcd, client::PoolStatus& status) {
  check_etcd_redundancy(etcd, status);
  check_etcd_space(etcd, status);
  for (const std::string& alarm : etcd.alarms) {
    status.add("etcd-alarm",
               fmt::format("etcd has raised the alarm {}, and rejects writes.", alarm),
               alarm == "NOSPACE" ? kFreeSpaceAdvice
                                  : "Replace the member that 'etcdctl alarm list' names.");
  }
  if (!etcd.alarms_error.empty()) {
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
