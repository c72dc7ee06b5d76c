#include "replication/health/pool_snapshot.hh"

#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <span>

#include "replication/etcd/fields.hh"
#include "replication/vms/pool_reader.hh"

namespace vxs::replication {
namespace {

/// Sorts before the leader key, as leader_request() requires.
std::string host_report_key(const std::string& host) { return store_prefix(host) + "health"; }

std::optional<HostReport> parse_host_report(const Page& page) {
  if (page.keys.empty()) return std::nullopt;
  FieldReader fields(page.keys.front().value, "error");
  HostReport report{.lists_vms = fields.number<int>("vms") != 0,
                    .certificate_expiry = fields.number<std::int64_t>("certificate-expiry"),
                    .ca_expiry = fields.number<std::int64_t>("ca-expiry"),
                    .certificate_error = fields.text()};
  if (!fields.is_valid() || report.certificate_expiry < 0 || report.ca_expiry < 0)
    return std::nullopt;
  return report;
}

Result<void> read_host_reports(Etcd& etcd, PoolContents& pool) {
  for (std::span<const Member> rest = pool.members; !rest.empty();) {
    std::vector<ReadRequest> requests(std::min(rest.size(), kMaxReadsPerBatch));
    for (std::size_t i = 0; i < requests.size(); ++i)
      requests[i].from = host_report_key(rest[i].name);
    const std::vector<Page> pages = VXS_TRY(etcd.read_batch(requests));
    for (std::size_t i = 0; i < requests.size(); ++i) {
      if (const auto report = parse_host_report(pages[i]))
        pool.host_reports[rest[i].name] = *report;
    }
    rest = rest.subspan(requests.size());
  }
  return {};
}

}  // namespace

Transaction host_report_transaction(const std::string& host, const HostReport& report) {
  return {.puts = {{host_report_key(host),
                    fmt::format("vms={:d} certificate-expiry={} ca-expiry={} error={}",
                                report.lists_vms, report.certificate_expiry, report.ca_expiry,
                                report.certificate_error)}}};
}

Result<PoolContents> read_pool_contents(Etcd& etcd) {
  PoolContents pool;
  pool.members = VXS_TRY(read_members(etcd));
  pool.stores = VXS_TRY(read_pool(etcd, VmSelection::kRunning, std::time(nullptr)));
  pool.locks = VXS_TRY(read_pool_locks(etcd));
  VXS_TRY(read_host_reports(etcd, pool));
  pool.peer_reports = VXS_TRY(read_peer_reports(etcd));
  for (const PoolStore& store : pool.stores) {
    if (!store.is_ha_store()) continue;
    const Page page = VXS_TRY(etcd.read(reports_request(store.name)));
    pool.standbys[store.name] = parse_reports(page);
    const Page copies = VXS_TRY(etcd.read(history_reports_request(store.name)));
    pool.ha_copies[store.name] = parse_history_reports(copies);
  }
  return pool;
}

}  // namespace vxs::replication
