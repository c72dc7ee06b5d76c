#include "daemon/app/startup/saved_configuration.hh"

#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <string_view>

#include "daemon/supervisor/protocol/message.hh"
#include "store/base/checksum_line.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::daemon {
namespace {

/// Appends `field` in the form "<length>:<bytes>".
void append_field(std::string& output, std::string_view field) {
  output += std::to_string(field.size()) + ':';
  output += field;
}

std::optional<std::string> consume_field(std::string_view& input) {
  const auto length = consume_integer<std::size_t>(input);
  if (!length || !consume_prefix(input, ":") || *length > input.size()) return std::nullopt;
  std::string field(input.substr(0, *length));
  input.remove_prefix(*length);
  return field;
}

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
  std::string content;
  for (const auto* field : {&config.startup_config_file, &config.startup_config_text,
                            &config.config_file, &config.config_text}) {
    append_field(content, *field);
  }
  content = with_checksum(content);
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
  SavedConfiguration saved;
  for (auto* field :
       {&saved.startup.name, &saved.startup.text, &saved.latest.name, &saved.latest.text}) {
    auto value = consume_field(remaining);
    if (!value) return std::nullopt;
    *field = *std::move(value);
  }
  return saved;
}

}  // namespace vxs::daemon
