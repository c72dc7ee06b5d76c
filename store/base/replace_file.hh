// Atomic replacement of the small status files in the run directory.
#pragma once

#include <string>
#include <string_view>

#include <tl/expected.hpp>

namespace vxs::process {

/// Replaces `path` with a world-readable file that contains `text`. Does not sync, so the file
/// survives a crash of the process but not of the host. Returns an errno value on failure.
[[nodiscard]] tl::expected<void, int> replace_file(const std::string& path, std::string_view text);

}  // namespace vxs::process
