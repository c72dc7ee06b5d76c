// `vxs top time`.
#pragma once

#include <cstdint>

#include "store/base/result.hh"
#include "tools/vxs/selection/selection.hh"

namespace vxs::tools {

/// Prints a histogram of the selected commits. If `selection` is only a range, reads only the
/// index. Errors: kInvalid (`interval_count`), kNotFound (no commit with a time is selected), kIo.
[[nodiscard]] Result<void> print_top_time(Context& context, const reader::Repository& repository,
                                          const Selection& selection, std::uint64_t interval_count);

}  // namespace vxs::tools
