// `vxs top clients`, `vxs top commands` and `vxs top paths`.
#pragma once

#include <cstdint>

#include "store/base/result.hh"
#include "tools/vxs/selection/selection.hh"

namespace vxs::tools {

enum class ChangeGrouping : std::uint8_t { kClient, kCommand, kPath };

/// Prints the `limit` groups (0: all) with the most selected changes. A change is an entry of
/// `vxs log`. Unless the range has a start, counts only the newest 10,000. Errors: kNotFound, kIo.
[[nodiscard]] Result<void> print_top_changes(Context& context, const reader::Repository& repository,
                                             const Selection& selection, ChangeGrouping grouping,
                                             std::uint64_t limit);

}  // namespace vxs::tools
