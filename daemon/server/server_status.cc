#include "daemon/server/server_status.hh"

#include <algorithm>
#include <cstdint>
#include <optional>

namespace vxs::daemon {
namespace {

std::optional<std::uint64_t> oldest_transaction_ms(Server& server) {
  if (server.branch_count() == 0) return std::nullopt;
  const std::int64_t now = server.clock().wall_us();
  std::optional<std::int64_t> oldest;
  for (const auto& [id, connection] : server.connections()) {
    for (const auto& [tx, branch] : connection->branches) {
      if (branch->start().wall_us != 0)
        oldest = std::min(oldest.value_or(now), branch->start().wall_us);
    }
  }
  if (!oldest) return std::nullopt;
  return static_cast<std::uint64_t>(now - *oldest) / 1000;
}

}  // namespace

client::Status server_status(Server& server) {
  client::Status status;
  status.seq = server.journal().last_seq();
  status.durable_seq = server.journal().durable_seq();
  status.journal_state =
      server.journal().failing() ? client::JournalState::kFailing : client::JournalState::kOk;
  status.journal_bytes = server.journal().bytes();
  status.connections = server.connection_count();
  status.watches = server.watches().size();
  status.open_transactions = server.branch_count();
  status.oldest_transaction_ms = oldest_transaction_ms(server);
  status.unrecorded_transactions = server.unrecorded_transactions();
  status.nodes = server.head().tree().node_count();
  status.tree_bytes = server.head().tree().bytes();
  status.snapshot_bytes = server.head().snapshot_bytes();
  const auto& counters = server.counters();
  status.requests = counters.requests;
  status.failed_requests = counters.errors;
  status.refused_requests = counters.refusals;
  status.omitted_refusals = server.refusals().omitted_count();
  status.commits = counters.commits;
  status.merges = counters.merges;
  status.conflicts = counters.conflicts;
  status.events = server.delivery().event_count();
  status.rejected_writes = server.log().rejected_count();
  status.delayed_writes = server.admission().delayed_writes();
  const EventLosses& losses = server.delivery().backpressure().losses();
  status.expired_events = losses.expired;
  status.dropped_events = losses.dropped;
  status.coalesced_events = losses.coalesced;
  const auto set_incident = [](const EventLosses::Incident& incident, auto& count, auto& time,
                               auto& domid, auto& watcher) {
    count = incident.count;
    if (incident.count == 0) return;
    time = client::Timestamp{incident.time_us};
    domid = incident.domid;
    watcher = incident.watcher;
  };
  set_incident(losses.missed, status.missed_events, status.missed_events_time,
               status.missed_events_domid, status.missed_events_watcher);
  set_incident(losses.missed_by_guests, status.guest_missed_events, status.guest_missed_events_time,
               status.guest_missed_events_domid, status.guest_missed_events_watcher);
  set_incident(losses.floods, status.event_floods, status.event_flood_time,
               status.event_flood_domid, status.event_flood_watcher);
  return status;
}

}  // namespace vxs::daemon
