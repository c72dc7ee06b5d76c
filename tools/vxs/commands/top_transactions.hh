// `vxs top transactions`: the transactions that are open in the running daemon.
#pragma once

#include <cstdint>

#include "store/base/result.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/selection/author_filter.hh"

namespace vxs::tools {

/// Prints the `limit` oldest open transactions (0: all) of `author`. Fails if --repository is given
/// or the daemon does not reply.
[[nodiscard]] Result<void> print_top_transactions(Context& context, const AuthorFilter& author,
                                                  std::uint64_t limit);

}  // namespace vxs::tools
