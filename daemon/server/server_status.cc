#include "daemon/server/server_status.hh"

namespace vxs::daemon {
namespace {

client::Status::Incident incident_status(const EventLosses::Incident& incident) {
  client::Status::Incident status;
  status.count = incident.count;
  if (incident.count == 0) return status;
  status.time_us = incident.time_us;
  status.domid = incident.domid;
  status.watcher = incident.watcher;
  return status;
}

}  // namespace

client::Status server_status(Server& server) {
  client::Status status;
  status.seq = server.journal().last_seq();
  status.durable_seq = server.journal().durable_seq();
  status.journal =
      server.journal().failing() ? client::JournalState::kFailing : client::JournalState::kOk;
  status.journal_bytes = server.journal().bytes();
  status.connections = server.connection_count();
  status.watches = server.watches().size();
  status.transactions = server.branch_count();
  status.nodes = server.head().tree().node_count();
  status.tree_bytes = server.head().tree().bytes();
  status.snapshot_bytes = server.head().snapshot_bytes();
  const auto& counters = server.counters();
  status.requests = counters.requests;
  status.failed_requests = counters.errors;
  status.refused_requests = counters.refusals;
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
  status.missed_events = incident_status(losses.missed);
  status.guest_missed_events = incident_status(losses.missed_by_guests);
  status.event_floods = incident_status(losses.floods);
  return status;
}

}  // namespace vxs::daemon
