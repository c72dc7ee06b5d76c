// Atomic replacement of the small status files in the run directory.
#pragma once

#include <string>
#include <string_view>

#include "store/base/result.hh"

namespace vxs {

/// Replaces `path` with a world-readable file that contains `text`. Does not sync, so the file
/// survives a crash of the process but not of the host. Returns an errno value on failure.
[[nodiscard]] Result<void, int> replace_file(const std::string& path, std::string_view text);

}  // namespace vxs
