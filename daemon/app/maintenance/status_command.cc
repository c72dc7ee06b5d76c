#include "daemon/app/maintenance/status_command.hh"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "daemon/client/status.hh"
#include "daemon/host/config/values.hh"
#include "daemon/host/host_info.hh"
#include "daemon/server/control/control_vxs_quota.hh"
#include "daemon/server/server_status.hh"
#include "store/base/version.hh"

namespace vxs::daemon {
namespace {

using client::HistoryState;
using client::RingState;
using client::SupervisorState;

void add_process_status(const StatusSources& sources, client::Status& status) {
  const config::Config& config = sources.config;
  status.version = version();
  status.pid = process_id();
  status.boot_id = boot_id();
  status.restarts = sources.start_number - 1;
  status.confinement = sources.confinement.to_text();
  status.state_dir = config.state_dir;
  status.journal_dir = config.journal_dir;
  status.journal_limit_bytes = config.journal_max_bytes;
  status.journal_overflow_bytes = sources.overflow.bytes();
  if (sources.supervisor != nullptr && sources.supervisor->connected()) {
    status.supervisor = SupervisorState::kRunning;
    status.supervisor_pid = sources.supervisor->supervisor_pid();
  } else {
    status.supervisor = SupervisorState::kNone;
  }
  if (sources.lease != nullptr) status.lease_remaining_ms = sources.lease->remaining_us() / 1000;
  status.trace_file = sources.trace.is_open() ? sources.trace.file() : "";
  status.trace_lines_lost = sources.trace.lost_lines();
  const auto poison_files = sources.poison_reports.list();
  status.poison_requests = poison_files.size();
  if (!poison_files.empty()) status.poison_request_file = poison_files.back();
}

client::Status::HostRing host_ring_status(const RingServer& rings, const Lifecycle& lifecycle,
                                          const Domains& domains) {
  for (const DomId domid : {domains.control_domid(), domains.store_domid()}) {
    const Domain* const domain = domains.find(domid);
    const bool has_ring =
        lifecycle.unattached().contains(domid) || (domain != nullptr && domain->introduced);
    if (!has_ring) continue;  // a Linux Xenstore domain
    if (const auto outage = rings.outage(domid)) {
      return {.state = outage->disabled ? RingState::kDisabled : RingState::kUnattached,
              .domid = domid,
              .time_us = outage->since_us,
              .cause = outage->cause};
    }
  }
  client::Status::HostRing status;
  status.state = RingState::kOk;
  return status;
}

/// A guest's disabled ring is not reported, because the guest itself caused the violation.
client::Status::UnservedRings unserved_ring_status(const RingServer& rings,
                                                   const Lifecycle& lifecycle,
                                                   const Domains& domains) {
  client::DomainList guests;
  std::optional<RingServer::Outage> first_outage;
  for (const DomId domid : lifecycle.unattached()) {
    if (domains.served_from_startup(domid)) continue;
    guests.domids.push_back(domid);
    if (!first_outage) first_outage = rings.outage(domid);
  }
  client::Status::UnservedRings status;
  status.count = guests.domids.size();
  if (!first_outage) return status;
  status.domains = std::move(guests);
  status.time_us = first_outage->since_us;
  status.cause = first_outage->cause;
  return status;
}

/// Socket clients can occupy the same connection slots as rings.
void add_ring_slots(const SessionArea& area, client::Status& status) {
  const std::uint32_t free_below_limit =
      area.ring_limit() - std::min(area.ring_count(), area.ring_limit());
  status.rings = area.ring_count();
  status.ring_limit = area.ring_limit();
  status.free_ring_slots = std::min(free_below_limit, area.slot_count() - area.open_count());
}

HistoryState history_state(history::HistoryProcess::State state) {
  using enum history::HistoryProcess::State;
  if (state == kCrashing) return HistoryState::kCrashed;
  if (state == kSuspended) return HistoryState::kSuspended;
  return state == kFailing ? HistoryState::kFailing : HistoryState::kOk;
}

/// `last_seq` is the newest record in the journal.
client::Status::History history_status(const StatusSources& sources, Seq last_seq) {
  const config::Config& config = sources.config;
  client::Status::History status;
  if (sources.history == nullptr) {
    status.state = config.history_enabled ? HistoryState::kUnavailable : HistoryState::kOff;
    return status;
  }
  const history::HistoryProcess::Status& stats = sources.history->status();
  const Seq history_seq = sources.history->durable_seq();
  status.state =
      sources.history->is_stalled() ? HistoryState::kStalled : history_state(stats.state);
  if (const pid_t pid = sources.history->pid(); pid != 0)
    status.pid = static_cast<std::uint64_t>(pid);
  if (stats.confinement) {
    status.confinement = confinement::Status::from_bits(*stats.confinement).to_text();
  }
  status.repository = config.history_dir();
  status.seq = history_seq;
  status.lag = last_seq - std::min(last_seq, history_seq);
  status.lag_seconds = std::chrono::duration<double>(sources.history->lag()).count();
  status.commits = stats.commits;
  status.packs = stats.packs;
  status.over_quota_domains = client::DomainList{stats.over_quota_domains};
  status.min_free_bytes = config.keep_free.bytes({.total = stats.file_system_bytes});
  if (stats.redact_total_bytes != 0) {
    status.redact_written_bytes = stats.redact_written_bytes;
    status.redact_total_bytes = stats.redact_total_bytes;
  }
  return status;
}

}  // namespace

ControlResult handle_status_command(const StatusSources& sources, ControlArgs args) {
  if (!args.empty()) return tl::unexpected(protocol::ErrorCode::kInval);
  Server& server = sources.server;
  client::Status status = server_status(server);
  add_process_status(sources, status);
  status.quota_exceeded_domains = client::DomainList{quota_exceeded_domains(server.accounts())};
  if (sources.rings != nullptr) {
    status.host_ring = host_ring_status(*sources.rings, server.lifecycle(), sources.domains);
    status.unserved_rings =
        unserved_ring_status(*sources.rings, server.lifecycle(), sources.domains);
    status.disabled_guests = client::DomainList{server.lifecycle().disabled_guests()};
    add_ring_slots(sources.session_area, status);
  }
  if (sources.history != nullptr) sources.history->publish_for_reader();
  status.history = history_status(sources, server.journal().last_seq());
  return client::to_text(status);
}

}  // namespace vxs::daemon
