// Selects the time zone in which a query interprets and prints times.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace vxs::web {

/// `candidates` is a comma-separated list of zone names and of POSIX offsets such as "UTC-5:45".
/// Returns the first that this host can use as TZ, or "". The C library would treat a name that its
/// `database` lacks as UTC, and a path as a file to read.
[[nodiscard]] std::string select_time_zone(std::string_view candidates,
                                           const std::filesystem::path& database);

/// Returns the value of TZ that selects this process's own time zone.
[[nodiscard]] std::string own_time_zone();

}  // namespace vxs::web
