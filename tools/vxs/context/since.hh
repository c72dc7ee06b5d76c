// Parses the --since and --until options and applies them to a log filter.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// The lower bound of a range of changes.
struct Since {
  std::optional<std::int64_t> time_us;  ///< select changes at or after this time
  Seq seq = 0;                          ///< select changes with a higher sequence number
};
/// Parses the argument of --since. An empty `text` selects all changes. Fails with the same errors
/// as find_revision(), and with kInvalid for a time in the future.
[[nodiscard]] Result<Since> parse_since(const reader::Repository& repository,
                                        const std::string& text);

/// Sets the bounds of `filter` from --since and --until. Fails with the same errors as
/// parse_since().
[[nodiscard]] Result<void> set_range(const reader::Repository& repository, const std::string& since,
                                     const std::string& until, reader::LogFilter& filter);
/// Restricts `filter` to the sequence numbers `from` to `to` inclusive, such as the lifetime of a
/// domain instance. A `from` of 0 or a `to` of ~0 leaves that bound unchanged.
void restrict_range(reader::LogFilter& filter, Seq from, Seq to);

}  // namespace vxs::tools
