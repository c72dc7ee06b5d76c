// The syntax of all lock records: lines of `name=value` fields that are separated by spaces. A line
// may end with one field of free text. Readers ignore unknown fields, so a later version can add
// some.
#pragma once

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::replication {

/// Reads the fields of one line. Check is_valid() after the last field.
class FieldReader {
 public:
  /// `line` must outlive this object. `text_field` names the field of free text, if there is one.
  explicit FieldReader(std::string_view line, const std::string& text_field = {})
      : words_(line),
        is_valid_(std::ranges::all_of(line, [](char c) { return c >= ' ' && c <= '~'; })) {
    if (text_field.empty()) return;
    const std::string marker = ' ' + text_field + '=';
    const std::size_t start = line.find(marker);
    words_ = line.substr(0, start);
    if (start == std::string_view::npos) is_valid_ = false;
    if (is_valid_) text_ = line.substr(start + marker.size());
  }

  /// Reads a value that must not be empty.
  std::string word(std::string_view name) {
    const std::string_view value = find(name);
    if (value.empty()) is_valid_ = false;
    return std::string(value);
  }
  template <typename Integer>
  Integer number(std::string_view name) {
    const std::optional<Integer> value = parse_integer<Integer>(find(name));
    if (!value) is_valid_ = false;
    return value.value_or(0);
  }
  /// Reads any number of comma-separated words.
  std::set<std::string> list(std::string_view name) {
    std::set<std::string> items;
    for (const std::string_view item : split_nonempty(find(name), ',')) items.emplace(item);
    return items;
  }
  [[nodiscard]] std::string text() const { return std::string(text_); }

  /// Returns whether the line is printable ASCII, and every field that was read is well-formed.
  [[nodiscard]] bool is_valid() const noexcept { return is_valid_; }

 private:
  std::string_view find(std::string_view name) {
    for (std::string_view rest = words_; !rest.empty();) {
      std::string_view field = consume_until(rest, ' ');
      if (consume_prefix(field, name) && consume_prefix(field, "=")) return field;
    }
    is_valid_ = false;
    return {};
  }

  std::string_view words_, text_;
  bool is_valid_;
};

}  // namespace vxs::replication
