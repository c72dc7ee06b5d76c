// Splitting and trimming of text. Every result refers to the argument's characters.
#pragma once

#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace vxs {

/// Returns `text` up to the first `separator`, and removes that part and the separator from `text`.
/// Takes all of `text` if it has no separator. Does not allocate, so it suits hot loops:
///
///     while (!text.empty()) handle(consume_until(text, '\n'));
constexpr std::string_view consume_until(std::string_view& text, char separator) noexcept {
  const std::size_t end = text.find(separator);
  const std::string_view field = text.substr(0, end);
  text.remove_prefix(end == std::string_view::npos ? text.size() : end + 1);
  return field;
}

/// Removes `prefix` from the start of `text`. Returns false, and changes nothing, if it is absent.
constexpr bool consume_prefix(std::string_view& text, std::string_view prefix) noexcept {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

/// Returns the text before and after the first `separator`, or nullopt if there is none.
[[nodiscard]] constexpr std::optional<std::pair<std::string_view, std::string_view>> split_once(
    std::string_view text, std::string_view separator) noexcept {
  const std::size_t position = text.find(separator);
  if (position == std::string_view::npos) return std::nullopt;
  return std::pair(text.substr(0, position), text.substr(position + separator.size()));
}

/// Returns every field, including empty ones: "a,,b," has four fields and "" has one.
[[nodiscard]] std::vector<std::string_view> split(std::string_view text, char separator);

/// Returns only the fields that are not empty: "/a//b/" has two fields and "" has none.
[[nodiscard]] std::vector<std::string_view> split_nonempty(std::string_view text, char separator);

/// Returns the fields between runs of ASCII white space: " a\tb\n" has two fields.
[[nodiscard]] std::vector<std::string_view> split_words(std::string_view text);

/// Returns the lines without their newlines. The last line need not end with a newline.
[[nodiscard]] std::vector<std::string_view> split_lines(std::string_view text);

/// Removes ASCII white space from both ends.
[[nodiscard]] std::string_view trim(std::string_view text) noexcept;

}  // namespace vxs
