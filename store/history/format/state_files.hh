// The list of state files in vxenstored/ (docs/reference/git-format.md, "Other files"). The writer
// verifies their checksums when it opens, and so does `vxs fsck`.
#pragma once

#include <array>
#include <string_view>

namespace vxs::store {

inline constexpr auto kStateFiles = std::to_array<std::string_view>(
    {"clock", "disk-size", "epochs", "epochs-copy", "last-seq", "missing", "obsolete", "over-quota",
     "redact-rules", "repack-state", "repair-state", "socket"});

}  // namespace vxs::store
