// The rules that keep values out of history (docs/git-layout.md, "The tree"). Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace vxs::store {

/// What stands in a value's place, in blobs of mode 100755 as no value escaped does.
inline constexpr std::string_view kRedacted = "<redacted>";
/// The same where the guest that wrote it is beyond its share of history (guest_share.hh).
inline constexpr std::string_view kLeftOut = "<left out>";

class Redaction {
 public:
  Redaction() = default;
  /// Patterns as protocol/path_glob.hh has them; others fit nothing.
  explicit Redaction(std::vector<std::string> globs);

  /// True if this value of this node is kept out of history. An empty value tells nothing: it
  /// stays.
  [[nodiscard]] bool hides(std::string_view path, std::string_view value) const noexcept;

  /// True if a value of this node, or of one below it, may be kept out.
  [[nodiscard]] bool reaches(std::string_view path) const noexcept;

 private:
  std::vector<std::string> globs_;
};

}  // namespace vxs::store
