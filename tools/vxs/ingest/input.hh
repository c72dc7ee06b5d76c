// The text to ingest, its division into lines, and the warnings about it. The text is untrusted,
// and may have been pasted into an e-mail or a bug report.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/format/history_source.hh"

namespace vxs::ingest {

/// One file. The caller owns the text.
struct Input {
  std::string name;
  std::string_view text;
  /// For each line of the file that line_repair.hh has joined, the line of `text` that has it.
  std::span<const std::size_t> joins{};
};

/// Both views lack the line ending and trailing blanks, which terminals add and editors remove.
struct Line {
  const Input* input = nullptr;
  std::size_t number = 0;  ///< Starts at 1.
  std::string_view raw;
  std::string_view text;  ///< `raw` without e-mail quoting ("> > ").
  /// The file ends without a newline, so this line may be truncated. It keeps one trailing space.
  bool is_unterminated = false;

  [[nodiscard]] std::size_t quote_size() const noexcept { return raw.size() - text.size(); }
  [[nodiscard]] std::size_t number_in_file() const;
  /// Returns "FILE:LINE".
  [[nodiscard]] std::string position() const;
};

/// No record of any format is longer: a payload has at most 4,096 bytes of four characters each.
inline constexpr std::size_t kMaxRecordBytes = 20'000;

/// Iterates over the lines of several files, which must outlive it. Copy it to look ahead.
class LineReader {
 public:
  explicit LineReader(std::span<const Input> inputs) : inputs_(inputs) {}

  [[nodiscard]] std::optional<Line> next();
  /// Returns the next line of the current file without consuming it.
  [[nodiscard]] std::optional<Line> peek() const;
  /// Returns the number of the line that next() returned last.
  [[nodiscard]] std::size_t line_number() const noexcept { return number_; }
  [[nodiscard]] std::uint64_t bytes_read() const noexcept { return earlier_bytes_ + offset_; }

 private:
  std::span<const Input> inputs_;  // starts with the current file
  std::size_t offset_ = 0;
  std::size_t number_ = 0;
  std::uint64_t earlier_bytes_ = 0;
};

/// Returns true for a line that surrounds pasted text and hides nothing: an empty line, a Markdown
/// fence, a shell prompt, or a heading from tail(1), journalctl(1), script(1) or PuTTY.
[[nodiscard]] bool is_decoration(std::string_view line);
/// Returns true for a line that stands for omitted lines, such as "...", "[snip]" or grep's "--".
[[nodiscard]] bool is_elision(std::string_view line);
/// Returns true for a command line that selects lines by their contents, as grep(1) does.
[[nodiscard]] bool is_filter_command(std::string_view line);
[[nodiscard]] bool has_control_characters(std::string_view line) noexcept;

/// Keeps the first warnings and counts all of them. Also collects the caveats.
class Warnings {
 public:
  static constexpr std::size_t kMaxMessages = 20;

  /// `position` is a file name or Line::position().
  void add(std::string_view position, std::string_view message);
  void add(const Line& line, std::string_view message);
  /// For a problem that explains the others. A query shows only the first message.
  void add_first(const Line& line, std::string_view message);
  /// For a loss that a guest has caused, and that is confined to that guest.
  void add_for_guest(const Line& line, std::string_view message) {
    add(line, message);
    ++guest_count_;
  }
  /// Returns true if a warning casts doubt on the input as a whole.
  [[nodiscard]] bool has_damage() const noexcept { return count_ != guest_count_; }

  void note(store::Caveat caveat) {
    if (!has(caveat)) caveats_.push_back(caveat);
  }
  [[nodiscard]] bool has(store::Caveat caveat) const noexcept {
    return std::ranges::find(caveats_, caveat) != caveats_.end();
  }
  [[nodiscard]] const std::vector<store::Caveat>& caveats() const noexcept { return caveats_; }

  /// Each has the form "FILE:LINE: MESSAGE". Messages do not quote values, which may be secret.
  [[nodiscard]] const std::vector<std::string>& messages() const noexcept { return messages_; }
  [[nodiscard]] std::uint64_t count() const noexcept { return count_; }

 private:
  std::vector<std::string> messages_;
  std::uint64_t count_ = 0, guest_count_ = 0;
  std::vector<store::Caveat> caveats_;
};

/// Returns the canonical form of a node's path, or nullopt if it is invalid. A relative path starts
/// at the domain path of `domid`.
[[nodiscard]] std::optional<std::string> absolute_path(std::string_view path, std::uint16_t domid);

}  // namespace vxs::ingest
