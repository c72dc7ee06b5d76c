// The names that logrotate, savelog and oxenstored give the older files of a log.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace vxs::ingest {

/// The age of a file with a date is this number minus the date, so it exceeds any other age.
inline constexpr std::uint64_t kDatedAge = 1'000'000'000'000;

struct RotatedName {
  std::string log;        ///< The name of the current file.
  std::uint64_t age = 0;  ///< 0 for the current file, and greater for older ones.
};

/// Parses a name such as LOG, LOG.1, LOG.2.gz or LOG-20270104.gz.
[[nodiscard]] RotatedName parse_rotated_name(std::string_view name);

}  // namespace vxs::ingest
