// `vxs top conflicts`: ranks the paths on which clients collided.
#pragma once

#include <cstdint>

#include "store/base/result.hh"
#include "tools/vxs/commits/log_printer.hh"

namespace vxs::tools {

/// Counts the conflicts and overwrites of the transactions that `query` selects, whether or not
/// they failed, and the suspected races. Prints at most `limit` paths (0: all), each with the
/// clients that collided on it. Errors: kNotFound (no collisions), kIo.
[[nodiscard]] Result<void> print_contention(Context& context, const reader::Repository& repository,
                                            const LogQuery& query, std::uint64_t limit);

}  // namespace vxs::tools
