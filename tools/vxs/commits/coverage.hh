// Reports the limits of a query's answer: expired history, failed transactions that were omitted,
// and overwrites that were not recorded.
#pragma once

#include <string>

#include "store/base/result.hh"
#include "store/history/reader/attempts.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

void note_omitted(Context& context, const reader::OmittedAttempts& omitted);

/// Adds each limit that applies to `searched`. Call it after the results. Errors: kIo.
[[nodiscard]] Result<void> note_coverage(Context& context, const reader::Repository& repository,
                                         const reader::LogFilter& searched);

/// Returns the kNotFound error for an empty result: `message`, followed by the same limits. Returns
/// kIo instead if they cannot be determined.
[[nodiscard]] tl::unexpected<Error> no_entries(const reader::Repository& repository,
                                               const reader::LogFilter& searched,
                                               std::string message);

}  // namespace vxs::tools
