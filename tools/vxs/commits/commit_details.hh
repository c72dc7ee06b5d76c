// Presents everything that the history has about one entry, for `vxs show`.
#pragma once

#include "store/base/result.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Prints the client, changes and matching watches of `commit`, as text or JSON. For a transaction,
/// also prints its outcome, requests and other attempts. Errors: kIo, kDamaged.
[[nodiscard]] Result<void> print_commit_details(Context& context,
                                                const reader::Repository& repository,
                                                const reader::HistoryCommit& commit);

}  // namespace vxs::tools
