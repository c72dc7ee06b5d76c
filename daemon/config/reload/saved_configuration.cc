#include "daemon/config/reload/saved_configuration.hh"

#include <algorithm>
#include <string_view>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "store/base/checksum_line.hh"
#include "store/base/memory_file.hh"

namespace vxs::daemon {

Descriptor save_configuration(supervisor::Client& supervisor, const config::Config& config) {
  const std::string name(supervisor::kConfigurationName);
  const std::string content = with_checksum(config::encode_config_files(config.startup_files) +
                                            config::encode_config_files(config.files));
  auto file = make_memory_file(name.c_str(), content);
  if (!file) {
    spdlog::warn("cannot save the configuration for crash recovery: {}", file.error().message);
    return {};
  }
  supervisor.keep(name, file->get());
  return *std::move(file);
}

std::optional<SavedConfiguration> load_saved_configuration(
    const supervisor::InheritedState& inherited) {
  if (inherited.update == supervisor::UpdateRole::kTrial) return std::nullopt;
  const auto entry = std::ranges::find(inherited.descriptors, supervisor::kConfigurationName,
                                       &supervisor::KeptDescriptor::name);
  if (entry == inherited.descriptors.end()) return std::nullopt;
  const CheckedContents file = verify_checksum(read_memory_file(entry->fd.get()));
  if (file.is_corrupt()) return std::nullopt;
  std::string_view remaining = file.contents;
  auto startup = config::consume_config_files(remaining);
  auto latest = config::consume_config_files(remaining);
  if (!startup || !latest) return std::nullopt;
  return SavedConfiguration{*std::move(startup), *std::move(latest)};
}

}  // namespace vxs::daemon
