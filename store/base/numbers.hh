// Strict parsing of numbers. No function here accepts white space, a plus sign or a prefix such as
// "0x", and none depends on the locale. A minus sign is accepted only for signed types.
#pragma once

#include <charconv>
#include <concepts>
#include <optional>
#include <string_view>
#include <system_error>

namespace vxs {

/// Parses the integer at the start of `text` and removes it from `text`. Returns nullopt, and
/// leaves `text` unchanged, if there is no integer or it is out of range for `Integer`.
template <std::integral Integer>
[[nodiscard]] std::optional<Integer> consume_integer(std::string_view& text,
                                                     int base = 10) noexcept {
  Integer value{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  if (error != std::errc{}) return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  return value;
}

/// Parses all of `text` as an integer. Returns nullopt if it is empty, contains other characters or
/// is out of range for `Integer`.
template <std::integral Integer>
[[nodiscard]] std::optional<Integer> parse_integer(std::string_view text, int base = 10) noexcept {
  const std::optional<Integer> value = consume_integer<Integer>(text, base);
  return text.empty() ? value : std::nullopt;
}

/// Like parse_integer(), but stores the result in `number`. Changes nothing on failure.
template <std::integral Integer>
[[nodiscard]] bool parse_into(std::string_view text, Integer& number) noexcept {
  const auto parsed = parse_integer<Integer>(text);
  if (parsed) number = *parsed;
  return parsed.has_value();
}

/// Like consume_integer(), for digits with an optional fraction, such as "1.5". The number must
/// start with a digit and cannot have an exponent.
[[nodiscard]] inline std::optional<double> consume_decimal(std::string_view& text) noexcept {
  if (text.empty() || text.front() < '0' || text.front() > '9') return std::nullopt;
  double value = 0;
  const auto [end, error] =
      std::from_chars(text.data(), text.data() + text.size(), value, std::chars_format::fixed);
  if (error != std::errc{}) return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  return value;
}

}  // namespace vxs
