#include "replication/ha/reachability.hh"

#include <utility>

namespace vxs::replication {
namespace {

/// A standby reports once per TTL, and is ignored after this many TTLs without a report.
constexpr int kReportLifetimeTtls = 3;
/// Longer than a report's lifetime, so that the last report of a failed host has no effect. It also
/// lets a standby reconnect after a partition.
constexpr int kUnreachableTtls = 4;

}  // namespace

std::string Reachability::find_successor(Time now, const LeaderKey& leader,
                                         const std::vector<MemberReport>& reports) {
  const Time ttl = std::chrono::milliseconds(leader.ttl_ms);
  // The standbys cannot withdraw their reports during an outage of etcd.
  if (now - std::exchange(last_call_, now) > 2 * ttl) unreachable_since_.reset();
  int running = 0, unserved = 0;
  const MemberReport* successor = nullptr;
  for (const MemberReport& report : reports) {
    if (!report.acknowledges(leader)) continue;
    LastReport& last = last_reports_[report.host];
    if (last.revision != report.revision) last = {report.revision, now};
    if (now - last.seen_at >= kReportLifetimeTtls * ttl) continue;
    ++running;
    if (!report.cannot_reach_leader) continue;
    ++unserved;
    if (successor == nullptr && report.obstacle.empty() && !report.was_unreachable)
      successor = &report;
  }
  if (2 * unserved <= running) {
    unreachable_since_.reset();
    return {};
  }
  if (!unreachable_since_) unreachable_since_ = now;
  const bool is_due = now - *unreachable_since_ >= kUnreachableTtls * ttl;
  return is_due && successor != nullptr ? successor->host : std::string();
}

}  // namespace vxs::replication
