#include "daemon/app/startup/self_confinement.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <filesystem>
#include <system_error>
#include <utility>

#include "daemon/host/config/settings.hh"
#include "daemon/host/process/directories.hh"
#include "daemon/update/inherited_files.hh"
#include "store/base/crc32c.hh"

namespace vxs::daemon {
namespace {

/// The customary place for traces on a Xen host.
constexpr const char* kXenLogDirectory = "/var/log/xen";
constexpr std::string_view kKeptDirectoryPrefix = "directory-";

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

void allow_traces(const config::Config& config, KeptDirectories& directories,
                  confinement::DaemonPolicy& policy) {
  const std::string trace_directory = directory_of(config.trace_file);
  // The log directory cannot be created later.
  policy.open_writable = {
      directories.open(config.log_dir, policy.xen || trace_directory == config.log_dir),
      directories.open(kXenLogDirectory, false)};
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

KeptDirectories::KeptDirectories(supervisor::Client* supervisor,
                                 supervisor::InheritedState& inherited)
    : supervisor_(supervisor),
      is_after_crash_(inherited.starts > 1 && inherited.update != supervisor::UpdateRole::kTrial &&
                      !supervisor::is_planned_restart(inherited.previous_status)) {
  for (auto& [name, fd] : inherited.descriptors) {
    if (name.starts_with(kKeptDirectoryPrefix)) unused_[name] = std::move(fd);
  }
  // The previous daemon may have crashed before it opened them.
  if (unused_.empty()) is_after_crash_ = false;
}

int KeptDirectories::open(const std::string& path, bool create) {
  const std::string name = fmt::format("{}{:x}", kKeptDirectoryPrefix, crc32c(0, path));
  used_.insert(unused_.extract(name));
  if (!used_.contains(name) && !is_after_crash_) {
    if (create) (void)process::make_directory(path, 0755);
    Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (directory) used_[name] = std::move(directory);
  }
  const auto found = used_.find(name);
  if (found == used_.end()) return -1;
  if (supervisor_ != nullptr) supervisor_->keep(name, found->second.get());
  return found->second.get();
}

void KeptDirectories::release(bool all) {
  if (all) unused_.merge(used_);
  for (const auto& [name, fd] : std::exchange(unused_, {})) {
    if (supervisor_ != nullptr) supervisor_->release(name);
  }
}

confinement::Status confine_self(const config::Config& config, const process::Instance& instance,
                                 KeptDirectories& directories, bool xen,
                                 std::vector<std::string> programs) {
  if (!config.confinement || !confinement::kAvailable) {
    spdlog::info("confinement is off");
    return {};
  }
  confinement::DaemonPolicy policy;
  policy.xen = xen;
  policy.programs = std::move(programs);
  policy.directories = {config.run_dir, config.runtime_dir(), directory_of(config.socket_path),
                        directory_of(process::socket_lock_path(config.socket_path)),
                        config.journal_dir};
  policy.open_directories = {instance.state_fd(), instance.linked_repository()};
  policy.writable = {config.pid_file};
  if (xen) policy.writable.push_back(directory_of(swap::stream_path()));  // for a hot swap
  allow_reload(config, policy);
  allow_traces(config, directories, policy);
  const confinement::Status status = confinement::confine_daemon(policy);
  spdlog::info("confinement: {}", status.to_text());
  if (!status.seccomp)
    spdlog::warn("cannot install a seccomp filter; all system calls are allowed");
  return status;
}

}  // namespace vxs::daemon
