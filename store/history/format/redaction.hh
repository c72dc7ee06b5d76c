// The rules that keep secret values out of the history (docs/reference/git-format.md, "The tree").
// No I/O.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/credentials.hh"
#include "store/history/format/placeholders.hh"

namespace vxs::store {

class Redaction {
 public:
  Redaction() = default;
  /// Each rule is a path glob (protocol/path_glob.hh), which hides whole values, or one of
  /// the rules in protocol/credentials.hh, which hide the values of some nodes
  /// (credential_names.hh) and mask parts of other values. Other rules are ignored.
  explicit Redaction(std::vector<std::string> rules);

  /// Returns true if the whole value must be kept out of the history. Empty values reveal nothing
  /// and are never hidden.
  [[nodiscard]] bool hides(std::string_view path, std::string_view value) const;

  /// True if credentials in the values of this node are masked.
  [[nodiscard]] bool masks(std::string_view path) const noexcept;
  /// Returns the forms of credentials that are masked in the values of this node.
  [[nodiscard]] protocol::CredentialForms forms(std::string_view path) const noexcept;
  /// Returns the forms that are masked in at least one node.
  [[nodiscard]] protocol::CredentialForms all_forms() const noexcept {
    return {.disk = masks_credentials_, .general = masks_everywhere_};
  }
  /// Returns the value with its credentials masked, or nullopt if it needs no masking.
  [[nodiscard]] std::optional<std::string> mask(std::string_view path,
                                                std::string_view value) const;

  /// Returns true if the rules may hide or mask a value of this node or one of its descendants.
  [[nodiscard]] bool affects_subtree(std::string_view path) const noexcept;

 private:
  std::vector<std::string> globs_;
  bool masks_credentials_ = false;
  bool masks_everywhere_ = false;
};

}  // namespace vxs::store
