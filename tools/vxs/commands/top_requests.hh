// `vxs top requests`: the running daemon's request counters.
#pragma once

#include <cstdint>

#include "store/base/result.hh"
#include "tools/vxs/selection/author_filter.hh"

namespace vxs::tools {

/// Prints the `limit` selected clients (0: all) with the highest request rate, and among idle
/// clients those with the most requests. Errors: kInvalid (--repository was given), kNotFound, kIo.
[[nodiscard]] Result<void> print_top_requests(Context& context, const AuthorFilter& author,
                                              std::uint64_t limit);

}  // namespace vxs::tools
