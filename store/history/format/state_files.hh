// The list of state files in vxenstored/ (docs/reference/git-format.md, "Other files"). The writer
// verifies their checksums when it opens, and so does `vxs fsck`.
#pragma once

#include <array>
#include <string_view>

namespace vxs::store {

inline constexpr auto kStateFiles = std::to_array<std::string_view>(
    {"last-gap", "last-seq", "obsolete", "oldest-change", "over-quota", "pack-groups",
     "redact-rules", "repack-state", "repair-state", "rewrite-state", "rollup-1h", "rollup-1m",
     "socket", "truncate-state"});

}  // namespace vxs::store
