#include "tools/vxs/health/health_snapshot.hh"

#include <fmt/format.h>

#include <chrono>
#include <ctime>
#include <filesystem>
#include <memory>

#include "daemon/client/query/queries.hh"
#include "daemon/config/quota.hh"
#include "daemon/config/runtime_directory.hh"
#include "daemon/process/file_system_probe.hh"
#include "daemon/process/host_info.hh"
#include "store/base/clocks.hh"
#include "store/base/result.hh"
#include "store/state/seq_jump.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/context/history_sync.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

std::vector<OverQuotaDomain> find_over_quota_domains(const std::string& socket,
                                                     const client::Status& daemon) {
  std::vector<OverQuotaDomain> domains;
  if (!daemon.quota_exceeded_domains) return domains;
  for (const DomId domid : daemon.quota_exceeded_domains->domids) {
    const auto usage = client::query_domain_usage(socket, domid);
    if (!usage || usage->empty()) continue;  // the domain no longer exists
    OverQuotaDomain domain{
        .domid = domid, .name = client::query_domain_name(socket, domid), .exceeded_resources = {}};
    for (const client::ResourceUsage& resource : usage->front().resources) {
      // These two quotas reject nothing: one throttles the guest, the other logs a warning.
      const auto quota = config::quota_from_name(resource.name);
      if (quota == config::Quota::kOutstanding || quota == config::Quota::kSoftMemory) continue;
      if (resource.exceeded_count != 0) domain.exceeded_resources.push_back(resource);
    }
    if (!domain.exceeded_resources.empty()) domains.push_back(std::move(domain));
  }
  return domains;
}

/// Sets `replicator` in a snapshot whose `daemon` is set.
void read_replicator(HealthSnapshot& health) {
  const std::string& socket = health.location.socket;
  auto& replicator = health.replicator;
  replicator = read_ha_member(socket);
  if (!replicator) replicator = client::read_replicator_status(socket);
  if (!replicator || !health.daemon || !health.daemon->seq || !replicator->lag_seconds) return;
  const Seq daemon_seq = health.daemon->seq.value_or(0), etcd_seq = replicator->seq.value_or(0);
  replicator->lag_records = store::seq_distance(etcd_seq, daemon_seq).records;
}

/// Keeps the alert for a gap if the clock was wrong at boot, and has been corrected since.
void correct_gap_time(store::MissingPeriod& gap, std::int64_t now_us) {
  timespec uptime{};
  if (gap.boot_id != daemon::boot_id() || ::clock_gettime(CLOCK_BOOTTIME, &uptime) != 0) return;
  const std::int64_t boot_us = now_us - uptime.tv_sec * kSecondUs;
  if (gap.recorded_us < boot_us || gap.recorded_us > now_us + kRecentWindowUs)
    gap.recorded_us = boot_us;
}

void correct_history_lag(client::Status& daemon) {
  // The repository has not been opened, so its end is unknown.
  if (daemon.history_seq == Seq{0}) daemon.history_lag_records.reset();
}

/// Two timeouts, for the host's store and an HA store, fit into one scrape.
constexpr std::chrono::seconds kStateDirTimeout{4};

void inspect_state_dir(HealthSnapshot& health) {
  const std::string& history_dir = health.location.history_dir;
  for (const std::string& path : {history_dir, health.journal_dir}) {
    if (auto denied = read_permission_error(path))
      health.permission_errors.push_back(*std::move(denied));
  }
  inspect_history_files(health);
  const auto env = make_posix_env();
  health.history_space = env->space(history_dir);
  health.journal_space = env->space(health.journal_dir);
}

/// Rehearses the accesses of `vxs status` and `vxs metrics` with a timeout. The query of the free
/// space reaches the server of a network file system even if all files are cached.
bool state_dir_responds(const Location& location) {
  process::FileSystemProbe probe([&location] {
    HealthSnapshot health;
    health.location = location;
    health.journal_dir = location.journal_dir;
    inspect_state_dir(health);
    (void)make_posix_env()->space(location.state_dir);
    (void)history_disk_usage(location.history_dir);
    (void)reader::Repository::open(location.history_dir);
  });
  return probe.finishes_within(kStateDirTimeout);
}

/// Completes a snapshot whose `location`, `journal_dir` and processes are set.
void inspect_files(HealthSnapshot& health) {
  const Location& location = health.location;
  health.time_us = unix_time_us();
  // The replicator listens on an HA store's socket, and the daemon has a socket of its own.
  const std::string crash_file = process::crash_record_path(
      health.is_ha_store()
          ? std::filesystem::path(location.socket).replace_filename("daemon-socket").string()
          : location.socket);
  health.crashes = process::read_crash_record(crash_file).value_or(process::CrashRecord());
  if (!health.is_state_dir_hung) inspect_state_dir(health);
  if (auto denied = read_permission_error(crash_file))
    health.permission_errors.push_back(*std::move(denied));
}

/// A successful hot swap removes its stream. One that remains is outdated if a daemon has started
/// since, unless that daemon had an empty store.
std::string find_saved_state(const HealthSnapshot& health) {
  namespace fs = std::filesystem;
  const std::string& socket = health.location.socket;
  const fs::path stream = fs::path(socket).replace_filename("state_dump");
  std::error_code error;
  const auto saved = fs::last_write_time(stream, error);
  if (error) return {};
  // C xenstored leaves its stream behind if it cannot execute its successor, and keeps serving.
  // Only a stock daemon that has created its socket since then has started empty.
  const bool is_stock = !health.daemon && client::is_stock_daemon_error(health.daemon.error());
  if (is_stock && fs::last_write_time(socket, error) < saved) return {};
  const auto started = fs::last_write_time(config::history_path_file(socket), error);
  const bool is_current =
      health.losses.cause == process::kEmptyStoreCause || (!health.daemon && saved >= started);
  return is_current ? stream : "";
}

std::string ha_journal_directory(const std::string& socket) {
  return std::filesystem::path(socket).replace_filename("journal");
}

/// Returns the snapshot of the HA store, or null if vxenstored-ha.service has not run on this host.
std::shared_ptr<const HealthSnapshot> take_ha_snapshot(const Location& host,
                                                       client::Publish publish) {
  const std::string socket = default_ha_socket(host.socket);
  std::error_code ignored;
  if (!std::filesystem::exists(std::filesystem::path(socket).parent_path(), ignored)) return {};
  auto health = std::make_shared<HealthSnapshot>();
  Location& location = health->location;
  location.socket = socket;
  health->daemon = query_local_daemon(socket, client::kReplyTimeout, publish);
  read_replicator(*health);
  const client::Status daemon = health->daemon.value_or(client::Status());
  location.state_dir = daemon.state_dir.value_or(kHaStateDir);
  location.history_dir = daemon.history_repository.value_or(location.state_dir + "/history.git");
  health->journal_dir = ha_journal_directory(socket);
  health->is_state_dir_hung = !state_dir_responds(location);
  inspect_files(*health);
  return health;
}

}  // namespace

std::string OverQuotaDomain::label() const { return domain_label(domid, name); }

FileTotals count_files(const std::string& directory, std::string_view prefix,
                       std::string_view suffix) {
  FileTotals files;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(directory, error)) {
    const std::string name = entry.path().filename().string();
    if (!name.starts_with(prefix) || !name.ends_with(suffix)) continue;
    const std::uintmax_t size = entry.file_size(error);
    if (error) continue;
    ++files.count;
    files.bytes += size;
  }
  return files;
}

std::uint64_t history_disk_usage(const std::string& repository) {
  return count_files(repository + "/objects/pack", "", "").bytes +
         count_files(fmt::format("{}/{}", repository, store::kIndexDirectory), "", "").bytes +
         count_files(fmt::format("{}/{}/objects/pack", repository, store::kDamagedDirectory), "",
                     "")
             .bytes;
}

void inspect_history_files(HealthSnapshot& health) {
  const auto env = make_posix_env();
  store::RepositoryFiles history(*env, health.location.history_dir, false);
  if (auto findings = store::read_damage_report(history)) {
    health.history_damage = *std::move(findings);
  }
  for (const store::MissingPeriod& period : store::read_missing_periods(history)) {
    if (loss_info(period.cause).kind == store::LossKind::kUnexpectedGap)
      health.history_gap = period;
  }
  if (health.history_gap) correct_gap_time(*health.history_gap, health.time_us);
  if (auto reach = HistoryReach::measure(health.location)) health.history_reach = *std::move(reach);
}

Result<HealthSnapshot> take_health_snapshot(const CommonOptions& common, client::Publish publish) {
  HealthSnapshot health;
  Location& location = health.location;
  Source source(common, InvalidFiles::kSalvage, client::kReplyTimeout, publish);
  location = VXS_TRY(source.location(StateDirAccess::kAvoid));
  health.is_state_dir_hung = !state_dir_responds(location);
  if (!health.is_state_dir_hung) location = VXS_TRY(source.location());
  health.daemon = source.daemon();
  if (health.daemon) correct_history_lag(*health.daemon);
  read_replicator(health);
  if (!health.daemon && is_permission_error(health.daemon.error())) {
    return tl::unexpected(health.daemon.error());
  }
  const client::Status* const daemon = health.daemon ? &*health.daemon : nullptr;
  std::error_code ignored;  // In another mount namespace, the daemon's path may not exist.
  if (daemon != nullptr && daemon->state_dir && !common.state_dir.empty() &&
      !health.is_state_dir_hung && std::filesystem::exists(*daemon->state_dir, ignored) &&
      !is_same_directory(*daemon->state_dir, location.state_dir)) {
    return invalid("cannot use --state-dir: the running daemon uses " + *daemon->state_dir,
                   "to inspect a copy, select its history with -R");
  }
  // This also covers a frozen file system.
  if (daemon != nullptr && daemon->state_dir_unresponsive == true) health.is_state_dir_hung = true;
  if (daemon != nullptr)
    health.over_quota_domains = find_over_quota_domains(location.socket, *daemon);
  if (health.is_ha_store()) {
    health.journal_dir = ha_journal_directory(location.socket);
  } else if (health.is_state_dir_hung) {
    health.journal_dir =
        daemon != nullptr ? daemon->journal_dir.value_or("") : location.journal_dir;
  } else {
    health.journal_dir = journal_directory(common, location, daemon);
  }
  inspect_files(health);
  if (health.is_ha_store()) return health;
  health.disconnects = process::read_crash_record(process::disconnect_record_path(location.socket))
                           .value_or(process::CrashRecord());
  health.losses = process::read_crash_record(process::loss_record_path(location.socket))
                      .value_or(process::CrashRecord());
  health.saved_state = find_saved_state(health);
  if (daemon != nullptr)
    health.pending_changes = find_pending_changes(*daemon, location.socket, !location.config_error);
  health.restart_advice = find_restart_advice(location.socket);
  health.ha_store = take_ha_snapshot(location, publish);
  health.pool = client::read_pool_status(location.socket, location.is_in_pool);
  return health;
}

}  // namespace vxs::tools
