// Reads the text in which oxenstored hands over its state, line by line, as the records of a state
// stream (docs/state-stream.md, "Live update from oxenstored").
//
// Takes hostile bytes, like StreamReader. All that a guest chose is hexadecimal in the text, so no
// guest can begin a line. Settings that oxenstored allows guests and vxenstored lacks are skipped
// with a note, so that a guest cannot get the text refused.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/migration/records.hh"

#include <tl/expected.hpp>

namespace vxs::protocol::migration {

struct DumpError {
  std::uint64_t record = 0;  ///< its line, counted from 1
  std::uint64_t offset = 0;  ///< in the text, where that begins
  std::string_view reason;   ///< a clause; lives for ever
  friend bool operator==(const DumpError&, const DumpError&) = default;
};

/// "line 7: …".
[[nodiscard]] std::string describe(const DumpError& error);

/// One pass over a text in memory. One thread; pure.
class DumpReader {
 public:
  /// Whether a text begins like one of oxenstored.
  [[nodiscard]] static bool knows(std::string_view text) noexcept;
  /// REQUIRES: knows(text), which outlives the reader.
  explicit DumpReader(std::string_view text);

  /// The next record; its strings and lists live until the next call. Global, Connection, Watch and
  /// Node come, a Connection before its watches, then End, again and again. Errors, which stay: a
  /// cut line, a field that is missing or is no number, a watch that is not the connection's before
  /// it, a letter that is no permission, a node without a path.
  [[nodiscard]] tl::expected<Record, DumpError> next();

  /// The line that next() read last, and where it begins.
  [[nodiscard]] std::uint64_t record() const noexcept { return line_; }
  [[nodiscard]] std::uint64_t offset() const noexcept { return begin_; }
  /// Sentences: what was passed over so far; at most kMaxNotes.
  [[nodiscard]] const std::vector<std::string>& notes() const noexcept { return notes_; }
  static constexpr std::size_t kMaxNotes = 1000;

 private:
  using Fields = std::vector<std::string_view>;

  /// The next line's fields. False: there is none.
  [[nodiscard]] bool take_line();
  [[nodiscard]] tl::unexpected<DumpError> fail(std::string_view reason);
  void note(const std::string& clause);
  [[nodiscard]] tl::expected<Record, DumpError> global();
  [[nodiscard]] tl::expected<Record, DumpError> domain();
  [[nodiscard]] tl::expected<Record, DumpError> socket();
  /// False: it was passed over.
  [[nodiscard]] tl::expected<bool, DumpError> watch(Watch& watch);
  [[nodiscard]] tl::expected<bool, DumpError> node(Node& node);
  [[nodiscard]] bool take_permissions(std::string_view text);

  std::string_view text_;
  std::size_t at_ = 0;     ///< of the next line
  std::size_t begin_ = 0;  ///< of this one
  std::uint64_t line_ = 0;
  Fields fields_;
  std::vector<std::string> notes_;
  std::uint32_t connections_ = 0;
  std::string connection_;  ///< what the watches' lines call the last one
  DomId base_domid_ = 0;    ///< where its relative paths begin
  std::string path_, token_, value_, permissions_text_, scratch_;
  std::vector<NodePerm> permissions_;
  bool failed_ = false;
  DumpError error_;
};

}  // namespace vxs::protocol::migration
