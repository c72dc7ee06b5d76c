#include "daemon/config/settings.hh"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <utility>

#include "daemon/config/file.hh"
#include "daemon/config/runtime_directory.hh"
#include "store/base/result.hh"

namespace vxs::config {
namespace {

constexpr std::uint64_t kDefaultJournalSizeMax = 256ULL << 20;
constexpr std::uint64_t kDefaultJournalSizeMin = 64ULL << 20;
/// Lower bound of the default journal-max-size, however small the file system is.
constexpr std::uint64_t kSmallDiskJournalSizeMin = 4ULL << 20;
// C xenstored caps -M at the protocol limit, so "unlimited" also means this value.
constexpr std::uint32_t kPathLimit = 2048;

std::string absolute(const std::string& path, const std::string& base) {
  return (std::filesystem::path(base) / path).lexically_normal().string();
}

/// Resolves the relative paths in `config` against `base`.
void make_absolute(Config& config, const std::string& base) {
  for (std::string* const path :
       {&config.run_dir, &config.socket_path, &config.pid_file, &config.state_dir,
        &config.journal_dir, &config.log_dir, &config.copies_dir}) {
    if (!path->empty()) *path = absolute(*path, base);
  }
}

void set_default_paths(const Environment& environment, Config& config) {
  const auto set_if_empty = [](std::string& path, const std::string& fallback) {
    if (path.empty()) path = fallback;
  };
  set_if_empty(config.run_dir, kXenRunDirectory);
  set_if_empty(config.socket_path, config.run_dir + "/socket");
  const std::string variable = environment.xenstored_rundir.value_or("");
  const std::string rundir = absolute(variable, environment.working_directory);
  const bool is_private = !variable.empty() && !is_xen_run_directory(rundir);
  set_if_empty(config.state_dir, is_private ? rundir + "/state" : "/var/lib/vxenstored");
  set_if_empty(config.copies_dir, is_private ? rundir + "/copies" : "/var/lib/vxenstored-copies");
  set_if_empty(config.journal_dir, config.runtime_dir() + "/journal");
  set_if_empty(config.log_dir, "/var/lib/xen/xenstore");
  // Unlike the other paths, a relative trace file is resolved against the log directory (I12).
  if (!config.trace_file.empty()) config.trace_file = absolute(config.trace_file, config.log_dir);
}

std::uint64_t default_journal_max_bytes(const Environment& environment,
                                        const std::string& journal_dir) {
  std::uint64_t max_bytes = kDefaultJournalSizeMax;
  if (environment.memory_bytes != 0) {
    max_bytes =
        std::clamp(environment.memory_bytes / 10, kDefaultJournalSizeMin, kDefaultJournalSizeMax);
  }
  // The size of /run is typically also a tenth of the host's memory, so the journal could fill it.
  // Other services need /run too, so use at most a quarter of the file system.
  const std::uint64_t disk = environment.file_system_bytes(journal_dir);
  return disk == 0 ? max_bytes : std::clamp(disk / 4, kSmallDiskJournalSizeMin, max_bytes);
}

/// Validates and adjusts the settings for --ha-store. An HA store has no guests, and its
/// state is independent of this host, so a reboot must not reset it.
Result<void> apply_ha_store_constraints(Config& config) {
  if (config.xen == XenMode::kOn) {
    return invalid(
        "cannot combine --ha-store with xen 'on': an HA store cannot serve "
        "guests, because their rings cannot wait for other hosts");
  }
  if (config.on_reboot == OnReboot::kReset) {
    return invalid(
        "cannot combine --ha-store with on-reboot 'reset': the state of an HA "
        "store outlives any single host");
  }
  if (config.live_update) {
    return invalid(
        "cannot combine --ha-store with --live-update: the state of the "
        "previous daemon is not replicated");
  }
  config.xen = XenMode::kOff;
  config.on_reboot = OnReboot::kRestore;
  config.history_storage = HistoryStorage::kDisk;
  return {};
}

}  // namespace

std::string selected_file(const std::optional<std::string>& config_option,
                          const Environment& environment) {
  return absolute(config_option.value_or(environment.default_config_file),
                  environment.working_directory);
}

Result<ConfigFiles> read_selected_files(const std::optional<std::string>& config_option,
                                        const Environment& environment) {
  return read_config_files(selected_file(config_option, environment), config_option.has_value());
}

Result<Config> resolve(const Options& options, const ConfigFiles& files,
                       const Environment& environment) {
  Config defaults;
  defaults.journal_max_bytes = 0;  // 0 means not set; the default is computed below
  Config config = VXS_TRY(parse_files(files, std::move(defaults)));
  config.files = files;
  config.startup_files = files;
  make_absolute(config, "/");
  const auto override_from_env = [](const std::optional<std::string>& variable, std::string& path) {
    if (variable && !variable->empty()) path = *variable;
  };
  override_from_env(environment.xenstored_rundir, config.run_dir);
  override_from_env(environment.xenstored_path, config.socket_path);
  if (options) options(config);
  make_absolute(config, environment.working_directory);

  set_default_paths(environment, config);
  if (config.journal_max_bytes == 0) {
    config.journal_max_bytes = default_journal_max_bytes(environment, config.journal_dir);
  }
  std::uint32_t& path = config.quotas[Quota::kPathMax];
  if (path > kPathLimit) {
    config.warnings.push_back("quota path-max is reduced from " + std::to_string(path) +
                              " to its maximum, " + std::to_string(kPathLimit));
  }
  path = path == 0 ? kPathLimit : std::min(path, kPathLimit);
  if (config.journal_dir == config.state_dir) {
    return invalid("journal-dir and state-dir are both " + config.state_dir + "; they must differ");
  }
  if (config.ha_store) {
    VXS_TRY(apply_ha_store_constraints(config));
  }
  return config;
}

}  // namespace vxs::config
