#include "daemon/reload/config_loader.hh"

#include <filesystem>
#include <utility>
#include <vector>

#include "daemon/config/quota_minimums.hh"
#include "daemon/config/runtime_directory.hh"
#include "daemon/config/salvage.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/listen_socket.hh"
#include "daemon/process/xen_probe.hh"
#include "store/base/c_strings.hh"
#include "store/base/memory_file.hh"

namespace vxs::daemon {
namespace {

Result<config::ConfigFiles> fetch_files(supervisor::Client& supervisor) {
  const Descriptor file = VXS_TRY(supervisor.open(supervisor::MessageType::kReadConfiguration, {}));
  const std::string contents = read_memory_file(file.get());
  std::string_view bytes = contents;
  if (auto files = config::consume_config_files(bytes)) return *std::move(files);
  return damaged("cannot decode the supervisor's copy of the files");
}

bool is_xen_host(const config::Config& config) { return process::detect_xen(config.xen).present; }

bool has_entry(const std::string& path) {
  std::error_code ignored;
  return exists(std::filesystem::symlink_status(path, ignored));
}

/// An option is accepted, as C xenstored accepts it.
std::vector<config::UnusableQuota> unusable_quotas_in_files(const config::Config& config) {
  if (config.xen == config::XenMode::kOff) return {};  // There are no guests.
  auto quotas = config::find_unusable_quotas(config.quotas, config.files);
  std::erase_if(quotas, [](const config::UnusableQuota& quota) { return !quota.is_from_file; });
  return quotas;
}

/// For a reload. The value in force is safer than the default, which may be much higher.
Result<config::Config> refuse_unusable_quotas(config::Config config) {
  const auto unusable = unusable_quotas_in_files(config);
  if (unusable.empty()) return config;
  return invalid(unusable.front().message);
}

/// Such a quota must not prevent a boot or a live update, nor stop the history.
config::Config without_unusable_quotas(config::Config config) {
  for (const auto& unusable : unusable_quotas_in_files(config)) {
    config.quotas[unusable.quota] = config::quota_info(unusable.quota).default_value;
    config.warnings.push_back(unusable.message + "; using the default");
  }
  return config;
}

}  // namespace

Result<config::Config, config::EarlyExit> ConfigLoader::read() const {
  return config::parse_config(argc_, argv_, environment_).map(without_unusable_quotas);
}

Result<config::Config> ConfigLoader::parse(const config::ConfigFiles& files) const {
  return config::reparse_config(argc_, argv_, environment_, files).map(without_unusable_quotas);
}

std::optional<config::Config> ConfigLoader::salvage(const std::string& fault) const {
  const auto is_valid = [this](const config::ConfigFiles& files) {
    return parse(files).and_then(config::check_runtime_paths).has_value();
  };
  const auto defaults = parse({});
  if (!defaults || defaults->live_update) return std::nullopt;
  auto config = parse(config::salvage_files(defaults->config_file, fault, is_valid));
  if (!config || !is_xen_host(*config) || !config::check_runtime_paths(*config))
    return std::nullopt;
  return *std::move(config);
}

Result<config::Config> ConfigLoader::effective_config(
    const Result<config::Config, config::EarlyExit>& parsed,
    const supervisor::InheritedState& inherited) {
  auto current = parsed.map_error(
      [](const config::EarlyExit& exit) { return invalid(exit.reason()).value(); });
  const auto saved = load_saved_configuration(inherited);
  if (current && (!saved || config::fault_of(saved->latest)) && is_xen_host(*current)) {
    if (auto usable = config::check_runtime_paths(*current); !usable)
      current = tl::unexpected(std::move(usable).error());
  }
  if (saved) {
    auto merged =
        (current ? current : parse(saved->latest)).and_then([&](const config::Config& latest) {
          return merge(latest, *saved);
        });
    if (merged) return merged;
  }
  return first_config(std::move(current), inherited.update == supervisor::UpdateRole::kTrial);
}

Result<config::Config> ConfigLoader::first_config(Result<config::Config> current, bool is_trial) {
  if (current) {
    history_files_ = current->files;
    if (!is_xen_host(*current) || (current->live_update && !is_trial)) return current;
    auto earlier = load_boot_configuration(boot_configuration_path());
    if (!earlier || !config::fault_of(earlier->startup)) return current;
    earlier->history = current->files;
    return merge(*current, *earlier);
  }
  const auto salvaged = is_trial ? std::nullopt : salvage(current.error().text());
  if (!salvaged) return current;
  if (const auto earlier = load_boot_configuration(boot_configuration_path())) {
    auto merged = merge(*salvaged, *earlier);
    const bool is_moved =
        merged && !has_entry(merged->journal_dir) && has_entry(salvaged->journal_dir);
    if (!is_moved) return merged;
  }
  // A full /run may have prevented the previous daemon from saving its configuration.
  if (has_entry(process::socket_lock_path(salvaged->socket_path)) &&
      !has_entry(salvaged->journal_dir)) {
    return invalid(current.error().text() +
                   "; cannot find the previous daemon's journal without a valid configuration");
  }
  history_files_ = salvaged->files;
  return *salvaged;
}

Result<config::Config> ConfigLoader::merge(const config::Config& latest,
                                           const SavedConfiguration& saved) {
  const config::Config startup = VXS_TRY(parse(saved.startup));
  config::Config merged = merge_after_crash(latest, startup);
  const bool is_repair = config::fault_of(saved.latest) && !config::fault_of(latest.files);
  history_files_ = is_repair || config::fault_of(saved.history) ? latest.files : saved.history;
  if (history_files_ != saved.startup) {
    const config::Config history = VXS_TRY(parse(history_files_));
    merged.state_dir = history.state_dir;
    merged.history_storage = history.history_storage;
  }
  return merged;
}

std::string ConfigLoader::boot_configuration_path() const {
  const config::Config defaults = config::resolve({}, {}, environment_).value_or(config::Config());
  return config::runtime_file(defaults.socket_path, ".configuration");
}

void ConfigLoader::save_for_boot(const config::Config& config) const {
  save_boot_configuration(boot_configuration_path(), {config.startup_files, {}, history_files_});
}

void ConfigLoader::log_changes(const config::Config& effective,
                               const supervisor::InheritedState& inherited) const {
  const auto saved = load_saved_configuration(inherited);
  if (!saved || saved->latest == effective.files) return;
  const auto previous = parse(saved->latest);
  if (!previous) return;
  for (const Setting& setting : settings()) {
    const std::string before = setting.format(*previous);
    const std::string after = setting.format(effective);
    if (setting.apply && before != after) {
      spdlog::info("configuration: {}: {} -> {}", setting.name, before, after);
    }
  }
}

std::vector<std::string> ConfigLoader::settings_for_next_boot(const config::Config& config) const {
  std::vector<std::string> names;
  if (config.files == config.startup_files) return names;
  const auto latest = parse(config.files), startup = parse(config.startup_files);
  if (!latest || !startup) return names;
  for (const Setting& setting : settings()) {
    if (!setting.apply && setting.format(*latest) != setting.format(*startup) &&
        setting.format(*latest) != setting.format(config))
      names.push_back(setting.name);
  }
  if (latest->journal_max_bytes < config.journal_max_bytes) names.emplace_back("journal-max-size");
  return names;
}

void ConfigLoader::save(const config::Config& config, supervisor::Client& supervisor) {
  if (auto fd =
          save_configuration(supervisor, {config.startup_files, config.files, history_files_}))
    saved_fd_ = std::move(fd);
}

bool ConfigLoader::reload(const ReloadTargets& targets, supervisor::Client& supervisor) {
  const bool is_repair = config::fault_of(targets.config.files).has_value();
  const auto next = fetch_files(supervisor).and_then([&](const config::ConfigFiles& current) {
    if (is_repair) return parse(current);  // Removing an invalid file also repairs it.
    return config::reparse_config(argc_, argv_, environment_, current, targets.config.files)
        .and_then(refuse_unusable_quotas);
  });
  if (!next) {
    spdlog::error(
        "configuration: reload failed, keeping the previous settings until the file is fixed and "
        "reloaded (SIGHUP): {}",
        next.error().text());
    return false;
  }
  if (is_repair) return true;  // Only a new daemon can open the history.
  if (next->files.empty() && targets.config.files.empty()) return false;
  targets.config.files = next->files;
  // Save before applying, so that a value that is logged as changed survives a crash.
  save(targets.config, supervisor);
  return reconfigure(targets, *next);
}

bool ConfigLoader::ends_history(std::vector<std::string> arguments,
                                supervisor::Client& supervisor) const {
  const auto files = fetch_files(supervisor);
  if (!files) return false;
  const auto next = config::reparse_config(static_cast<int>(arguments.size()),
                                           c_strings(arguments).data(), environment_, *files);
  if (!next) return false;
  // Only the command line can move the history before the next boot.
  const auto own = parse(*files);
  return !next->history_enabled || (own && own->history_dir() != next->history_dir());
}

}  // namespace vxs::daemon
