#include "tools/vxs/output/output.hh"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <iostream>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kBufferBytes = 64 << 10;
/// end_of_item() flushes the buffer if this much time has passed since the last flush.
constexpr std::chrono::milliseconds kFlushInterval{50};
/// The only non-ASCII characters that are not escaped: the arrow, ellipsis and multiplication sign
/// of commit messages.
constexpr std::array<std::string_view, 3> kAllowedUtf8{"\xe2\x86\x92", "\xe2\x80\xa6", "\xc3\x97"};

std::string_view escape_sequence(Colour colour) {
  switch (colour) {
    case Colour::kRed:
      return "\x1b[31m";
    case Colour::kGreen:
      return "\x1b[32m";
    case Colour::kYellow:
      return "\x1b[33m";
    case Colour::kMagenta:
      return "\x1b[35m";
    case Colour::kCyan:
      return "\x1b[36m";
    case Colour::kBold:
      return "\x1b[1m";
    case Colour::kDim:
      return "\x1b[2m";
    case Colour::kNone:
      break;
  }
  return "";
}

void append_printable(std::string& out, std::string_view text) {
  static constexpr char kHex[] = "0123456789abcdef";
  for (std::size_t i = 0; i < text.size(); ++i) {
    const auto byte = static_cast<unsigned char>(text[i]);
    if ((byte >= 0x20 && byte < 0x7f) || byte == '\n' || byte == '\t') {
      out += text[i];
      continue;
    }
    const auto* const allowed = std::ranges::find_if(kAllowedUtf8, [&](std::string_view character) {
      return text.substr(i).starts_with(character);
    });
    if (allowed != kAllowedUtf8.end()) {
      out += *allowed;
      i += allowed->size() - 1;
    } else {
      out += "\\x";
      out += kHex[byte >> 4];
      out += kHex[byte & 15];
    }
  }
}

bool starts_character(char c) { return (static_cast<unsigned char>(c) & 0xc0) != 0x80; }

/// Returns the size in bytes of the first `columns` characters of escaped text.
std::size_t prefix_size(std::string_view text, std::size_t columns) {
  for (std::size_t size = 0; size < text.size(); ++size) {
    if (!starts_character(text[size])) continue;
    if (columns == 0) return size;
    --columns;
  }
  return text.size();
}

}  // namespace

std::size_t display_width(std::string_view text) {
  return static_cast<std::size_t>(std::ranges::count_if(printable(text), starts_character));
}

std::vector<std::string> fold_line(std::string_view text, std::size_t first_width,
                                   std::size_t width) {
  const std::string escaped = printable(text);
  std::string_view rest = escaped;
  std::vector<std::string> lines;
  do {
    std::size_t end = prefix_size(rest, lines.empty() ? first_width : width);
    if (end < rest.size()) {
      // Move the word at the edge to the next line if it fits there.
      const std::size_t start = rest.rfind(' ', end) + 1;
      const std::string_view word = rest.substr(start, rest.find(' ', start) - start);
      if (prefix_size(word, width) == word.size()) end = start == 0 ? 0 : start - 1;
    }
    lines.emplace_back(rest.substr(0, end));
    rest.remove_prefix(end);
    consume_prefix(rest, " ");
  } while (!rest.empty());
  return lines;
}

std::string printable(std::string_view text) {
  std::string out;
  append_printable(out, text);
  return out;
}

Output::Output(ColourMode mode, int fd) : fd_(fd), last_flush_(std::chrono::steady_clock::now()) {
  const char* const no_color = std::getenv("NO_COLOR");
  is_terminal_ = isatty(fd_) == 1;
  winsize size{};
  if (is_terminal_ && ioctl(fd_, TIOCGWINSZ, &size) == 0) width_ = size.ws_col;
  const char* const columns = std::getenv("COLUMNS");
  if (is_terminal_ && columns != nullptr) {
    std::string_view text = trim(columns);
    consume_prefix(text, "+");
    const int width = consume_integer<int>(text).value_or(0);
    if (width > 0) width_ = static_cast<std::size_t>(width);
  }
  const bool auto_colours = is_terminal_ && (no_color == nullptr || *no_color == '\0');
  colours_ = mode == ColourMode::kAlways || (mode == ColourMode::kAuto && auto_colours);
}

Output::~Output() { flush(); }

void Output::start_pager() {
  flush();
  if (is_terminal_) pager_.emplace();
}

void Output::start_progress() {
  progress_.emplace(STDERR_FILENO, std::cerr, std::chrono::seconds(2));
}

std::function<void(std::string_view)> Output::progress() {
  if (!progress_ || !progress_->is_enabled()) return {};
  return std::bind_front(&Output::show_progress, this);
}

void Output::show_progress(std::string_view activity) {
  if (progress_) progress_->show(printable(activity));
}

void Output::write(std::string_view text) {
  append_printable(buffer_, text);
  if (buffer_.size() >= kBufferBytes) flush();
}

void Output::write(Colour colour, std::string_view text) {
  if (!colours_ || colour == Colour::kNone) return write(text);
  buffer_ += escape_sequence(colour);
  append_printable(buffer_, text);
  buffer_ += "\x1b[0m";
  if (buffer_.size() >= kBufferBytes) flush();
}

void TerminalLine::write(Colour colour, std::string_view text) {
  if (out_.width() == 0) return out_.write(colour, text);
  if (columns_left_ == 0) return;
  const std::string escaped = printable(text);
  if (const std::size_t columns = display_width(escaped); columns <= columns_left_) {
    out_.write(colour, escaped);
    columns_left_ -= columns;
    return;
  }
  out_.write(colour, escaped.substr(0, prefix_size(escaped, columns_left_ - 1)) + "…");
  columns_left_ = 0;
}

void write_line(Output& out, const StyledText& line) {
  out.write(line.colour, line.text);
  out.write("\n");
}

void write_hanging(Output& out, const StyledText& line, std::size_t column) {
  if (out.width() <= column) return write_line(out, line);
  const std::size_t width = out.width() - column;
  std::size_t indent = 0;
  for (std::string& part : fold_line(line.text, width, width)) {
    out.write(std::string(std::exchange(indent, column), ' '));
    write_line(out, {line.colour, std::move(part)});
  }
}

void write_row(Output& out, const Table::Row& cells, const std::map<std::size_t, Colour>& colours) {
  TerminalLine line(out);
  for (std::size_t i = 0; i < cells.size(); ++i)
    line.write(colours.contains(i) ? colours.at(i) : Colour::kNone, cells[i]);
  out.write("\n");
}

void write_heading(Output& out, const Table& table) {
  write_row(out, {table.heading()}, {{0, Colour::kBold}});
}

void Output::write_symbols(Colour colour, std::string_view symbols) {
  if (!colours_ || colour == Colour::kNone) return write_raw(symbols);
  buffer_.append(escape_sequence(colour)).append(symbols).append("\x1b[0m");
}

void Output::write_raw(std::string_view bytes) {
  buffer_ += bytes;
  if (buffer_.size() >= kBufferBytes) flush();
}

void Output::end_of_item() {
  if (std::chrono::steady_clock::now() - last_flush_ >= kFlushInterval) flush();
}

void Output::flush() {
  if (progress_) progress_->before_output(fd_, buffer_);
  if (is_open()) {
    if (const auto written = write_fully(fd_, buffer_); !written) error_ = written.error();
  }
  has_flushed_ |= !buffer_.empty();
  buffer_.clear();
  last_flush_ = std::chrono::steady_clock::now();
}

}  // namespace vxs::tools
