// The rules that keep values out of history (docs/git-layout.md, "The tree"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/credentials.hh"

namespace vxs::store {

/// What stands in a value's place, in blobs of mode 100755 as no value escaped does.
inline constexpr std::string_view kRedacted = protocol::kMask;
/// The same where the guest that wrote it is beyond its share of history (guest_share.hh).
inline constexpr std::string_view kLeftOut = "<omitted>";

/// Escapes a complete value for a blob of mode 100755. The result contains no '<', so a marker that
/// a guest wrote cannot be mistaken for one that the history added.
[[nodiscard]] std::string escape_complete_value(std::string_view value);
/// True if a blob of mode 100755 with this text lacks all or part of the value.
[[nodiscard]] bool is_incomplete_value(std::string_view blob) noexcept;

class Redaction {
 public:
  Redaction() = default;
  /// Each rule is a path glob (protocol/path_glob.hh), which hides whole values, or
  /// protocol::kCredentialsRule, which masks parts of values. Other rules are ignored.
  explicit Redaction(std::vector<std::string> rules);

  /// True if this value of this node is kept out of history. An empty value tells nothing: it
  /// stays.
  [[nodiscard]] bool hides(std::string_view path, std::string_view value) const noexcept;

  /// True if credentials in the values of this node are masked.
  [[nodiscard]] bool masks(std::string_view path) const noexcept;
  /// Returns the value with its credentials masked, or nothing if it needs no masking.
  [[nodiscard]] std::optional<std::string> mask(std::string_view path,
                                                std::string_view value) const;

  /// True if a value of this node, or of one below it, may be kept out.
  [[nodiscard]] bool reaches(std::string_view path) const noexcept;

 private:
  std::vector<std::string> globs_;
  bool masks_credentials_ = false;
};

}  // namespace vxs::store
