#include "replication/health/peer_links.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cstdlib>
#include <set>
#include <vector>

#include "replication/etcd/fields.hh"
#include "replication/locks/heartbeat.hh"

namespace vxs::replication {
namespace {

constexpr std::string_view kPeerReportName = "peers";
/// In seconds. The machines of a large pool probe only every 90 s.
constexpr std::int64_t kPeerReportRefresh = 60, kPeerReportLifetime = 300;

std::optional<PeerReport> parse_peer_report(std::string_view value) {
  FieldReader fields(value);
  PeerReport report{.time = fields.number<std::uint32_t>("time")};
  for (const bool is_open : {true, false}) {
    for (std::string_view link : fields.list(is_open ? "open" : "closed")) {
      const auto from = parse_integer<std::uint64_t>(consume_until(link, '>'));
      const auto to = parse_integer<std::uint64_t>(link);
      if (!from || !to) return std::nullopt;
      report.links[{*from, *to}] = is_open;
    }
  }
  if (!fields.is_valid()) return std::nullopt;
  return report;
}

/// Combines the recent reports, in which a failure prevails, with this machine's own probes.
PeerLinks known_peer_links(PeerLinks own, const PeerReports& reports, std::int64_t now) {
  PeerLinks reported;
  for (const auto& [machine, report] : reports) {
    if (std::abs(now - report.time) > kPeerReportLifetime) continue;
    for (const auto& [link, is_open] : report.links) {
      if (!is_open || !reported.contains(link)) reported[link] = is_open;
    }
  }
  own.merge(reported);
  return own;
}

}  // namespace

Result<PeerReports> read_peer_reports(Etcd& etcd) {
  const ReadRequest request = lock_reports_request("");
  const Page page = VXS_TRY(etcd.read(request));
  PeerReports reports;
  for (const KeyValue& entry : page.keys) {
    std::string_view name = std::string_view(entry.key).substr(request.from.size());
    const std::string machine(consume_until(name, '/'));
    if (name != kPeerReportName) continue;
    if (auto report = parse_peer_report(entry.value)) reports[machine] = *std::move(report);
  }
  return reports;
}

std::optional<Transaction> peer_report_update(const PeerReports& published,
                                              const std::string& machine,
                                              const PeerReport& report) {
  const auto found = published.find(machine);
  const PeerReport old = found == published.end() ? PeerReport{} : found->second;
  if (old.links == report.links &&
      (old.links.empty() || std::abs(report.time - old.time) < kPeerReportRefresh)) {
    return std::nullopt;
  }
  std::vector<std::string> open, closed;
  for (const auto& [link, is_open] : report.links) {
    (is_open ? open : closed).push_back(fmt::format("{}>{}", link.first, link.second));
  }
  return Transaction{.puts = {{lock_reports_request(machine).from + std::string(kPeerReportName),
                               fmt::format("time={} open={} closed={}", report.time,
                                           fmt::join(open, ","), fmt::join(closed, ","))}}};
}

std::string etcd_member_label(const EtcdMember& member) {
  return "etcd member " + (member.name.empty() ? fmt::format("{:x}", member.id) : member.name);
}

void check_peer_links(const EtcdHealth& etcd, const PeerReports& reports, std::int64_t now,
                      client::PoolStatus& status) {
  const PeerLinks links = known_peer_links(etcd.peer_links, reports, now);
  std::set<std::string> unchecked;
  for (const EtcdMemberHealth& from : etcd.members) {
    for (const EtcdMemberHealth& to : etcd.members) {
      // check_etcd() reports a member that is down.
      if (from.member.id == to.member.id || !from.is_running || !to.is_running) continue;
      const std::string source = etcd_member_label(from.member);
      const auto link = links.find({from.member.id, to.member.id});
      if (link == links.end()) {
        unchecked.insert(source);
      } else if (!link->second) {
        status.add("etcd-degraded",
                   fmt::format("{} cannot connect to the peer port of {} ({}).", source,
                               etcd_member_label(to.member), fmt::join(to.member.peer_urls, ", ")),
                   "The failure of one member may stop the pool. Open that TCP port between all "
                   "etcd members, in both directions.");
      }
    }
  }
  if (unchecked.empty()) return;
  status.add("etcd-peers-unchecked",
             fmt::format("Cannot check that etcd's peer ports are reachable from {}.",
                         fmt::join(unchecked, ", ")),
             "Only the vxenstored-replicate.service on a member's own machine can probe them. See "
             "'Check the peer ports' in /usr/share/doc/vxenstored/how-to/pool.md.");
}

}  // namespace vxs::replication
