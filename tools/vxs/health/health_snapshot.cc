#include "tools/vxs/health/health_snapshot.hh"

#include <fmt/format.h>

#include <chrono>
#include <filesystem>
#include <memory>

#include "daemon/client/query/queries.hh"
#include "daemon/host/config/quota.hh"
#include "store/base/result.hh"
#include "tools/vxs/context/daemon_state.hh"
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

/// Reads the replicator's status and adds `lag_records`, the number of records missing from etcd,
/// which is computed from the sequence numbers of the daemon and the replicator.
std::optional<client::ReplicatorStatus> query_replicator(const std::string& socket,
                                                         const client::Status* daemon) {
  auto status = client::read_replicator_status(socket);
  if (!status || daemon == nullptr || !status->lag_seconds) return status;
  const Seq daemon_seq = daemon->seq.value_or(0), etcd_seq = status->seq.value_or(0);
  status->lag_records = daemon_seq > etcd_seq ? daemon_seq - etcd_seq : 0;
  return status;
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
  return count_files(repository + "/objects/pack", "", "").bytes;
}

Result<HealthSnapshot> take_health_snapshot(const CommonOptions& common) {
  const auto location = VXS_TRY(resolve_location(common));
  HealthSnapshot health;
  health.location = location;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  health.time_us = std::chrono::duration_cast<std::chrono::microseconds>(now).count();
  health.daemon = client::query_daemon_status(location.socket);
  if (!health.daemon && is_permission_error(health.daemon.error().message)) {
    return tl::unexpected(health.daemon.error());
  }
  const client::Status* const daemon = health.daemon ? &*health.daemon : nullptr;
  health.replicator = query_replicator(location.socket, daemon);
  if (daemon != nullptr)
    health.over_quota_domains = find_over_quota_domains(location.socket, *daemon);
  health.journal_dir = journal_directory(common, location, daemon);
  const std::string crash_file = process::crash_record_path(location.socket);
  health.crashes = process::read_crash_record(crash_file).value_or(process::CrashRecord());
  for (const std::string& path : {location.history_dir, health.journal_dir, crash_file}) {
    if (auto denied = read_permission_error(path))
      health.permission_errors.push_back(*std::move(denied));
  }
  const auto env = make_posix_env();
  store::RepositoryFiles history(*env, location.history_dir, false);
  if (auto findings = store::DamagedDirectory(history).findings()) {
    health.history_damage = *std::move(findings);
  }
  health.history_space = env->space(location.history_dir);
  health.journal_space = env->space(health.journal_dir);
  return health;
}

}  // namespace vxs::tools
