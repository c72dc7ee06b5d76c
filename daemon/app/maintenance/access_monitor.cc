#include "daemon/app/maintenance/access_monitor.hh"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>

#include "daemon/host/config/settings.hh"
#include "daemon/host/process/instance.hh"
#include "store/base/descriptor.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::daemon {
namespace {

/// Returns 0 if `path` can be opened, and otherwise the errno value.
int try_open(const std::string& path, int mode = O_RDONLY) {
  const Descriptor file(::open(path.c_str(), mode | O_CLOEXEC | O_NONBLOCK));
  return file ? 0 : errno;
}

/// Returns true if `path` is forbidden or, if it is missing, would be created in a forbidden place.
bool is_out_of_reach(std::filesystem::path path) {
  int error = 0;
  while ((error = try_open(path)) == ENOENT && path.has_relative_path()) path = path.parent_path();
  return error == EACCES;
}

std::array<std::string, 2> rescue_directories(const config::Config& config) {
  return {config.state_dir + "/rescued", config.runtime_dir() + "/rescued"};
}

}  // namespace

AccessMonitor::AccessMonitor(const config::Config& config, bool xen)
    : own_paths_{config.journal_dir, std::filesystem::path(config.socket_path).parent_path(),
                 config.pid_file},
      journal_dir_(config.journal_dir),
      state_dir_(config.state_dir),
      ring_file_(xen ? "/proc/xen/xsd_kva" : ""),
      config_file_(config.config_file.empty() ? config::Environment().default_config_file
                                              : config.config_file) {
  std::erase_if(own_paths_, [](const auto& path) { return path.empty() || is_out_of_reach(path); });
  if (try_open(ring_file_, O_RDWR) != ENOENT) ring_file_.clear();
  if (try_open(config_file_) == EACCES) config_file_.clear();
}

std::optional<std::string> AccessMonitor::find_lost_path(bool is_state_directory_lost) const {
  std::optional<std::string> lost;
  for (const std::string& path : own_paths_) {
    if (!is_out_of_reach(path)) continue;
    if (path == journal_dir_ && ::access((path + '/' + process::kLockName).c_str(), F_OK) == 0) {
      return std::nullopt;
    }
    if (!lost) lost = path;
  }
  if (!lost && is_state_directory_lost && !state_dir_.empty() && is_out_of_reach(state_dir_)) {
    return state_dir_;
  }
  if (!lost && !ring_file_.empty() && try_open(ring_file_, O_RDWR) == EACCES) return ring_file_;
  return lost;
}

std::optional<std::string> AccessMonitor::find_lost_configuration() const {
  if (try_open(config_file_) == EACCES) return config_file_;
  return std::nullopt;
}

Result<void> rescue_state(Env& env, const config::Config& config, const store::CheckpointMeta& meta,
                          const store::Tree& tree, const store::SystemState& system) {
  Result<void> written;
  for (const std::string& directory : rescue_directories(config)) {
    written = env.make_directories(directory);
    if (written) written = store::write_checkpoint(env, directory, meta, tree, system);
    if (written) break;
    // The daemon continues after a failure, which would make this checkpoint stale.
    (void)env.remove_file(directory + '/' + store::checkpoint_name(meta.seq));
  }
  return written;
}

Result<bool> restore_rescued_state(Env& env, const config::Config& config, bool is_restart) {
  const auto is_segment = [](const auto& name) {
    return store::parse_segment_name(name).has_value();
  };
  if (const auto names = env.list_directory(config.journal_dir);
      is_restart && names && std::ranges::any_of(*names, is_segment)) {
    return false;
  }
  bool is_restored = false;
  for (const std::string& directory : rescue_directories(config)) {
    const auto names = env.list_directory(directory);
    if (!names) continue;
    for (const std::string& name : *names) {
      const std::string source = std::filesystem::path(directory) / name;
      if (store::parse_checkpoint_name(name)) {
        const std::string target = std::filesystem::path(config.journal_dir) / name;
        const std::string bytes = VXS_TRY(env.read_file(source));
        VXS_TRY(write_file(env, target + ".tmp", bytes));
        VXS_TRY(env.rename_file(target + ".tmp", target));
        VXS_TRY(env.sync_directory(config.journal_dir));
        is_restored = true;
      }
      VXS_TRY(env.remove_file(source));
    }
    VXS_TRY(env.sync_directory(directory));
    (void)::rmdir(directory.c_str());
  }
  return is_restored;
}

}  // namespace vxs::daemon
