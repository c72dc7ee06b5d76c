#include "daemon/host/config/config.hh"

#include <algorithm>

#include "protocol/credentials.hh"

namespace vxs::config {

std::vector<std::string> Config::redaction_rules() const {
  std::vector<std::string> globs = redact;
  if (redact_secrets) {
    globs.insert(globs.end(), kSecretPatterns.begin(), kSecretPatterns.end());
    globs.emplace_back(protocol::kCredentialsRule);
  }
  return globs;
}

std::uint64_t Config::history_max_bytes(const DiskSpace& space) const noexcept {
  constexpr std::uint64_t kMinBytes = std::uint64_t{64} << 20U;
  const std::uint64_t configured = history_max_size.bytes(space);
  const std::uint64_t bytes = configured == 0 ? 0 : std::max(configured, kMinBytes);
  if (history_storage == HistoryStorage::kDisk) return bytes;
  // The size of ramfs, and of a tmpfs without a limit, is reported as 0.
  const std::uint64_t ceiling = space.total == 0 ? kMinBytes : space.total / 4;
  return bytes == 0 ? ceiling : std::min(bytes, ceiling);
}

bool Config::restore_on_reboot(bool xen_present) const noexcept {
  switch (on_reboot) {
    case OnReboot::kReset:
      return false;
    case OnReboot::kRestore:
      return true;
    case OnReboot::kAuto:
      break;
  }
  return !xen_present;
}

}  // namespace vxs::config
