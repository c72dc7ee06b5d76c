#include "daemon/client/status.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <concepts>
#include <filesystem>
#include <type_traits>

#include "daemon/host/config/runtime_directory.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::client {
namespace {

// The two functions below define the format: the keys and their order. Each calls
// field(key, member) or field(key, member, placeholder), where the placeholder stands for an empty
// string. They serve both for formatting and for parsing, so `status` may be const.

void visit_daemon_fields(auto& status, const auto& field) {
  field("seq", status.seq);
  field("durable-seq", status.durable_seq);
  field("journal", status.journal);
  field("journal-bytes", status.journal_bytes);
  field("connections", status.connections);
  field("watches", status.watches);
  field("transactions", status.transactions);
  field("nodes", status.nodes);
  field("tree-bytes", status.tree_bytes);
  field("snapshot-bytes", status.snapshot_bytes);
  field("requests", status.requests);
  field("failed-requests", status.failed_requests);
  field("refused-requests", status.refused_requests);
  field("commits", status.commits);
  field("merges", status.merges);
  field("conflicts", status.conflicts);
  field("events", status.events);
  field("rejected-writes", status.rejected_writes);
  field("delayed-writes", status.delayed_writes);
  field("expired-events", status.expired_events);
  field("dropped-events", status.dropped_events);
  field("coalesced-events", status.coalesced_events);
  field("missed-events", status.missed_events.count);
  field("missed-events-time-us", status.missed_events.time_us);
  field("missed-events-domid", status.missed_events.domid);
  field("missed-events-watcher", status.missed_events.watcher);
  field("guest-missed-events", status.guest_missed_events.count);
  field("guest-missed-events-time-us", status.guest_missed_events.time_us);
  field("guest-missed-events-domid", status.guest_missed_events.domid);
  field("guest-missed-events-watcher", status.guest_missed_events.watcher);
  field("event-floods", status.event_floods.count);
  field("event-flood-time-us", status.event_floods.time_us);
  field("event-flood-domid", status.event_floods.domid);
  field("event-flood-watcher", status.event_floods.watcher);
  field("version", status.version);
  field("pid", status.pid);
  field("boot-id", status.boot_id);
  field("restarts", status.restarts);
  field("state-dir", status.state_dir);
  field("journal-dir", status.journal_dir);
  field("journal-limit-bytes", status.journal_limit_bytes);
  field("journal-overflow-bytes", status.journal_overflow_bytes);
  field("durability", status.durability);
  field("supervisor", status.supervisor);
  field("supervisor-pid", status.supervisor_pid);
  field("confinement", status.confinement, "off");
  field("quota-exceeded-domains", status.quota_exceeded_domains);
  field("host-ring", status.host_ring.state);
  field("host-ring-domid", status.host_ring.domid);
  field("host-ring-time-us", status.host_ring.time_us);
  field("host-ring-cause", status.host_ring.cause);
  field("unserved-rings", status.unserved_rings.count);
  field("unserved-rings-domains", status.unserved_rings.domains);
  field("unserved-rings-time-us", status.unserved_rings.time_us);
  field("unserved-rings-cause", status.unserved_rings.cause);
  field("disabled-guests", status.disabled_guests);
  field("rings", status.rings);
  field("ring-limit", status.ring_limit);
  field("free-ring-slots", status.free_ring_slots);
  field("lease-remaining-ms", status.lease_remaining_ms);
  field("trace", status.trace_file, "off");
  field("trace-lines-lost", status.trace_lines_lost);
  field("poison-requests", status.poison_requests);
  field("poison-request-file", status.poison_request_file);
  field("history", status.history.state);
  field("history-pid", status.history.pid);
  field("history-repository", status.history.repository);
  field("history-confinement", status.history.confinement, "off");
  field("history-seq", status.history.seq);
  field("history-lag", status.history.lag);
  field("history-lag-seconds", status.history.lag_seconds);
  field("history-commits", status.history.commits);
  field("history-packs", status.history.packs);
  field("history-over-quota-domains", status.history.over_quota_domains);
  field("history-min-free-bytes", status.history.min_free_bytes);
  field("history-redact-written-bytes", status.history.redact_written_bytes);
  field("history-redact-total-bytes", status.history.redact_total_bytes);
}

void visit_replicator_fields(auto& status, const auto& field) {
  field("error", status.error);
  field("role", status.role);
  field("etcd", status.etcd);
  field("leader", status.leader);
  field("no-leader-seconds", status.no_leader_seconds);
  field("term", status.term);
  field("seq", status.seq);
  field("lease-remaining-ms", status.lease_remaining_ms);
  field("lag-seconds", status.lag_seconds);
  field("txn-latency-mean-ms", status.txn_latency_mean_ms);
  field("txn-latency-max-ms", status.txn_latency_max_ms);
  field("failovers", status.failovers);
  field("errors", status.errors, "none");
  field("etcd-database-bytes", status.etcd_database_bytes);
  field("etcd-quota-bytes", status.etcd_quota_bytes);
  field("etcd-conflict", status.etcd_conflict);
  field("leader-unreachable", status.leader_unreachable);
  field("obstacle", status.obstacle);
  field("throttled", status.throttled);
  field("lag-records", status.lag_records);
}

// The names of the states, in the order of the enumerators.
constexpr auto state_names(JournalState) { return std::array{"unknown", "ok", "failing"}; }
constexpr auto state_names(SupervisorState) {
  return std::array{"unknown", "running", "none", "disabled"};
}
constexpr auto state_names(RingState) {
  return std::array{"unknown", "ok", "disabled", "unattached"};
}
constexpr auto state_names(HistoryState) {
  return std::array{"unknown", "ok",      "stalled",     "suspended",
                    "failing", "crashed", "unavailable", "off"};
}

std::string_view state_name(auto state) {
  return state_names(state).at(static_cast<std::size_t>(state));
}

DomainList parse_domain_list(std::string_view text) {
  DomainList list;
  while (consume_prefix(text, "dom")) {
    const auto domid = parse_integer<DomId>(consume_until(text, ' '));
    if (!domid) break;
    list.domids.push_back(*domid);
  }
  if (consume_prefix(text, "and ")) list.omitted = consume_integer<std::uint64_t>(text).value_or(0);
  return list;
}

template <typename T>
std::string format_field(const T& value, std::string_view placeholder) {
  if constexpr (std::same_as<T, std::string>) {
    return value.empty() ? std::string(placeholder) : value;
  } else if constexpr (std::integral<T>) {
    return std::to_string(value);
  } else if constexpr (std::same_as<T, double>) {
    return fmt::format("{:.1f}", value);
  } else {
    return std::string(to_text(value));
  }
}

template <typename T>
std::optional<T> parse_field(std::string_view text, std::string_view placeholder) {
  if constexpr (std::same_as<T, std::string>) {
    return text == placeholder ? std::string() : std::string(text);
  } else if constexpr (std::integral<T>) {
    return parse_integer<T>(text);
  } else if constexpr (std::same_as<T, double>) {
    return consume_decimal(text);
  } else if (text.empty()) {
    return std::nullopt;
  } else if constexpr (std::is_enum_v<T>) {
    const auto names = state_names(T{});
    const auto name = std::find(names.begin(), names.end(), text);
    return name == names.end() ? T::kUnknown : static_cast<T>(name - names.begin());
  } else {
    return parse_domain_list(text);
  }
}

/// Appends a line for each field that is set.
struct FieldWriter {
  StatusLines& lines;

  template <typename T>
  void operator()(std::string_view key, const std::optional<T>& field,
                  std::string_view placeholder = {}) const {
    if (field) lines.emplace_back(key, format_field(*field, placeholder));
  }
};

/// Sets each field from the first line that has its key, and removes that line if it is valid.
struct FieldReader {
  StatusLines& lines;

  template <typename T>
  void operator()(std::string_view key, std::optional<T>& field,
                  std::string_view placeholder = {}) const {
    const auto line = std::find_if(lines.begin(), lines.end(),
                                   [key](const auto& entry) { return entry.first == key; });
    if (line == lines.end()) return;
    field = parse_field<T>(line->second, placeholder);
    if (field) lines.erase(line);
  }
};

StatusLines parse_status_lines(std::string_view text) {
  StatusLines lines;
  for (const std::string_view line : split_lines(text)) {
    if (const auto parts = split_once(line, ": ")) lines.emplace_back(parts->first, parts->second);
  }
  return lines;
}

}  // namespace

std::string_view to_text(JournalState state) { return state_name(state); }
std::string_view to_text(SupervisorState state) { return state_name(state); }
std::string_view to_text(RingState state) { return state_name(state); }
std::string_view to_text(HistoryState state) { return state_name(state); }

std::string to_text(const DomainList& list) {
  constexpr std::size_t kMaxListed = 20;
  const std::size_t listed = std::min(list.domids.size(), kMaxListed);
  const std::uint64_t omitted = list.domids.size() - listed + list.omitted;
  std::string text;
  for (std::size_t i = 0; i < listed; ++i) text += fmt::format("dom{} ", list.domids[i]);
  if (omitted != 0) text += fmt::format("and {} more ", omitted);
  return text.empty() ? "none" : text.substr(0, text.size() - 1);
}

StatusLines to_lines(const Status& status) {
  StatusLines lines;
  visit_daemon_fields(status, FieldWriter{lines});
  lines.insert(lines.end(), status.other_lines.begin(), status.other_lines.end());
  return lines;
}

StatusLines to_lines(const ReplicatorStatus& status) {
  StatusLines lines;
  visit_replicator_fields(status, FieldWriter{lines});
  lines.insert(lines.end(), status.other_lines.begin(), status.other_lines.end());
  return lines;
}

std::string to_text(const StatusLines& lines) {
  std::string text;
  for (const auto& [key, value] : lines) text += fmt::format("{}: {}\n", key, value);
  return text;
}

std::string to_text(const Status& status) { return to_text(to_lines(status)); }
std::string to_text(const ReplicatorStatus& status) { return to_text(to_lines(status)); }

Status parse_status(std::string_view text) {
  Status status;
  status.other_lines = parse_status_lines(text);
  visit_daemon_fields(status, FieldReader{status.other_lines});
  return status;
}

ReplicatorStatus parse_replicator_status(std::string_view text) {
  ReplicatorStatus status;
  status.other_lines = parse_status_lines(text);
  visit_replicator_fields(status, FieldReader{status.other_lines});
  return status;
}

std::optional<ReplicatorStatus> read_replicator_status(const std::string& socket) {
  namespace fs = std::filesystem;
  constexpr std::chrono::seconds kStaleAfter{10};
  const fs::path path = replicator_status_path(fs::path(socket).parent_path());
  const auto text = read_text(path);
  std::error_code error;
  const auto modified = fs::last_write_time(path, error);
  if (!text || error) return std::nullopt;
  const auto age =
      std::chrono::duration_cast<std::chrono::seconds>(fs::file_time_type::clock::now() - modified);
  ReplicatorStatus status = parse_replicator_status(*text);
  if (age < kStaleAfter || status.error) return status;
  ReplicatorStatus stale;
  stale.role = status.role;
  stale.error =
      fmt::format("vxenstored-replicate has not updated its status for {} s", age.count());
  return stale;
}

std::string replicator_status_path(const std::string& run_directory) {
  return config::runtime_directory(run_directory) + "/replicator-status";
}

}  // namespace vxs::client
