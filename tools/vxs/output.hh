// Standard output of vxs: coloured on a terminal, never a raw control byte from a guest.
//
// Every byte goes through one filter that lets through printable ASCII, newline, tab and the arrow
// and ellipsis of commit subjects; anything else is printed as \xNN. Colours are the only escape
// sequences, and only this class writes them. write_raw() is the one way around (--raw).
#pragma once

#include <unistd.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "tools/vxs/pager.hh"

namespace vxs::tools {

enum class Colour : std::uint8_t {
  kNone,
  kRed,
  kGreen,
  kYellow,
  kBlue,
  kMagenta,
  kCyan,
  kBold,
  kDim
};
enum class ColourMode : std::uint8_t { kAuto, kAlways, kNever };

class Output {
 public:
  /// Colours: kAuto means on a terminal unless NO_COLOR is set.
  explicit Output(ColourMode mode, int fd = STDOUT_FILENO);
  ~Output();
  Output(const Output&) = delete;
  Output& operator=(const Output&) = delete;

  /// Sends all further output through the user's pager if this is a terminal. Colours and width
  /// remain those of the terminal. The destructor waits for the pager. Standard output only.
  void start_pager();

  /// Takes a line without its newline and returns the line to print.
  using LineFilter = std::function<std::string(std::string_view line)>;
  /// Passes all further output through `filter`, in whole lines. Disables colours and truncation at
  /// the terminal's edge, which could hide text from the filter.
  void filter_lines(LineFilter filter);
  /// True after filter_lines(). Wrapping a line could then hide text from the filter.
  [[nodiscard]] bool is_filtered() const noexcept { return static_cast<bool>(filter_); }

  void write(std::string_view text);
  void write(Colour colour, std::string_view text);
  /// The bytes as they are.
  void write_raw(std::string_view bytes);
  /// One piece of output is complete: it becomes visible now if somebody may be waiting for it.
  void end_of_item();
  void flush();
  /// True if a person reads along.
  [[nodiscard]] bool is_terminal() const noexcept { return is_terminal_; }
  /// The columns of the terminal; 0: there is none, or nobody knows.
  [[nodiscard]] std::size_t width() const noexcept { return width_; }
  /// False once the reader is gone; a command then stops quietly.
  [[nodiscard]] bool open() const noexcept { return error_ == 0; }
  /// The errno of the write that failed, or 0.
  [[nodiscard]] int error() const noexcept { return error_; }

 private:
  int fd_;
  std::optional<Pager> pager_;
  int error_ = 0;
  bool colours_ = false;
  bool is_terminal_ = false;
  std::size_t width_ = 0;
  std::string buffer_;
  LineFilter filter_;
  std::chrono::steady_clock::time_point last_flush_;
};

/// Writes pieces of one line, and cuts it at the right edge of the terminal.
class Line {
 public:
  explicit Line(Output& out) : out_(out), left_(out.width()) {}
  void write(Colour colour, std::string_view text);

 private:
  Output& out_;
  std::size_t left_;  ///< columns; 0 where out_ has no width, or when the line is full
};

/// The filter of Output for other places (error messages on stderr).
[[nodiscard]] std::string printable(std::string_view text);

/// Returns "1 node" or "2 nodes". `plural` defaults to `noun` + "s".
[[nodiscard]] std::string quantity(std::uint64_t count, std::string_view noun,
                                   std::string_view plural = {});

}  // namespace vxs::tools
