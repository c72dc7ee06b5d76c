#include "tools/vxs/health/status_json.hh"

#include <array>
#include <charconv>
#include <cstdint>
#include <span>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/history/reader/revision.hh"
#include "tools/vxs/context/daemon_state.hh"

namespace vxs::tools {
namespace {

enum class Type : std::uint8_t {
  kInteger,
  kDecimal,
  kText,
  kTime,     ///< microseconds since 1970, converted to RFC 3339
  kDomains,  ///< see parse_domain_list()
};

struct Field {
  std::string_view key;   ///< in the status lines
  std::string_view name;  ///< in JSON
  Type type;
  std::string_view null_value{};  ///< a placeholder such as "off" that is converted to null
};

constexpr std::array kDaemonFields{
    Field{"version", "version", Type::kText},
    Field{"pid", "pid", Type::kInteger},
    Field{"boot-id", "boot_id", Type::kText},
    Field{"restarts", "restarts", Type::kInteger},
    Field{"supervisor", "supervisor", Type::kText},
    Field{"supervisor-pid", "supervisor_pid", Type::kInteger},
    Field{"state-dir", "state_dir", Type::kText},
    Field{"durability", "durability", Type::kText},
    Field{"seq", "seq", Type::kInteger},
    Field{"durable-seq", "durable_seq", Type::kInteger},
    Field{"journal", "journal_state", Type::kText},
    Field{"journal-dir", "journal_dir", Type::kText},
    Field{"journal-bytes", "journal_bytes", Type::kInteger},
    Field{"journal-limit-bytes", "journal_limit_bytes", Type::kInteger},
    Field{"connections", "connections", Type::kInteger},
    Field{"watches", "watches", Type::kInteger},
    Field{"transactions", "open_transactions", Type::kInteger},
    Field{"nodes", "nodes", Type::kInteger},
    Field{"tree-bytes", "tree_bytes", Type::kInteger},
    Field{"snapshot-bytes", "snapshot_bytes", Type::kInteger},
    Field{"requests", "requests", Type::kInteger},
    Field{"commits", "commits", Type::kInteger},
    Field{"merges", "merges", Type::kInteger},
    Field{"conflicts", "conflicts", Type::kInteger},
    Field{"rejected-writes", "rejected_writes", Type::kInteger},
    Field{"delayed-writes", "delayed_writes", Type::kInteger},
    Field{"events", "events", Type::kInteger},
    Field{"expired-events", "expired_events", Type::kInteger},
    Field{"dropped-events", "dropped_events", Type::kInteger},
    Field{"coalesced-events", "coalesced_events", Type::kInteger},
    Field{"missed-events", "missed_events", Type::kInteger},
    Field{"missed-events-time-us", "missed_events_time", Type::kTime},
    Field{"missed-events-domid", "missed_events_domid", Type::kInteger},
    Field{"missed-events-watcher", "missed_events_watcher", Type::kText},
    Field{"guest-missed-events", "guest_missed_events", Type::kInteger},
    Field{"guest-missed-events-time-us", "guest_missed_events_time", Type::kTime},
    Field{"guest-missed-events-domid", "guest_missed_events_domid", Type::kInteger},
    Field{"guest-missed-events-watcher", "guest_missed_events_watcher", Type::kText},
    Field{"event-floods", "event_floods", Type::kInteger},
    Field{"event-flood-time-us", "event_flood_time", Type::kTime},
    Field{"event-flood-domid", "event_flood_domid", Type::kInteger},
    Field{"event-flood-watcher", "event_flood_watcher", Type::kText},
    Field{"quota-exceeded-domains", "quota_exceeded_domains", Type::kDomains},
    Field{"host-ring", "host_ring_state", Type::kText},
    Field{"host-ring-domid", "host_ring_domid", Type::kInteger},
    Field{"host-ring-time-us", "host_ring_time", Type::kTime},
    Field{"host-ring-cause", "host_ring_cause", Type::kText},
    Field{"unserved-rings", "unserved_rings", Type::kInteger},
    Field{"unserved-rings-domains", "unserved_rings_domains", Type::kDomains},
    Field{"unserved-rings-time-us", "unserved_rings_time", Type::kTime},
    Field{"unserved-rings-cause", "unserved_rings_cause", Type::kText},
    Field{"rings", "rings", Type::kInteger},
    Field{"ring-limit", "ring_limit", Type::kInteger},
    Field{"free-ring-slots", "free_ring_slots", Type::kInteger},
    Field{"lease-remaining-ms", "lease_remaining_ms", Type::kInteger},
    Field{"trace", "trace_file", Type::kText, "off"},
    Field{"trace-lines-lost", "trace_lines_lost", Type::kInteger},
    Field{"poison-requests", "poison_requests", Type::kInteger},
    Field{"poison-request-file", "poison_request_file", Type::kText},
    Field{"history", "history_state", Type::kText},
    Field{"history-repository", "history_repository", Type::kText},
    Field{"history-seq", "history_seq", Type::kInteger},
    Field{"history-lag", "history_lag_records", Type::kInteger},
    Field{"history-commits", "history_commits", Type::kInteger},
    Field{"history-packs", "history_packs", Type::kInteger},
    Field{"history-over-quota-domains", "history_over_quota_domains", Type::kDomains},
    Field{"history-min-free-bytes", "history_min_free_bytes", Type::kInteger},
    Field{"history-redact-written-bytes", "history_redact_written_bytes", Type::kInteger},
    Field{"history-redact-total-bytes", "history_redact_total_bytes", Type::kInteger},
};

constexpr std::array kJournalFields{
    Field{"directory", "directory", Type::kText},
    Field{"segments", "segments", Type::kInteger},
    Field{"checkpoints", "checkpoints", Type::kInteger},
    Field{"size-bytes", "size_bytes", Type::kInteger},
};

constexpr std::array kHistoryFields{
    Field{"repository", "repository", Type::kText},
    Field{"seq", "seq", Type::kInteger},
    Field{"commit", "commit", Type::kText},
    Field{"time-us", "time", Type::kTime},
    Field{"failed-transactions", "failed_transactions", Type::kInteger},
    Field{"packs", "packs", Type::kInteger},
    Field{"size-bytes", "size_bytes", Type::kInteger},
};

constexpr std::array kReplicationFields{
    Field{"error", "error", Type::kText},
    Field{"role", "role", Type::kText},
    Field{"etcd", "etcd", Type::kText},
    Field{"leader", "leader", Type::kText},
    Field{"term", "term", Type::kInteger},
    Field{"seq", "seq", Type::kInteger},
    Field{"lease-remaining-ms", "lease_remaining_ms", Type::kInteger},
    Field{"lag-seconds", "lag_seconds", Type::kDecimal},
    Field{"lag-records", "lag_records", Type::kInteger},
    Field{"txn-latency-mean-ms", "txn_latency_mean_ms", Type::kDecimal},
    Field{"txn-latency-max-ms", "txn_latency_max_ms", Type::kDecimal},
    Field{"failovers", "failovers", Type::kInteger},
    Field{"errors", "errors", Type::kText, "none"},
};

Json typed_value(const Field& field, std::string_view text) {
  if (text.empty() || text == field.null_value) return nullptr;
  switch (field.type) {
    case Type::kInteger:
      return or_null(parse_integer<std::uint64_t>(text));
    case Type::kDecimal: {
      double value = 0;
      const auto parsed = std::from_chars(text.data(), text.data() + text.size(), value);
      return parsed.ec == std::errc() ? Json(value) : Json();
    }
    case Type::kTime: {
      const auto time_us = parse_integer<std::int64_t>(text);
      return time_us ? Json(store::reader::format_utc_time(*time_us)) : Json();
    }
    case Type::kDomains:
      return parse_domain_list(text);
    case Type::kText:
      break;
  }
  return text;
}

Json typed_object(std::span<const Field> fields, const DaemonStatus& status) {
  Json json;
  for (const Field& field : fields) {
    json[std::string(field.name)] = typed_value(field, status_value(status, field.key));
  }
  return json;
}

}  // namespace

Json daemon_status_json(const DaemonStatus& status) { return typed_object(kDaemonFields, status); }

Json journal_status_json(const DaemonStatus& status) {
  return typed_object(kJournalFields, status);
}

Json history_status_json(const DaemonStatus& status) {
  return typed_object(kHistoryFields, status);
}

Json replication_status_json(const DaemonStatus& status) {
  return typed_object(kReplicationFields, status);
}

}  // namespace vxs::tools
