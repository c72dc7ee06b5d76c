#include "daemon/config/reload/config_loader.hh"

#include <utility>

#include "daemon/logging/spdlog.hh"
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

}  // namespace

Result<config::Config, config::EarlyExit> ConfigLoader::read() const {
  return config::parse_config(argc_, argv_, environment_);
}

Result<config::Config> ConfigLoader::parse(const config::ConfigFiles& files) const {
  return config::reparse_config(argc_, argv_, environment_, files);
}

Result<config::Config, config::EarlyExit> ConfigLoader::effective_config(
    const Result<config::Config, config::EarlyExit>& parsed,
    const supervisor::InheritedState& inherited) const {
  const auto saved = load_saved_configuration(inherited);
  if (!saved) return parsed;
  const auto startup_config = parse(saved->startup);
  const auto latest_config = parsed ? Result<config::Config>(*parsed) : parse(saved->latest);
  if (!startup_config || !latest_config) return parsed;
  return merge_after_crash(*latest_config, *startup_config);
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

void ConfigLoader::save(const config::Config& config, supervisor::Client& supervisor) {
  if (auto fd = save_configuration(supervisor, config)) saved_fd_ = std::move(fd);
}

bool ConfigLoader::reload(const ReloadTargets& targets, supervisor::Client& supervisor) {
  const auto next = fetch_files(supervisor).and_then([&](const config::ConfigFiles& current) {
    return config::reparse_config(argc_, argv_, environment_, current, targets.config.files);
  });
  if (!next) {
    spdlog::error(
        "configuration: reload failed, keeping the previous settings until the file is fixed and "
        "reloaded (SIGHUP): {}",
        next.error().message);
    return false;
  }
  if (next->files.empty() && targets.config.files.empty()) return false;
  targets.config.files = next->files;
  // Save before applying, so that a value that is logged as changed survives a crash.
  save(targets.config, supervisor);
  return reconfigure(targets, *next);
}

}  // namespace vxs::daemon
