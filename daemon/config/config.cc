#include "daemon/config/config.hh"

#include "daemon/config/history_size.hh"
#include "daemon/config/runtime_directory.hh"
#include "protocol/credentials.hh"

namespace vxs::config {

std::vector<std::string> Config::redaction_rules(bool xen_present) const {
  std::vector<std::string> globs = redact;
  if (redact_secrets) {
    globs.insert(globs.end(), kSecretPatterns.begin(), kSecretPatterns.end());
    globs.emplace_back(protocol::kCredentialsRule);
    // Any value that the history lacks would be empty after the next boot.
    if (!restores_from_history(xen_present)) globs.emplace_back(protocol::kAllCredentialsRule);
  }
  return globs;
}

std::string Config::runtime_dir() const { return runtime_directory(run_dir); }

std::string Config::history_dir() const {
  return (history_storage == HistoryStorage::kMemory ? runtime_dir() : state_dir) + "/history.git";
}

std::uint64_t Config::history_max_bytes(const DiskSpace& space) const noexcept {
  return config::history_max_bytes(history_max_size, history_storage == HistoryStorage::kMemory,
                                   space);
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
