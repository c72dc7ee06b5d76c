#include "tools/vxs/ingest/line_repair.hh"

#include <algorithm>
#include <map>
#include <utility>

#include "store/base/text.hh"

namespace vxs::ingest {
namespace {

constexpr std::size_t kMaxRepairedBytes = std::size_t{256} << 20U;
constexpr std::string_view kNoBreakSpace = "\xC2\xA0";
/// The range of columns at which mail programs wrap. The last is also a terminal's usual width.
constexpr std::size_t kMinMailColumn = 70, kTerminalColumn = 80;
/// The longest run of spaces in a record, which may be lost at the end of a row.
constexpr std::size_t kMaxPadding = 16;

/// Removes the escape sequence whose ESC precedes `text` (ECMA-48, 5.3 to 5.6).
void consume_escape_sequence(std::string_view& text) {
  if (consume_prefix(text, "]") || consume_prefix(text, "k")) {  // a window's title
    text.remove_prefix(std::min(text.find_first_of("\a\x1b"), text.size()));
    return;
  }
  const char first_final = consume_prefix(text, "[") ? '@' : '0';
  while (!text.empty() && text.front() >= ' ' && text.front() < first_final) text.remove_prefix(1);
  if (!text.empty()) text.remove_prefix(1);
}

std::size_t count_columns(std::string_view text) {
  return static_cast<std::size_t>(std::ranges::count_if(
      text, [](char c) { return (static_cast<unsigned char>(c) & 0xC0U) != 0x80U; }));
}

std::optional<std::string> without_any_codes(std::string_view text, bool is_ascii) {
  const char line_end = find_line_end(text);
  std::optional<std::string> clean;
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view before = text.substr(0, text.size() - rest.size());
    const std::string_view line = consume_until(rest, line_end);
    const bool is_terminated = before.size() + line.size() < text.size();
    const auto plain = without_terminal_codes(line, is_ascii);
    if (!clean && (plain || (line_end == '\r' && is_terminated))) clean = before;
    if (clean) clean->append(plain ? *plain : line).append(is_terminated ? "\n" : "");
  }
  return clean;
}

/// Restores the records that a terminal has cut at its edge, or a mail program at spaces.
class Unwrapper {
 public:
  Unwrapper(const Input& input, const LineSyntax& syntax) : input_(input), syntax_(syntax) {}

  std::optional<RepairedText> run() {
    if (!measure()) return std::nullopt;
    RepairedText out;
    LineReader lines({&input_, 1});
    for (std::size_t number = 1; auto row = lines.next(); ++number) {
      const std::size_t start = out.text.size() + row->quote_size();
      out.text += row->raw;
      const bool is_record = syntax_.starts_record(row->text);
      for (std::size_t count = 0; is_record && count < kMaxRows; ++count) {
        const auto next = lines.peek();
        const std::string_view record = std::string_view(out.text).substr(start);
        const auto addition = next ? continuation(record, *row, *next) : std::nullopt;
        if (!addition || record.size() + addition->size() > kMaxRecordBytes) break;
        out.text += *addition;
        out.joins.push_back(number);
        row = lines.next();
      }
      if (!row->is_unterminated) out.text += '\n';
    }
    return out.joins.empty() ? std::nullopt : std::optional(std::move(out));
  }

 private:
  static constexpr std::size_t kMaxRows = 64;

  [[nodiscard]] Continues classify(std::string_view record, std::string_view line) const {
    if (line.empty() || line.size() > kMaxRecordBytes || record.size() > kMaxRecordBytes)
      return Continues::kNever;
    Continues continues = Continues::kNever;
    if (syntax_.continues != nullptr) {
      continues = syntax_.continues(record, line);
    } else if (!syntax_.starts_record(line)) {
      continues = Continues::kIfLong;
    }
    if (continues == Continues::kNever || is_decoration(line) || has_control_characters(line))
      return Continues::kNever;
    if (!is_elision(line)) return continues;
    // The dots that mark a cut value, or that lead to the permissions, can start a row.
    return line.find_first_not_of(". ") == std::string_view::npos ? Continues::kAtEdge
                                                                  : Continues::kNever;
  }

  /// Returns the column that a row would have reached with the first word of `next`.
  static std::size_t reach(std::size_t width, std::string_view next) {
    return width + kMaxPadding / 2 + std::min(next.find(' '), next.size());
  }

  /// Finds out how the text was wrapped. Returns false if no line continues another.
  bool measure() {
    std::map<std::size_t, std::size_t> records, wrapped;  // Counts by width.
    std::size_t record_count = 0, wrapped_count = 0, min_reach = kMaxRecordBytes;
    LineReader lines({&input_, 1});
    for (auto row = lines.next(), next = row; row; row = next) {
      next = lines.next();
      if (row->raw.size() > kMaxRecordBytes || !syntax_.starts_record(row->text)) continue;
      const std::size_t width = count_columns(row->raw);
      ++records[width];
      ++record_count;
      if (!next || classify(row->text, next->text) <= Continues::kAtEdge) continue;
      ++wrapped[width];
      ++wrapped_count;
      min_reach = std::min(min_reach, reach(width, next->text));
    }
    if (wrapped.empty()) return false;

    // A terminal cuts most records at one column, and none is longer. Mail programs wrap at no more
    // than 80 columns, so a narrower terminal needs more evidence.
    const auto [width, count] =
        *std::ranges::max_element(wrapped, {}, [](const auto& entry) { return entry.second; });
    std::size_t longer = 0;
    for (auto it = records.upper_bound(width); it != records.end(); ++it) longer += it->second;
    const bool is_usual =
        width == kTerminalColumn || count > 1 || record_count >= 50 || syntax_.continues != nullptr;
    if (10 * longer < count &&
        (width >= kTerminalColumn ? is_usual && 2 * count >= wrapped_count
                                  : count >= 8 && 4 * count >= 3 * wrapped_count)) {
      edge_ = width;
      return true;
    }
    const std::size_t widest = records.rbegin()->first;
    const std::size_t column = widest - std::min(widest, kTerminalColumn - kMinMailColumn);
    if (widest <= kTerminalColumn) {
      mail_column_ = kMinMailColumn;
    } else if (wrapped_count >= 3 && min_reach >= column) {
      mail_column_ = column;
    }
    return true;
  }

  /// Returns the text that `next` adds to `record`, whose last row is `row`.
  [[nodiscard]] std::optional<std::string> continuation(std::string_view record, const Line& row,
                                                        const Line& next) const {
    const Continues continues = classify(record, next.text);
    if (continues == Continues::kNever) return std::nullopt;
    const std::size_t width = count_columns(row.raw);
    const std::size_t slack = continues >= Continues::kIfLong ? kMaxPadding : 0;
    if (edge_ != 0 && width <= edge_ && width + slack >= edge_)
      return std::string(edge_ - width, ' ').append(next.text);
    if (continues == Continues::kAlways || (continues == Continues::kIfLong && mail_column_ != 0 &&
                                            reach(width, next.text) >= mail_column_))
      return std::string(" ").append(trim(next.text));
    return std::nullopt;
  }

  const Input& input_;
  const LineSyntax& syntax_;
  std::size_t edge_ = 0;         ///< The width of the terminal, or 0.
  std::size_t mail_column_ = 0;  ///< The least column at which a mail program may wrap, or 0.
};

}  // namespace

std::optional<std::string> without_terminal_codes(std::string_view line, bool is_ascii) {
  const bool has_codes = line.find_first_of("\x1b\b\a") != std::string_view::npos;
  if (!has_codes && !(is_ascii && line.find(kNoBreakSpace) != std::string_view::npos))
    return std::nullopt;
  std::string shown;
  while (!line.empty()) {
    if (consume_prefix(line, "\x1b")) {
      consume_escape_sequence(line);
    } else if (is_ascii && consume_prefix(line, kNoBreakSpace)) {
      shown += ' ';
    } else if (consume_prefix(line, "\b")) {
      if (!shown.empty()) shown.pop_back();
    } else {
      // A shell returns to the first column before it runs a command.
      if (line.front() != '\a' && (line.front() != '\r' || !shown.empty())) shown += line.front();
      line.remove_prefix(1);
    }
  }
  return shown;
}

std::optional<RepairedText> repair_lines(const Input& input, const LineSyntax& syntax) {
  if (input.text.size() > kMaxRepairedBytes) return std::nullopt;
  auto plain = without_any_codes(input.text, syntax.is_ascii);
  const Input rows{.name = {}, .text = plain ? std::string_view(*plain) : input.text};
  auto unwrapped = Unwrapper(rows, syntax).run();
  if (unwrapped || !plain) return unwrapped;
  return RepairedText{*std::move(plain), {}};
}

}  // namespace vxs::ingest
