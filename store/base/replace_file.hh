// Atomic replacement of the small status files in the run directory.
#pragma once

#include <sys/types.h>

#include <string>
#include <string_view>

#include "store/base/result.hh"

namespace vxs {

/// Replaces `path` with a file that contains `text`. Does not sync, so the file
/// survives a crash of the process but not of the host. Returns an errno value on failure.
[[nodiscard]] Result<void, int> replace_file(const std::string& path, std::string_view text,
                                             mode_t mode = 0644);

}  // namespace vxs
