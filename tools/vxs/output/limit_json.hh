// The JSON forms of the limits of an answer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/history/reader/limit.hh"

namespace vxs::tools {

/// Returns the object that details a limit, such as `missing`, as one line. Returns "" if it has
/// none.
[[nodiscard]] std::string limit_json_line(const store::reader::Limit& limit);
/// Returns the `unknown` object for a limit that has decided the answer.
[[nodiscard]] std::string unknown_json_line(const store::reader::Limit& limit,
                                            const std::string& hint);

/// Returns the line for --period. An end is nullopt if it is open or has no time.
[[nodiscard]] std::string period_json_line(std::optional<std::int64_t> start_us,
                                           std::optional<std::int64_t> end_us,
                                           std::string_view summary = {});

}  // namespace vxs::tools
