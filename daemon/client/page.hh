// Lists that need more than one reply. The reply holds as many entries as fit, and then a line that
// gives the argument for the next request.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::client {

template <typename Entry>
struct Page {
  std::vector<Entry> entries;
  std::optional<std::uint64_t> next;  ///< nullopt on the last page.
};

/// Returns the final line, with its newline, of a page after which the list continues at `next`.
[[nodiscard]] inline std::string more_line(std::uint64_t next) {
  return "more " + std::to_string(next) + '\n';
}

/// Returns nullopt if `line`, which has no newline, is any other line.
[[nodiscard]] inline std::optional<std::uint64_t> parse_more_line(std::string_view line) {
  if (!consume_prefix(line, "more ")) return std::nullopt;
  return parse_integer<std::uint64_t>(line);
}

}  // namespace vxs::client
