#include "daemon/history/history_storage.hh"

#include <string>

#include "daemon/config/runtime_directory.hh"
#include "daemon/logging/spdlog.hh"
#include "store/base/replace_file.hh"

namespace vxs::daemon {
namespace {

void write_history_path_file(const config::Config& config) {
  (void)replace_file(config::history_path_file(config.socket_path), config.history_dir());
}

}  // namespace

void update_history_path_file(const config::Config& config, Env& env) {
  const auto path = env.read_file(config::history_path_file(config.socket_path));
  if (!path || *path != config.history_dir()) write_history_path_file(config);
}

void prepare_history_storage(const config::Config& config, Env& env, std::int64_t now) {
  write_history_path_file(config);
  if (config.history_storage != config::HistoryStorage::kMemory) return;
  if (!env.is_memory_file_system(config.runtime_dir())) {
    spdlog::warn("history.storage is \"memory\", but {} is not on a tmpfs", config.runtime_dir());
  }
  config::Config on_disk = config;
  on_disk.history_storage = config::HistoryStorage::kDisk;
  const std::string repository = on_disk.history_dir();
  if (repository == config.history_dir() || !env.exists(repository)) return;
  const std::string target = repository + ".before-" + std::to_string(now);
  auto moved = env.rename_file(repository, target);
  if (moved) moved = env.sync_directory(config.state_dir);
  if (moved) {
    spdlog::warn(
        "the history is now kept in memory. The earlier history remains on disk in {}; delete it "
        "if you do not need it",
        target);
  } else {
    spdlog::error(
        "cannot move the earlier history aside: {}. Move or delete {} before you set "
        "history.storage to \"disk\" again",
        moved.error().text(), repository);
  }
}

}  // namespace vxs::daemon
