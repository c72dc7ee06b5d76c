#include "tools/vxs/survey.hh"

#include <fmt/format.h>

#include <chrono>
#include <filesystem>
#include <memory>

#include "daemon/host/config/quota.hh"
#include "tools/vxs/permission.hh"
#include "tools/vxs/state_place.hh"

namespace vxs::tools {
namespace {

std::vector<StoppedDomain> find_stopped(const std::string& socket, const DaemonStatus& daemon) {
  std::vector<StoppedDomain> domains;
  for (const DomId domid : parse_domain_list(told(daemon, "quota-exceeded-domains"))) {
    const auto uses = ask_domain_uses(socket, domid);
    if (!uses || uses->empty()) continue;  // the domain no longer exists
    StoppedDomain domain{.domid = domid, .name = ask_domain_name(socket, domid), .stopped = {}};
    for (const Resource& resource : uses->front().resources) {
      // These two quotas reject nothing: one throttles the guest, the other logs a warning.
      const auto quota = config::quota_from_name(resource.name);
      if (quota == config::Quota::kOutstanding || quota == config::Quota::kSoftMemory) continue;
      if (resource.refused != 0) domain.stopped.push_back(resource);
    }
    if (!domain.stopped.empty()) domains.push_back(std::move(domain));
  }
  return domains;
}

/// Reads the replicator's status and adds `lag-records`, the number of records missing from etcd,
/// which is computed from the sequence numbers of the daemon and the replicator.
std::optional<DaemonStatus> ask_replicator(const std::string& socket, const DaemonStatus* daemon) {
  auto lines = read_replicator_status(socket);
  if (!lines || daemon == nullptr || told(*lines, "lag-seconds").empty()) return lines;
  const std::uint64_t here = told_number(*daemon, "seq"), there = told_number(*lines, "seq");
  lines->emplace_back("lag-records", std::to_string(here > there ? here - there : 0));
  return lines;
}

}  // namespace

std::string StoppedDomain::label() const { return domain_label(domid, name); }

Files count_files(const std::string& directory, std::string_view prefix, std::string_view suffix) {
  Files files;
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

std::uint64_t bytes_of_history(const std::string& repository) {
  return count_files(repository + "/objects/pack", "", "").bytes;
}

reader::ReadResult<Survey> make_survey(const CommonOptions& common) {
  const auto location = locate(common);
  if (!location) return tl::make_unexpected(location.error());
  Survey survey;
  survey.location = *location;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  survey.time_us = std::chrono::duration_cast<std::chrono::microseconds>(now).count();
  survey.daemon = ask_daemon(location->socket);
  if (!survey.daemon && is_permission_error(survey.daemon.error())) {
    return reader::unreadable(survey.daemon.error());
  }
  const DaemonStatus* const daemon = survey.daemon ? &*survey.daemon : nullptr;
  survey.replicator = ask_replicator(location->socket, daemon);
  if (daemon != nullptr) survey.stopped = find_stopped(location->socket, *daemon);
  survey.journal_dir = journal_directory(common, *location, daemon);
  const std::string crash_file = process::crash_record_path(location->socket);
  survey.crashes = process::read_crash_record(crash_file).value_or(process::CrashRecord());
  for (const std::string& path : {location->history_dir, survey.journal_dir, crash_file}) {
    if (auto denied = read_denied(path)) survey.denied.push_back(*std::move(denied));
  }
  const auto env = store::make_posix_env();
  survey.history_space = env->space(location->history_dir);
  survey.journal_space = env->space(survey.journal_dir);
  return survey;
}

}  // namespace vxs::tools
