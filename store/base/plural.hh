// Formats a count with a singular or plural noun.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace vxs {

/// Returns "1 node" or "2 nodes". `plural_noun` defaults to `noun` + "s".
[[nodiscard]] inline std::string plural(std::uint64_t count, std::string_view noun,
                                        std::string_view plural_noun = {}) {
  const std::string text = std::to_string(count) + ' ';
  if (count == 1) return text + std::string(noun);
  return text + (plural_noun.empty() ? std::string(noun) + 's' : std::string(plural_noun));
}

}  // namespace vxs
