// Undoes what terminals, mail programs and web pages do to a dump or log, before any parser sees
// it: escape sequences, no-break spaces and wrapped lines. LineReader drops the rest: quoting and
// trailing blanks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/vxs/ingest/input.hh"

namespace vxs::ingest {

/// Whether a line continues the record before it.
enum class Continues : std::uint8_t {
  kNever,
  kAtEdge,  ///< If other lines show that a terminal has cut the text at this column.
  kIfCut,   ///< The same, but this line is such evidence itself.
  kIfLong,  ///< Also if a mail program has wrapped the text, and the next word did not fit.
  kAlways,
};

/// What the repair needs to know about a format.
struct LineSyntax {
  bool (*starts_record)(std::string_view line) = nullptr;
  /// If null, any line that starts no record gives Continues::kIfLong.
  Continues (*continues)(std::string_view record, std::string_view line) = nullptr;
  bool is_ascii = true;  ///< The format escapes other bytes, so it has no no-break spaces.
};

struct RepairedText {
  std::string text;
  std::vector<std::size_t> joins;  ///< See Input.
};

/// The lines from some serial consoles end only in CR.
[[nodiscard]] inline char find_line_end(std::string_view text) noexcept {
  return text.find('\n') == std::string_view::npos ? '\r' : '\n';
}

/// Returns one line as a terminal shows it, with plain spaces if `is_ascii`. Returns nullopt if
/// that changes nothing.
[[nodiscard]] std::optional<std::string> without_terminal_codes(std::string_view line,
                                                                bool is_ascii = true);

/// Returns nullopt if `input` needs no repair, or is too large to have come from a terminal.
[[nodiscard]] std::optional<RepairedText> repair_lines(const Input& input,
                                                       const LineSyntax& syntax);

}  // namespace vxs::ingest
