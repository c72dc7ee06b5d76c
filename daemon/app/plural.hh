// Counts with a correctly pluralised noun, for log messages.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace vxs::daemon {

/// Returns "1 node" or "2 nodes". `noun` must form its plural with "s".
[[nodiscard]] inline std::string plural(std::uint64_t count, std::string_view noun) {
  return std::to_string(count) + ' ' + std::string(noun) + (count == 1 ? "" : "s");
}

}  // namespace vxs::daemon
