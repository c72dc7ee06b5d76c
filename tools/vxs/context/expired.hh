// Reports that expired history limits the answer to a query.
#pragma once

#include <string>

#include "store/base/result.hh"
#include "store/history/reader/boundary.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Prints a note on stderr or, with --json, an `expired` object. Call it after the results.
void note_expired(Context& context, const reader::ExpiredRange& range);

/// Does the same for each expired range of `main` within the bounds of `query`. Errors: kIo.
[[nodiscard]] Result<void> note_expired(Context& context, const reader::Repository& repository,
                                        const reader::ChainQuery& query);

/// Returns the kNotFound error for an empty result: `message`, followed by the expired ranges of
/// `main` within the bounds of `query`. Returns kIo instead if they cannot be determined.
[[nodiscard]] tl::unexpected<Error> no_results(const reader::Repository& repository,
                                               const reader::ChainQuery& query,
                                               std::string message);

}  // namespace vxs::tools
