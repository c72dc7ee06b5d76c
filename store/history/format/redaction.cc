#include "store/history/format/redaction.hh"

#include <algorithm>
#include <array>
#include <utility>

#include "protocol/path_glob.hh"
#include "store/history/format/credential_names.hh"

namespace vxs::store {
namespace {

/// Nodes that may hold a disk target or a copy of one. Elsewhere, "key=value" is ordinary data that
/// must remain restorable.
constexpr std::array<std::string_view, 8> kCredentialPaths{
    "/**/*params",                 // including xenopsd's qemu-params
    "/**/pdev_path",               // libxl's name for the target
    "/**/hotplug-error",           // hotplug scripts quote the target
    "/local/domain/*/backend/**",  // sm-data, physical-device-path, keys of third-party scripts
    "/local/domain/*/error/**",    // driver errors
    "/libxl/**",                   // libxl's copy of each backend
    "/vm/**",                      // a stub domain's image/dmargs and image/dm-argv
    "/xapi/**"};                   // xenopsd's private copies

}  // namespace

Redaction::Redaction(std::vector<std::string> rules) : globs_(std::move(rules)) {
  masks_credentials_ = std::erase(globs_, protocol::kCredentialsRule) > 0;
  std::erase_if(globs_, [](const std::string& glob) { return !protocol::is_path_glob(glob); });
}

bool Redaction::hides(std::string_view path, std::string_view value) const {
  if (value.empty()) return false;
  if (masks_credentials_ && is_credential_path(path)) return true;
  return std::any_of(globs_.begin(), globs_.end(),
                     [path](const auto& glob) { return protocol::path_glob_matches(glob, path); });
}

bool Redaction::masks(std::string_view path) const noexcept {
  return masks_credentials_ && std::ranges::any_of(kCredentialPaths, [path](std::string_view glob) {
           return protocol::path_glob_matches(glob, path);
         });
}

std::optional<std::string> Redaction::mask(std::string_view path, std::string_view value) const {
  if (!protocol::may_contain_credentials(value) || !masks(path)) return std::nullopt;
  return protocol::mask_credentials(value);
}

bool Redaction::affects_subtree(std::string_view path) const noexcept {
  if (masks_credentials_) return true;  // `params` may be anywhere
  return std::any_of(globs_.begin(), globs_.end(), [path](const auto& glob) {
    return protocol::path_glob_matches_subtree(glob, path);
  });
}

}  // namespace vxs::store
