// Buffered standard output for vxs, with optional colours and protection against terminal escape
// sequences in guest-controlled data.
//
// Only printable ASCII, newline, tab, and the characters →, … and × of commit messages are written
// unchanged. Every other byte is printed as \xNN. The only escape sequences in the output are the
// colour codes that Output adds itself. write_raw(), used for --raw, bypasses the escaping.
#pragma once

#include <unistd.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/table.hh"
#include "tools/vxs/output/pager.hh"
#include "tools/vxs/output/progress.hh"

namespace vxs::tools {

enum class Colour : std::uint8_t { kNone, kRed, kGreen, kYellow, kMagenta, kCyan, kBold, kDim };
enum class ColourMode : std::uint8_t { kAuto, kAlways, kNever };

/// Writes escaped text to a file descriptor, which it does not own. Not thread-safe.
class Output {
 public:
  /// With ColourMode::kAuto, colours are enabled if `fd` is a terminal and NO_COLOR is not set.
  explicit Output(ColourMode mode, int fd = STDOUT_FILENO);
  ~Output();
  Output(const Output&) = delete;
  Output& operator=(const Output&) = delete;

  /// Sends all further output through the user's pager if this is a terminal. Colours and width
  /// remain those of the terminal. The destructor waits for the pager. Standard output only.
  void start_pager();
  /// Enables the status line on standard error. Call this before start_pager().
  void start_progress();
  /// Updates the status line, if there is one. See Progress::show().
  void show_progress(std::string_view activity);
  /// Returns show_progress() as a function, which is empty if there is no status line.
  [[nodiscard]] std::function<void(std::string_view activity)> progress();
  /// See Progress::end().
  void end_progress() { progress_.reset(); }

  void write(std::string_view text);
  void write(Colour colour, std::string_view text);
  /// Writes `bytes` without escaping them.
  void write_raw(std::string_view bytes);
  /// Writes vxs's own symbols, such as the lines of a graph. write() escapes these characters, so
  /// a guest cannot imitate them.
  void write_symbols(Colour colour, std::string_view symbols);
  [[nodiscard]] bool has_output() const noexcept { return has_flushed_ || !buffer_.empty(); }
  /// Marks the end of an item, such as a log entry. Flushes the buffer if it has not been flushed
  /// recently, so that a slow command shows its output promptly.
  void end_of_item();
  void flush();
  [[nodiscard]] bool is_terminal() const noexcept { return is_terminal_; }
  /// Returns the terminal's width in columns, or 0 if it is unknown or this is not a terminal.
  [[nodiscard]] std::size_t width() const noexcept { return width_; }
  /// Returns false after a write has failed, typically because the reader closed the pipe. Commands
  /// should then stop without reporting an error.
  [[nodiscard]] bool is_open() const noexcept { return error_ == 0; }
  /// Returns the errno of the failed write, or 0.
  [[nodiscard]] int error() const noexcept { return error_; }

 private:
  int fd_;
  std::optional<Pager> pager_;
  std::optional<Progress> progress_;  ///< Ends before the wait for the pager.
  int error_ = 0;
  bool has_flushed_ = false;
  bool colours_ = false;
  bool is_terminal_ = false;
  std::size_t width_ = 0;
  std::string buffer_;
  std::chrono::steady_clock::time_point last_flush_;
};

/// Writes one line in several parts, and truncates it with an ellipsis at the terminal's width. The
/// caller writes the newline.
class TerminalLine {
 public:
  explicit TerminalLine(Output& out) : out_(out), columns_left_(out.width()) {}
  void write(Colour colour, std::string_view text);

 private:
  Output& out_;
  std::size_t columns_left_;  ///< 0 if the line is full or `out_` has no width
};

/// One line of text, without a newline.
struct StyledText {
  Colour colour = Colour::kNone;
  std::string text;
};

/// Writes `line` and a newline.
void write_line(Output& out, const StyledText& line);
/// Like write_line(), for a line that already has `column` characters. Folds the text at the
/// terminal's edge, and indents further lines to `column`.
void write_hanging(Output& out, const StyledText& line, std::size_t column);

/// Writes the padded cells of a table's row, truncated at the terminal's width. `colours` is
/// indexed by column.
void write_row(Output& out, const Table::Row& cells, const std::map<std::size_t, Colour>& colours);
void write_heading(Output& out, const Table& table);

/// Returns the number of columns that Output::write() needs for `text`, which has no newline or
/// tab.
[[nodiscard]] std::size_t display_width(std::string_view text);

/// Escapes one line of text, and breaks it into a line of at most `first_width` columns, which may
/// be empty, and further lines of at most `width`. Breaks at spaces, except in a word that is wider
/// than `width`. REQUIRES: `width` is not 0.
[[nodiscard]] std::vector<std::string> fold_line(std::string_view text, std::size_t first_width,
                                                 std::size_t width);

/// Escapes `text` as Output::write() does. Use it for other streams, such as standard error.
[[nodiscard]] std::string printable(std::string_view text);

}  // namespace vxs::tools
