#include "daemon/app/startup/config_loader.hh"

#include <spdlog/spdlog.h>

#include <utility>

namespace vxs::daemon {

Result<config::Config, config::EarlyExit> ConfigLoader::read() const {
  return config::parse_config(argc_, argv_, environment_);
}

Result<config::Config> ConfigLoader::read_with_file(const ConfigurationFile& file) const {
  config::Environment environment = environment_;
  environment.config_text = file.text;
  if (file.name.empty()) environment.default_config_file.clear();
  return config::reparse_config(argc_, argv_, environment, file.name);
}

Result<config::Config, config::EarlyExit> ConfigLoader::effective_config(
    const Result<config::Config, config::EarlyExit>& parsed,
    const supervisor::InheritedState& inherited) const {
  const auto saved = load_saved_configuration(inherited);
  if (!saved) return parsed;
  const auto startup_config = read_with_file(saved->startup);
  const auto latest_config =
      parsed ? Result<config::Config>(*parsed) : read_with_file(saved->latest);
  if (!startup_config || !latest_config) return parsed;
  return config::merge_after_crash(*latest_config, *startup_config);
}

void ConfigLoader::log_changes(const config::Config& effective,
                               const supervisor::InheritedState& inherited) const {
  const auto saved = load_saved_configuration(inherited);
  if (!saved || saved->latest.text == effective.config_text) return;
  const auto previous = read_with_file(saved->latest);
  if (!previous) return;
  for (const Setting& setting : settings()) {
    const std::string before = setting.format(*previous);
    const std::string after = setting.format(effective);
    if (setting.apply && before != after) {
      spdlog::info("configuration: {}: {} -> {}", setting.name, before, after);
    }
  }
}

void ConfigLoader::save(const config::Config& config, supervisor::Client* supervisor) {
  if (supervisor == nullptr) return;
  if (auto fd = save_configuration(*supervisor, config)) saved_fd_ = std::move(fd);
}

bool ConfigLoader::reload(const ReloadTargets& targets, supervisor::Client* supervisor) {
  const auto next = config::reparse_config(argc_, argv_, environment_, targets.config.config_file);
  if (!next) {
    spdlog::error(
        "configuration: reload failed, keeping the previous settings until the file is fixed and "
        "reloaded (SIGHUP): {}",
        next.error().message);
    return false;
  }
  if (next->config_file.empty()) return false;  // there is no configuration file
  targets.config.config_file = next->config_file;
  targets.config.config_text = next->config_text;
  // Save before applying, so that a value that is logged as changed survives a crash.
  save(targets.config, supervisor);
  return reconfigure(targets, *next);
}

}  // namespace vxs::daemon
