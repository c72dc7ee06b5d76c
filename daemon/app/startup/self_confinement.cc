#include "daemon/app/startup/self_confinement.hh"

#include <spdlog/spdlog.h>

#include <filesystem>
#include <system_error>
#include <utility>

#include "daemon/host/config/settings.hh"
#include "daemon/host/process/directories.hh"
#include "daemon/update/inherited_files.hh"

namespace vxs::daemon {
namespace {

/// The customary place for traces on a Xen host.
constexpr const char* kXenLogDirectory = "/var/log/xen";

std::string directory_of(const std::string& path) {
  return std::filesystem::path(path).parent_path();
}

/// Editors replace the file, so a reload needs access to its directory. A directory that holds the
/// rest of the system's configuration is not granted.
void allow_reload(const config::Config& config, confinement::DaemonPolicy& policy) {
  const std::string file =
      config.config_file.empty() ? config::Environment().default_config_file : config.config_file;
  policy.readable.push_back(file);
  std::error_code ignored;
  const auto directory = std::filesystem::canonical(directory_of(file), ignored);
  if (directory != "/" && directory != "/etc") policy.readable.push_back(directory);
}

void allow_traces(const config::Config& config, confinement::DaemonPolicy& policy) {
  const std::string trace_directory = directory_of(config.trace_file);
  if (policy.xen || trace_directory == config.log_dir) {
    (void)process::make_directory(config.log_dir, 0755);  // It cannot be created later.
  }
  policy.writable.insert(policy.writable.end(), {config.log_dir, kXenLogDirectory});
  // Rotation needs the directory, but devices and FIFOs are not rotated.
  std::error_code ignored;
  const auto trace = std::filesystem::symlink_status(config.trace_file, ignored);
  if (!exists(trace) || is_regular_file(trace)) {
    policy.writable.push_back(trace_directory);
  } else if (!std::filesystem::is_directory(config.trace_file, ignored)) {
    policy.writable.push_back(config.trace_file);
  }
}

}  // namespace

confinement::Status confine_self(const config::Config& config, const process::Instance& instance,
                                 bool xen, std::vector<std::string> programs) {
  if (!config.confinement || !confinement::kAvailable) {
    spdlog::info("confinement is off");
    return {};
  }
  confinement::DaemonPolicy policy;
  policy.xen = xen;
  policy.programs = std::move(programs);
  policy.programs.emplace_back("/proc/self/exe");  // for reexec_self()
  policy.directories = {config.run_dir, config.runtime_dir(), directory_of(config.socket_path),
                        directory_of(process::socket_lock_path(config.socket_path)),
                        config.journal_dir};
  policy.open_directories = {instance.state_fd(), instance.linked_repository()};
  policy.writable = {config.pid_file};
  if (xen) policy.writable.push_back(directory_of(swap::stream_path()));  // for a hot swap
  allow_reload(config, policy);
  allow_traces(config, policy);
  const confinement::Status status = confinement::confine_daemon(policy);
  spdlog::info("confinement: {}", status.to_text());
  if (!status.seccomp)
    spdlog::warn("cannot install a seccomp filter; all system calls are allowed");
  return status;
}

}  // namespace vxs::daemon
