#include "daemon/host/config/config.hh"

#include "protocol/credentials.hh"

namespace vxs::config {

std::vector<std::string> Config::redacted() const {
  std::vector<std::string> globs = redact;
  if (redact_secrets) {
    globs.insert(globs.end(), kSecrets.begin(), kSecrets.end());
    globs.emplace_back(protocol::kCredentialsRule);
  }
  return globs;
}

bool Config::keep_after_reboot(bool xen_present) const noexcept {
  switch (after_reboot) {
    case AfterReboot::kEmpty:
      return false;
    case AfterReboot::kKeep:
      return true;
    case AfterReboot::kAuto:
      break;
  }
  return !xen_present;
}

}  // namespace vxs::config
