// The subtrees that contain a guest's nodes, which the daemon reports to `vxs quota`.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace vxs::client {

/// The CONTROL command whose reply is a list of OwnedSubtree, largest first. Its argument is the
/// domid. The list is empty unless the domain is a connected guest, and always fits into one reply.
inline constexpr const char* kNodesCommand = "vxs-nodes";

/// The listed subtrees do not overlap. The guest may own further nodes outside them.
struct OwnedSubtree {
  std::string path;
  std::uint64_t nodes = 0;     ///< The guest's nodes at or below `path`.
  std::uint64_t children = 0;  ///< The children of `path` whose subtrees contain such nodes.
  friend bool operator==(const OwnedSubtree&, const OwnedSubtree&) = default;
};

/// Returns one line of tab-separated fields.
[[nodiscard]] std::string to_text(const OwnedSubtree& subtree);

/// Missing and malformed numbers become 0.
[[nodiscard]] std::vector<OwnedSubtree> parse_owned_subtrees(std::string_view text);

}  // namespace vxs::client
