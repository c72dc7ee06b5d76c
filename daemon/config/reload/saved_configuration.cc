#include "daemon/config/reload/saved_configuration.hh"

#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <string_view>
#include <utility>

#include "daemon/supervisor/protocol/message.hh"
#include "store/base/checksum_line.hh"

namespace vxs::daemon {
namespace {

std::string read_all(int fd) {
  std::string content;
  std::array<char, 4096> chunk;
  ssize_t count = 0;
  while ((count = ::pread(fd, chunk.data(), chunk.size(), static_cast<off_t>(content.size()))) >
         0) {
    content.append(chunk.data(), static_cast<std::size_t>(count));
  }
  return content;
}

}  // namespace

Descriptor save_configuration(supervisor::Client& supervisor, const config::Config& config) {
  const std::string name(supervisor::kConfigurationName);
  const std::string content = with_checksum(config::encode_config_files(config.startup_files) +
                                            config::encode_config_files(config.files));
  Descriptor file(::memfd_create(name.c_str(), MFD_CLOEXEC));
  if (!file ||
      ::write(file.get(), content.data(), content.size()) != static_cast<ssize_t>(content.size())) {
    spdlog::warn("cannot save the configuration for crash recovery: {}", std::strerror(errno));
    return {};
  }
  supervisor.keep(name, file.get());
  return file;
}

std::optional<SavedConfiguration> load_saved_configuration(
    const supervisor::InheritedState& inherited) {
  if (inherited.update == supervisor::UpdateRole::kTrial) return std::nullopt;
  const auto entry = std::ranges::find(inherited.descriptors, supervisor::kConfigurationName,
                                       &supervisor::KeptDescriptor::name);
  if (entry == inherited.descriptors.end()) return std::nullopt;
  const CheckedContents file = verify_checksum(read_all(entry->fd.get()));
  if (file.is_corrupt()) return std::nullopt;
  std::string_view remaining = file.contents;
  auto startup = config::consume_config_files(remaining);
  auto latest = config::consume_config_files(remaining);
  if (!startup || !latest) return std::nullopt;
  return SavedConfiguration{*std::move(startup), *std::move(latest)};
}

}  // namespace vxs::daemon
