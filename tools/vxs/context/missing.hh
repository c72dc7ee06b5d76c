// Reports that missing history limits the answer to a query.
#pragma once

#include <span>
#include <string>

#include "store/base/result.hh"
#include "store/history/reader/boundary.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Ends the message for an empty result if the source is a dump or the present tree.
inline constexpr const char* kNoPastSuffix = "; the source has no past";

/// Adds a limit for each range. Text describes only the newest ones. Call it after the results.
void note_missing(Context& context, std::span<const reader::MissingRange> ranges);

/// Does the same for each missing range of `main` within the bounds of `query`. Errors: kIo.
[[nodiscard]] Result<void> note_missing(Context& context, const reader::Repository& repository,
                                        const reader::ChainQuery& query);

/// Appends the same notes to an error message.
void append_missing(std::string& message, std::span<const reader::MissingRange> ranges);

/// Returns the kNotFound error for an empty result: `message`, followed by the missing ranges of
/// `main` within the bounds of `query`. Returns kIo instead if they cannot be determined.
[[nodiscard]] tl::unexpected<Error> no_results(const reader::Repository& repository,
                                               const reader::ChainQuery& query,
                                               std::string message);

/// Returns true if `vxs report` wrote the history, which may therefore lack nodes that existed.
[[nodiscard]] bool is_report(const reader::Repository& repository);

/// Returns the kNotFound error "PATH does not exist", followed by `when`. A partial source lacks
/// the evidence for that, so it gives a missing_moment() such as "PATH is not in this log".
[[nodiscard]] tl::unexpected<Error> absent_node(const reader::Repository& repository,
                                                const std::string& path, const std::string& when);

}  // namespace vxs::tools
