#include "daemon/reload/saved_configuration.hh"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/host_info.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "store/base/checksum_line.hh"
#include "store/base/memory_file.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"

namespace vxs::daemon {
namespace {

std::string encode_saved(const SavedConfiguration& saved) {
  return with_checksum(config::encode_config_files(saved.startup) +
                       config::encode_config_files(saved.latest) +
                       config::encode_config_files(saved.history));
}

std::optional<SavedConfiguration> decode_saved(const std::string& bytes) {
  const CheckedContents file = verify_checksum(bytes);
  if (file.is_corrupt()) return std::nullopt;
  std::string_view remaining = file.contents;
  auto startup = config::consume_config_files(remaining);
  auto latest = config::consume_config_files(remaining);
  auto history = config::consume_config_files(remaining);
  if (!startup || !latest || !history) return std::nullopt;
  return SavedConfiguration{*std::move(startup), *std::move(latest), *std::move(history)};
}

}  // namespace

Descriptor save_configuration(supervisor::Client& supervisor, const SavedConfiguration& saved) {
  const std::string name(supervisor::kConfigurationName);
  auto file = make_memory_file(name.c_str(), encode_saved(saved));
  if (!file) {
    spdlog::warn("cannot save the configuration for crash recovery: {}", file.error().text());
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
  return decode_saved(read_memory_file(entry->fd.get()));
}

void save_boot_configuration(const std::string& path, const SavedConfiguration& saved) {
  const std::string bytes = std::string(boot_id()) + '\n' + encode_saved(saved);
  if (read_text(path) == bytes) return;
  (void)process::make_directory(std::filesystem::path(path).parent_path(),
                                process::kPublicDirectoryMode);
  if (const auto written = replace_file(path, bytes, 0600); !written)
    spdlog::warn("cannot write {}: {}", path, std::strerror(written.error()));
}

std::optional<SavedConfiguration> load_boot_configuration(const std::string& path) {
  const std::string bytes = read_text(path).value_or("");
  std::string_view rest = bytes;
  if (consume_until(rest, '\n') != boot_id()) return std::nullopt;
  return decode_saved(std::string(rest));
}

}  // namespace vxs::daemon
