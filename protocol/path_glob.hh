// Glob patterns for Xenstore paths, used in rules that the administrator configures. All functions
// are pure.
#pragma once

#include <string_view>

namespace vxs::protocol {

/// Returns true if `text` is a valid glob: "/" or an absolute path (C1, C2) of at most
/// kPrivilegedPathLimit bytes whose components may also contain `*`. `**` is only valid as a whole
/// component.
[[nodiscard]] bool is_path_glob(std::string_view text) noexcept;

/// Returns true if `glob` matches the whole canonical `path`. `*` matches zero or more bytes within
/// a component. `**` matches zero or more components, so "/a/**" matches "/a" and all its
/// descendants. Special names never match. Takes O(glob.size() * path.size()) time.
/// REQUIRES: is_path_glob(glob).
[[nodiscard]] bool path_glob_matches(std::string_view glob, std::string_view path) noexcept;

/// Returns true if `glob` can match `path` or one of its descendants.
/// REQUIRES: is_path_glob(glob).
[[nodiscard]] bool path_glob_matches_subtree(std::string_view glob, std::string_view path) noexcept;

}  // namespace vxs::protocol
