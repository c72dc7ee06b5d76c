#include "replication/locks/heartbeat.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "replication/etcd/fields.hh"
#include "replication/pool/members.hh"

namespace vxs::replication {
namespace {

constexpr std::string_view kLockReportPrefix = "/vxs/host/";

}  // namespace

std::string LockReport::key() const {
  return fmt::format("{}{}/boot/{}", kLockReportPrefix, host, boot_id);
}

std::string LockReport::value() const {
  return fmt::format("sequence={} interval-ms={} time={} confirmed={:d} error={}", sequence,
                     interval.count(), time, is_confirmed, error);
}

ReadRequest lock_reports_request(const std::string& host) {
  return prefix_request(std::string(kLockReportPrefix) + (host.empty() ? "" : host + "/"));
}

std::optional<LockReport> parse_lock_report(const KeyValue& entry) {
  std::string_view key = entry.key;
  if (!consume_prefix(key, kLockReportPrefix)) return std::nullopt;
  const std::string host(consume_until(key, '/'));
  if (!is_valid_name(host) || !consume_prefix(key, "boot/") || !is_valid_name(key))
    return std::nullopt;
  FieldReader fields(entry.value, "error");
  LockReport report{
      .host = host,
      .boot_id = std::string(key),
      .sequence = fields.number<std::uint64_t>("sequence"),
      .interval = std::chrono::milliseconds(fields.number<std::uint16_t>("interval-ms")),
      .time = fields.number<std::uint32_t>("time"),
      .error = fields.text(),
      .revision = entry.revision};
  if (!fields.is_valid() || report.interval.count() == 0) {
    report.interval = kLockHeartbeatInterval;
    report.error = "its report in etcd is malformed";
  }
  // This field is optional, because etcd keeps the last report of a host that died with 0.4.0.
  report.is_confirmed = fields.is_valid() && fields.number<int>("confirmed") == 1;
  return report;
}

HeartbeatWatch::Verdict HeartbeatWatch::observe(std::int64_t revision,
                                                std::chrono::milliseconds interval) {
  const auto time = std::chrono::steady_clock::now();
  const auto elapsed = time - std::exchange(observed_at_, time);
  if (const auto previous = std::exchange(revision_, revision); previous != revision) {
    silence_ = {};
    return previous && revision > *previous ? Verdict::kAlive : Verdict::kUndecided;
  }
  silence_ += std::min<std::chrono::steady_clock::duration>(elapsed, interval);
  return silence_ >= interval * kMissedHeartbeats ? Verdict::kSilent : Verdict::kUndecided;
}

}  // namespace vxs::replication
