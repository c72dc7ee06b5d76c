#include "daemon/app/former_configuration.hh"

#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <string_view>

#include "daemon/supervisor/message.hh"

namespace vxs::daemon {
namespace {

/// Each part is "<length>:<bytes>".
void append_part(std::string& to, std::string_view part) {
  to += std::to_string(part.size()) + ':';
  to += part;
}

std::optional<std::string> take_part(std::string_view& from) {
  std::size_t length = 0;
  const auto [end, error] = std::from_chars(from.data(), from.data() + from.size(), length);
  const auto digits = static_cast<std::size_t>(end - from.data());
  if (error != std::errc() || !from.substr(digits).starts_with(':')) return std::nullopt;
  from.remove_prefix(digits + 1);
  if (length > from.size()) return std::nullopt;
  std::string part(from.substr(0, length));
  from.remove_prefix(length);
  return part;
}

std::string content_of(int fd) {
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

process::Descriptor keep_configuration(supervisor::Client& supervisor,
                                       const config::Config& config) {
  const std::string name(supervisor::kConfigurationName);
  std::string content;
  for (const auto* part :
       {&config.start_file, &config.start_text, &config.config_file, &config.config_text}) {
    append_part(content, *part);
  }
  process::Descriptor file(::memfd_create(name.c_str(), MFD_CLOEXEC));
  if (!file ||
      ::write(file.get(), content.data(), content.size()) != static_cast<ssize_t>(content.size())) {
    spdlog::warn("cannot save the configuration for crash recovery: {}", std::strerror(errno));
    return {};
  }
  supervisor.keep(name, file.get());
  return file;
}

std::optional<FormerConfiguration> former_configuration(
    const supervisor::Inheritance& inheritance) {
  if (inheritance.update == supervisor::UpdateRole::kTrial) return std::nullopt;
  const auto kept = std::ranges::find(inheritance.descriptors, supervisor::kConfigurationName,
                                      &supervisor::KeptDescriptor::name);
  if (kept == inheritance.descriptors.end()) return std::nullopt;
  const std::string content = content_of(kept->fd.get());
  std::string_view rest = content;
  FormerConfiguration former;
  for (auto* part :
       {&former.started.name, &former.started.text, &former.taken.name, &former.taken.text}) {
    auto taken = take_part(rest);
    if (!taken) return std::nullopt;
    *part = *std::move(taken);
  }
  return former;
}

}  // namespace vxs::daemon
