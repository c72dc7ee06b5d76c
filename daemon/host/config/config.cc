#include "daemon/host/config/config.hh"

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
