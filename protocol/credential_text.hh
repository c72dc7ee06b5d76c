// The text primitives that the scanners behind credentials.hh share. Internal.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace vxs::protocol::credentials {

inline constexpr std::size_t kNone = std::string_view::npos;

/// The bytes [begin, end) of a credential.
struct Span {
  std::size_t begin = 0, end = 0;
};

constexpr char lower(char c) noexcept {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
constexpr bool is_letter(char c) noexcept { return lower(c) >= 'a' && lower(c) <= 'z'; }
constexpr bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }
constexpr bool is_hex_digit(char c) noexcept {
  return is_digit(c) || (lower(c) >= 'a' && lower(c) <= 'f');
}
constexpr bool is_quote(char c) noexcept { return c == '"' || c == '\''; }
constexpr bool is_name_char(char c) noexcept {
  return is_letter(c) || is_digit(c) || c == '_' || c == '-' || c == '.';
}
constexpr bool is_one_of(char c, std::string_view set) noexcept { return set.find(c) != kNone; }
constexpr bool is_line_end(char c) noexcept { return c == '\n' || c == '\r' || c == '\0'; }

inline std::string to_lower(std::string_view text) {
  std::string result(text);
  std::ranges::transform(result, result.begin(), lower);
  return result;
}

/// Compares `text` with the lower-case `word`, ignoring case.
inline bool is_word(std::string_view text, std::string_view word) noexcept {
  return std::ranges::equal(text, word, {}, lower);
}

/// Sorts by start offset. The first `count` spans must be sorted, and so must the rest.
inline void merge_spans(std::vector<Span>& spans, std::size_t count) {
  if (count == spans.size()) return;
  std::ranges::inplace_merge(spans, spans.begin() + static_cast<std::ptrdiff_t>(count), {},
                             &Span::begin);
}

/// Searches forwards and caches the result, so that searches from ascending positions read the text
/// only once.
class ForwardSearch {
 public:
  explicit ForwardSearch(std::size_t size) : size_(size) {}
  /// Returns the first index from `position` that matches, or the size of the text. Every call must
  /// pass the same predicate.
  std::size_t from(std::size_t position, const auto& matches) {
    if (!found_ || *found_ < position) {
      while (position < size_ && !matches(position)) ++position;
      found_ = position;
    }
    return *found_;
  }

 private:
  std::size_t size_;
  std::optional<std::size_t> found_;
};

/// The base of a scanner. The text reads as NULs after its end, and as a space before its start.
class Text {
 protected:
  explicit Text(std::string_view text) : text_(text) {}

  [[nodiscard]] std::string_view slice(Span span) const noexcept {
    return text_.substr(span.begin, span.end - span.begin);
  }
  [[nodiscard]] std::size_t skip_back(std::size_t end, std::string_view set) const noexcept {
    while (end > 0 && is_one_of(text_[end - 1], set)) --end;
    return end;
  }
  [[nodiscard]] char at(std::size_t i) const noexcept { return i < text_.size() ? text_[i] : '\0'; }
  [[nodiscard]] char before(std::size_t i) const noexcept { return i == 0 ? ' ' : text_[i - 1]; }
  [[nodiscard]] std::size_t skip(std::size_t i, std::string_view set) const noexcept {
    return std::min(text_.find_first_not_of(set, i), text_.size());
  }
  [[nodiscard]] std::size_t end_of_name(std::size_t i) const noexcept {
    while (is_name_char(at(i))) ++i;
    return i;
  }
  /// True if "name=" starts at `i`. Base64 padding does not count.
  [[nodiscard]] bool is_option(std::size_t i) const noexcept {
    const std::size_t end = end_of_name(i);
    return end > i && at(end) == '=' && at(end + 1) != '=' && at(end + 1) != '@';
  }

  [[nodiscard]] std::string_view name_before(std::size_t end) const noexcept {
    std::size_t begin = end;
    while (is_name_char(before(begin))) --begin;
    return text_.substr(begin, end - begin);
  }

  [[nodiscard]] bool follows_http(std::size_t slashes) const {
    if (before(slashes) != ':') return false;
    const std::string scheme = to_lower(name_before(slashes - 1));
    return scheme.ends_with("http") || scheme.ends_with("https");
  }

  /// Returns the contents of the string that opens at `i`, if one does. JSON that is nested in
  /// JSON has backslashes before its quotes, so the closing quote must have as many as the opening
  /// one. An unterminated string extends to the end of the text.
  [[nodiscard]] std::optional<Span> quoted(std::size_t i) const noexcept {
    const std::size_t open = skip(i, "\\");
    if (!is_quote(at(open))) return std::nullopt;
    for (std::size_t run = open + 1; run < text_.size();) {
      const std::size_t next = skip(run, "\\");
      if (at(next) == at(open) && next - run == open - i) return Span{open + 1, run};
      run = next + 1;
    }
    return Span{open + 1, text_.size()};
  }

  /// The separator before an option's name identifies the syntax, and therefore the characters that
  /// the value cannot contain. Returns "" if it does not.
  static std::string_view terminators_after(char separator) noexcept {
    if (separator == ',') return ",";
    if (separator == ';') return ";";
    return separator == '?' || separator == '&' ? "&" : "";
  }

  /// Returns the end of the option value that begins at `i`. Without `terminators`, only another
  /// option ends it.
  [[nodiscard]] std::size_t end_of_option(std::size_t i, std::string_view terminators,
                                          bool ends_with_line) const noexcept {
    if (const auto string = quoted(i)) i = skip(string->end, "\\") + 1;
    for (; i < text_.size(); ++i) {
      const char c = text_[i];
      if (c == '\\') {
        i = skip(i, "\\");  // skip all backslashes, because escaping doubles them
      } else if (c == ',' && at(i + 1) == ',') {
        ++i;  // QEMU's escape for a comma
      } else if ((ends_with_line && is_line_end(c)) ||
                 (terminators.empty() ? is_one_of(c, ":,;& ") && is_option(i + 1)
                                      : is_one_of(c, terminators))) {
        return i;
      }
    }
    return text_.size();
  }

  std::string_view text_;
};

}  // namespace vxs::protocol::credentials
