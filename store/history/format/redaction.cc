#include "store/history/format/redaction.hh"

#include <algorithm>
#include <array>
#include <utility>

#include "protocol/path_glob.hh"
#include "store/history/format/credential_names.hh"
#include "store/xen/nodes.hh"

namespace vxs::store {

Redaction::Redaction(std::vector<std::string> rules) : globs_(std::move(rules)) {
  masks_everywhere_ = std::erase(globs_, protocol::kAllCredentialsRule) > 0;
  masks_credentials_ = std::erase(globs_, protocol::kCredentialsRule) > 0 || masks_everywhere_;
  std::erase_if(globs_, [](const std::string& glob) { return !protocol::is_path_glob(glob); });
}

bool Redaction::hides(std::string_view path, std::string_view value) const {
  if (value.empty()) return false;
  const auto use = masks_everywhere_ ? protocol::NameUse::kNode : protocol::NameUse::kBasicNode;
  if (masks_credentials_ && is_credential_path(path, use)) return true;
  return std::any_of(globs_.begin(), globs_.end(),
                     [path](const auto& glob) { return protocol::path_glob_matches(glob, path); });
}

bool Redaction::masks(std::string_view path) const noexcept {
  return masks_everywhere_ || forms(path).disk;
}

protocol::CredentialForms Redaction::forms(std::string_view path) const noexcept {
  // Elsewhere, "key=value" is ordinary data that must remain restorable.
  return {.disk = masks_credentials_ && xen::may_hold_disk_target(path),
          .general = masks_everywhere_};
}

std::optional<std::string> Redaction::mask(std::string_view path, std::string_view value) const {
  if (!protocol::may_contain_credentials(value)) return std::nullopt;
  const protocol::CredentialForms selected = forms(path);
  if (!selected.disk && !selected.general) return std::nullopt;
  return protocol::mask_credentials(value, selected);
}

bool Redaction::affects_subtree(std::string_view path) const noexcept {
  if (masks_credentials_) return true;  // `params` may be anywhere
  return std::any_of(globs_.begin(), globs_.end(), [path](const auto& glob) {
    return protocol::path_glob_matches_subtree(glob, path);
  });
}

}  // namespace vxs::store
