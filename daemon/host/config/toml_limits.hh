// Limits on TOML text that must be checked before it is parsed.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string_view>

namespace vxs::config {

inline constexpr std::string_view kTooManyDots =
    "too many dotted keys: more than 4096 dots in the file";

/// toml++ recurses once for each component of a dotted key and has no limit of its own, so a long
/// key overflows the stack. Counting all dots bounds the depth without parsing the text.
[[nodiscard]] inline bool has_too_many_dots(std::string_view text) {
  constexpr std::ptrdiff_t kMaxDots = 4096;
  return std::ranges::count(text, '.') > kMaxDots;
}

}  // namespace vxs::config
