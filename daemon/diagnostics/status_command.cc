#include "daemon/diagnostics/status_command.hh"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "daemon/client/status.hh"
#include "daemon/config/file.hh"
#include "daemon/config/salvage.hh"
#include "daemon/process/host_info.hh"
#include "daemon/server/control/control_vxs_quota.hh"
#include "daemon/server/server_status.hh"
#include "daemon/supervisor/protocol/handover.hh"
#include "daemon/transport/reply_waits.hh"
#include "store/base/text.hh"
#include "store/base/version.hh"
#include "store/state/seq_jump.hh"

namespace vxs::daemon {
namespace {

using client::HistoryState;
using client::RingState;
using client::SupervisorState;

client::Words mechanism_names(const confinement::Status& confinement) {
  const std::string text = confinement.to_text();
  const auto words = split_words(text);
  return {words.begin(), words.end()};
}

void add_process_status(const StatusSources& sources, client::Status& status) {
  const config::Config& config = sources.config;
  status.version = version();
  status.pid = process_id();
  status.boot_id = boot_id();
  status.restarts = sources.start_number - 1;
  status.user = sources.user;
  status.confinement = mechanism_names(sources.confinement);
  status.state_dir = config.state_dir;
  if (sources.is_state_directory_hung) status.state_dir_unresponsive = true;
  status.config_error = config::fault_of(config.files);
  status.journal_dir = config.journal_dir;
  status.journal_limit_bytes = config.journal_max_bytes;
  status.journal_overflow_bytes = sources.overflow.bytes();
  if (sources.supervisor.connected()) {
    status.supervisor = SupervisorState::kRunning;
    status.supervisor_pid = sources.supervisor.supervisor_pid();
  } else {
    status.supervisor = SupervisorState::kNone;
  }
  status.ha_store = sources.lease != nullptr;
  if (config.restores_from_history(sources.rings != nullptr)) status.restores_from_history = true;
  if (const auto us = sources.lease != nullptr ? sources.lease->remaining_us() : -1; us >= 0) {
    status.lease_remaining_ms = us / 1000;
  }
  if (sources.trace.is_open()) status.trace_file = sources.trace.file();
  status.trace_lines_lost = sources.trace.lost_lines();
  const auto poison_files = sources.poison_reports.list();
  status.poison_requests = poison_files.size();
  if (!poison_files.empty()) status.poison_request_file = poison_files.back();
}

/// `vxs status` compares these fields with the installed files.
void add_installation_status(const StatusSources& sources, client::Status& status) {
  const config::Config& config = sources.config;
  if (!config.config_file.empty()) {
    status.config_path = config.config_file;
    status.config_digest = config::settings_digest(config.files);
  }
  // Removing an invalid file repairs the configuration.
  if (config::has_file(config.files, config.config_file) && !config::fault_of(config.files))
    status.config_main_file = config.config_file;
  if (auto names = sources.settings_for_next_boot(); !names.empty())
    status.config_next_boot = std::move(names);
  std::string replaced = supervisor::upgraded_binary_path();
  if (replaced.empty() && sources.history != nullptr)
    replaced = sources.history_program.replaced_path();
  if (!replaced.empty()) status.replaced_program = std::move(replaced);
}

std::uint64_t count_running_vms(const Domains& domains) {
  return static_cast<std::uint64_t>(
      std::ranges::count_if(domains.state().domains, [&](const auto& entry) {
        const auto& [domid, domain] = entry;
        return domain.introduced && !domain.shutdown_seen && !domains.served_from_startup(domid);
      }));
}

void add_host_ring_status(const RingServer& rings, const IntroducedDomains& introduced,
                          const Domains& domains, client::Status& status) {
  for (const DomId domid : {domains.control_domid(), domains.store_domid()}) {
    const Domain* const domain = domains.find(domid);
    const bool has_ring =
        introduced.unattached().contains(domid) || (domain != nullptr && domain->introduced);
    if (!has_ring) continue;  // a Linux Xenstore domain
    if (const auto outage = rings.outage(domid)) {
      status.host_ring_state = outage->disabled ? RingState::kDisabled : RingState::kUnattached;
      status.host_ring_domid = domid;
      status.host_ring_time = client::Timestamp{outage->since_us};
      status.host_ring_cause = outage->cause;
      return;
    }
  }
  status.host_ring_state = RingState::kOk;
}

/// Excludes the host ring and the guests that crashed the daemon, which have their own fields.
client::DomainList cut_off_guests(const Domains& domains) {
  client::DomainList guests;
  for (const auto& [domid, domain] : domains.state().domains) {
    if (!domain.introduced || domains.served_from_startup(domid)) continue;
    const auto& session = domains.session(domain.connection);
    if (session.ring_disabled && !session.until_enabled) guests.domids.push_back(domid);
  }
  return guests;
}

void add_unserved_ring_status(const RingServer& rings, const IntroducedDomains& introduced,
                              const Domains& domains, client::Status& status) {
  client::DomainList guests;
  std::optional<RingServer::Outage> first_outage;
  for (const DomId domid : introduced.unattached()) {
    if (domains.served_from_startup(domid)) continue;
    guests.domids.push_back(domid);
    if (!first_outage) first_outage = rings.outage(domid);
  }
  status.unserved_rings = guests.domids.size();
  if (!first_outage) return;
  status.unserved_rings_domains = std::move(guests);
  status.unserved_rings_time = client::Timestamp{first_outage->since_us};
  status.unserved_rings_cause = first_outage->cause;
}

/// Sets no field if Xen cannot be queried, which `vxs status` reports.
void add_zombies(ZombieTracker& tracker, client::Status& status) {
  const auto zombies = tracker.find();
  if (!zombies) return;
  client::DomainList& list = status.zombie_domains.emplace();
  for (const Zombie& zombie : *zombies) list.domids.push_back(zombie.domid);
  if (!zombies->empty()) status.zombie_domains_time = client::Timestamp{zombies->front().since_us};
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
void add_history_status(const StatusSources& sources, Seq last_seq, client::Status& status) {
  const config::Config& config = sources.config;
  if (sources.history == nullptr) {
    status.history_state = config.history_enabled ? HistoryState::kUnavailable : HistoryState::kOff;
    return;
  }
  const history::HistoryProcess::Status& stats = sources.history->status();
  status.history_state =
      sources.history->is_stalled() ? HistoryState::kStalled : history_state(stats.state);
  if (const pid_t pid = sources.history->pid(); pid != 0)
    status.history_pid = static_cast<std::uint64_t>(pid);
  if (stats.confinement) {
    status.history_confinement =
        mechanism_names(confinement::Status::from_bits(*stats.confinement));
  }
  if (!stats.user.empty()) status.history_user = stats.user;
  status.history_repository = config.history_dir();
  status.history_seq = sources.history->durable_seq();
  status.history_lag_records =
      store::seq_distance(sources.history->settled_seq(), last_seq).records;
  status.history_lag_seconds = std::chrono::duration<double>(sources.history->lag()).count();
  status.history_commits = stats.commits;
  status.history_packs = stats.packs;
  status.history_over_quota_domains = client::DomainList{stats.over_quota_domains};
  status.history_min_free_bytes = config.keep_free.bytes({.total = stats.file_system_bytes});
}

}  // namespace

ControlResult handle_status_command(const StatusSources& sources, ControlArgs args) {
  const bool publishes = args.empty();
  if (!publishes && (args.size() != 1 || args[0] != client::kNoPublishArgument))
    return tl::unexpected(protocol::ErrorCode::kInval);
  Server& server = sources.server;
  server.refusals().flush_for_query();
  client::Status status = server_status(server);
  add_process_status(sources, status);
  add_installation_status(sources, status);
  sources.reply_waits.report(status);
  status.quota_exceeded_domains = client::DomainList{quota_exceeded_domains(server.accounts())};
  if (sources.rings != nullptr) {
    add_host_ring_status(*sources.rings, server.introduced(), sources.domains, status);
    add_unserved_ring_status(*sources.rings, server.introduced(), sources.domains, status);
    status.disabled_guests = client::DomainList{server.introduced().disabled_guests()};
    status.cut_off_guests = cut_off_guests(sources.domains);
    status.running_vms = count_running_vms(sources.domains);
    add_ring_slots(sources.session_area, status);
    add_zombies(server.zombies(), status);
  }
  if (publishes && sources.history != nullptr) sources.history->publish_for_reader();
  add_history_status(sources, server.journal().last_seq(), status);
  return client::to_text(status);
}

}  // namespace vxs::daemon
