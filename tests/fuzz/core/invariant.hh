// The invariants that docs/explanation/security.md states, and how a violation is reported.
#pragma once

#include <fmt/format.h>

#include <cstdlib>
#include <string>
#include <string_view>

namespace vxs::fuzz {

struct Invariant {
  std::string_view name;
};

inline constexpr Invariant kAccess{"access"};
inline constexpr Invariant kNotification{"notification"};
inline constexpr Invariant kDelivery{"delivery"};
inline constexpr Invariant kMerge{"merge"};
inline constexpr Invariant kQuota{"quota"};
inline constexpr Invariant kLifetime{"lifetime"};
inline constexpr Invariant kService{"service"};
inline constexpr Invariant kDurability{"durability"};

/// Prints one line to standard error, with control characters replaced and repetitions shortened.
inline void print_line(std::string_view text) {
  std::string line;
  for (std::size_t i = 0, end = 0; i < text.size() && line.size() < 400; i = end) {
    end = std::min(text.find_first_not_of(text[i], i), text.size());
    const char shown = text[i] >= ' ' && text[i] <= '~' ? text[i] : ' ';
    line += end - i > 8 ? fmt::format("{}{{{}}}", shown, end - i) : std::string(end - i, shown);
  }
  fmt::print(stderr, "{}\n", line);
}

/// Aborts unless `holds`. tests/fuzz/plant parses the message.
template <typename... Args>
void require(bool holds, Invariant invariant, fmt::string_view format, const Args&... args) {
  if (holds) return;
  print_line(fmt::format("invariant violated: {}: {}", invariant.name,
                         fmt::vformat(format, fmt::make_format_args(args...))));
  std::abort();
}

/// Prints a line if VXS_TRACE is set.
template <typename... Args>
void trace(fmt::string_view format, const Args&... args) {
  static const bool is_enabled = std::getenv("VXS_TRACE") != nullptr;
  if (is_enabled) print_line(fmt::vformat(format, fmt::make_format_args(args...)));
}

}  // namespace vxs::fuzz
