// Parsing and formatting of sizes in bytes, shared by the configuration and by all output.
#pragma once

#include <array>
#include <cctype>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs {

/// Formats a size in binary units with at most one decimal: "512 B", "34 KiB", "1.5 MiB", "8 GiB".
/// parse_size() accepts the result.
[[nodiscard]] inline std::string format_size(std::uint64_t bytes) {
  constexpr std::array kUnits{"B", "KiB", "MiB", "GiB", "TiB"};
  auto value = static_cast<double>(bytes);
  std::size_t unit = 0;
  while (std::round(value * 10) >= 10240 && unit + 1 < kUnits.size()) {
    value /= 1024;
    ++unit;
  }
  const auto tenths = static_cast<std::uint64_t>(std::round(value * 10));
  std::string text = std::to_string(tenths / 10);
  if (tenths % 10 != 0) text += '.' + std::to_string(tenths % 10);
  return text + ' ' + kUnits.at(unit);
}

/// Parses a decimal number, an optional space and a unit. K, M, G and T, and KiB to TiB, are powers
/// of 1024; KB to TB are powers of 1000; B is bytes. Units are case-insensitive. The unit is
/// mandatory, except for "0". Returns nullopt if the text is invalid or the size is 2^63 or more.
[[nodiscard]] inline std::optional<std::uint64_t> parse_size(std::string_view text) {
  if (text == "0") return 0;
  const std::optional<double> number = consume_decimal(text);
  if (!number) return std::nullopt;
  double value = *number;

  consume_prefix(text, " ");
  std::string unit(text);
  for (char& c : unit) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  if (unit.empty()) return std::nullopt;
  if (unit != "b") {
    const std::size_t prefix = std::string_view("kmgt").find(unit.front());
    const std::string_view suffix = std::string_view(unit).substr(1);
    if (prefix == std::string_view::npos) return std::nullopt;
    if (!suffix.empty() && suffix != "ib" && suffix != "b") return std::nullopt;
    value *= std::pow(suffix == "b" ? 1000.0 : 1024.0, static_cast<double>(prefix + 1));
  }
  if (value >= 0x1p63) return std::nullopt;
  return static_cast<std::uint64_t>(std::round(value));
}

}  // namespace vxs
