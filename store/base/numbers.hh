// Strict parsing of decimal integers.
#pragma once

#include <charconv>
#include <optional>
#include <string_view>
#include <system_error>

namespace vxs::store::reader {

/// Parses all of `text` as a decimal integer. Returns nullopt if it is empty, contains other
/// characters or is out of range for `Number`.
template <typename Number>
[[nodiscard]] std::optional<Number> parse_integer(std::string_view text) noexcept {
  Number value{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (text.empty() || error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return value;
}

}  // namespace vxs::store::reader
