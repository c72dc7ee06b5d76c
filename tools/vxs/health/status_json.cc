#include "tools/vxs/health/status_json.hh"

#include <cstdint>
#include <optional>
#include <string>

#include "store/base/text.hh"
#include "store/history/reader/revision.hh"
#include "tools/vxs/context/daemon_state.hh"

namespace vxs::tools {
namespace {

Json text_json(const std::optional<std::string>& text) { return or_null(text.value_or("")); }

Json time_json(std::optional<std::int64_t> time_us) {
  return time_us ? Json(store::reader::format_utc_time(*time_us)) : Json();
}

template <typename State>
Json state_json(std::optional<State> state) {
  return state ? Json(client::to_text(*state)) : Json();
}

Json domains_json(const std::optional<client::DomainList>& list) {
  return list ? Json(list->domids) : Json();
}

Json words_json(const std::optional<std::string>& text) {
  if (!text) return {};
  Json words = Json::array();
  for (const std::string_view word : split_nonempty(*text, ' ')) words.push_back(word);
  return words;
}

/// Returns null if the lease has expired.
Json lease_json(std::optional<std::int64_t> remaining_ms) {
  return remaining_ms >= 0 ? Json(*remaining_ms) : Json();
}

}  // namespace

Json daemon_status_json(const client::Status& status) {
  Json json;
  json["version"] = text_json(status.version);
  json["pid"] = or_null(status.pid);
  json["boot_id"] = text_json(status.boot_id);
  json["restarts"] = or_null(status.restarts);
  json["supervisor"] = state_json(status.supervisor);
  json["supervisor_pid"] = or_null(status.supervisor_pid);
  json["confinement"] = words_json(status.confinement);
  json["state_dir"] = text_json(status.state_dir);
  json["durability"] = text_json(status.durability);
  json["seq"] = or_null(status.seq);
  json["durable_seq"] = or_null(status.durable_seq);
  json["journal_state"] = state_json(status.journal);
  json["journal_dir"] = text_json(status.journal_dir);
  json["journal_bytes"] = or_null(status.journal_bytes);
  json["journal_limit_bytes"] = or_null(status.journal_limit_bytes);
  json["journal_overflow_bytes"] = or_null(status.journal_overflow_bytes);
  json["connections"] = or_null(status.connections);
  json["watches"] = or_null(status.watches);
  json["open_transactions"] = or_null(status.transactions);
  json["nodes"] = or_null(status.nodes);
  json["tree_bytes"] = or_null(status.tree_bytes);
  json["snapshot_bytes"] = or_null(status.snapshot_bytes);
  json["requests"] = or_null(status.requests);
  json["failed_requests"] = or_null(status.failed_requests);
  json["refused_requests"] = or_null(status.refused_requests);
  json["commits"] = or_null(status.commits);
  json["merges"] = or_null(status.merges);
  json["conflicts"] = or_null(status.conflicts);
  json["rejected_writes"] = or_null(status.rejected_writes);
  json["delayed_writes"] = or_null(status.delayed_writes);
  json["events"] = or_null(status.events);
  json["expired_events"] = or_null(status.expired_events);
  json["dropped_events"] = or_null(status.dropped_events);
  json["coalesced_events"] = or_null(status.coalesced_events);
  json["missed_events"] = or_null(status.missed_events.count);
  json["missed_events_time"] = time_json(status.missed_events.time_us);
  json["missed_events_domid"] = or_null(status.missed_events.domid);
  json["missed_events_watcher"] = text_json(status.missed_events.watcher);
  json["guest_missed_events"] = or_null(status.guest_missed_events.count);
  json["guest_missed_events_time"] = time_json(status.guest_missed_events.time_us);
  json["guest_missed_events_domid"] = or_null(status.guest_missed_events.domid);
  json["guest_missed_events_watcher"] = text_json(status.guest_missed_events.watcher);
  json["event_floods"] = or_null(status.event_floods.count);
  json["event_flood_time"] = time_json(status.event_floods.time_us);
  json["event_flood_domid"] = or_null(status.event_floods.domid);
  json["event_flood_watcher"] = text_json(status.event_floods.watcher);
  json["quota_exceeded_domains"] = domains_json(status.quota_exceeded_domains);
  json["host_ring_state"] = state_json(status.host_ring.state);
  json["host_ring_domid"] = or_null(status.host_ring.domid);
  json["host_ring_time"] = time_json(status.host_ring.time_us);
  json["host_ring_cause"] = text_json(status.host_ring.cause);
  json["disabled_guests"] = domains_json(status.disabled_guests);
  json["unserved_rings"] = or_null(status.unserved_rings.count);
  json["unserved_rings_domains"] = domains_json(status.unserved_rings.domains);
  json["unserved_rings_time"] = time_json(status.unserved_rings.time_us);
  json["unserved_rings_cause"] = text_json(status.unserved_rings.cause);
  json["rings"] = or_null(status.rings);
  json["ring_limit"] = or_null(status.ring_limit);
  json["free_ring_slots"] = or_null(status.free_ring_slots);
  json["lease_remaining_ms"] = lease_json(status.lease_remaining_ms);
  json["trace_file"] = text_json(status.trace_file);
  json["trace_lines_lost"] = or_null(status.trace_lines_lost);
  json["poison_requests"] = or_null(status.poison_requests);
  json["poison_request_file"] = text_json(status.poison_request_file);
  json["history_state"] = state_json(status.history.state);
  json["history_repository"] = text_json(status.history.repository);
  json["history_confinement"] = words_json(status.history.confinement);
  json["history_seq"] = or_null(status.history.seq);
  json["history_lag_records"] = or_null(status.history.lag);
  json["history_lag_seconds"] = or_null(status.history.lag_seconds);
  json["history_commits"] = or_null(status.history.commits);
  json["history_packs"] = or_null(status.history.packs);
  json["history_over_quota_domains"] = domains_json(status.history.over_quota_domains);
  json["history_min_free_bytes"] = or_null(status.history.min_free_bytes);
  json["history_redact_written_bytes"] = or_null(status.history.redact_written_bytes);
  json["history_redact_total_bytes"] = or_null(status.history.redact_total_bytes);
  return json;
}

Json replication_status_json(const client::ReplicatorStatus& status) {
  Json json;
  json["error"] = text_json(status.error);
  json["role"] = text_json(status.role);
  json["etcd"] = text_json(status.etcd);
  json["leader"] = text_json(status.leader);
  json["no_leader_seconds"] = or_null(status.no_leader_seconds);
  json["term"] = or_null(status.term);
  json["seq"] = or_null(status.seq);
  json["lease_remaining_ms"] = lease_json(status.lease_remaining_ms);
  json["lag_seconds"] = or_null(status.lag_seconds);
  json["lag_records"] = or_null(status.lag_records);
  json["txn_latency_mean_ms"] = or_null(status.txn_latency_mean_ms);
  json["txn_latency_max_ms"] = or_null(status.txn_latency_max_ms);
  json["failovers"] = or_null(status.failovers);
  json["errors"] = text_json(status.errors);
  json["etcd_database_bytes"] = or_null(status.etcd_database_bytes);
  json["etcd_quota_bytes"] = or_null(status.etcd_quota_bytes);
  json["etcd_conflict"] = text_json(status.etcd_conflict);
  json["obstacle"] = text_json(status.obstacle);
  return json;
}

}  // namespace vxs::tools
