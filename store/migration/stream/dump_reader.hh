// Parses oxenstored's line-based state dump into state stream records
// (docs/internals/state-stream.md, "Live update from oxenstored").
//
// Like StreamReader, this parser is safe on untrusted input. The dump hex-encodes all
// guest-controlled data, so a guest cannot inject a line. Guests choose the bytes of paths and
// tokens, so import_state() judges those.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/migration/stream/records.hh"

namespace vxs::store::migration::stream {

struct DumpError {
  std::uint64_t record = 0;  ///< line number, starting at 1
  std::uint64_t offset = 0;  ///< byte offset of that line in the dump
  std::string_view reason;   ///< points to a string literal
  friend bool operator==(const DumpError&, const DumpError&) = default;
};

/// Formats an error as "line 7: REASON".
[[nodiscard]] std::string describe(const DumpError& error);

/// Reads an in-memory dump in a single pass. Performs no I/O. Not thread-safe.
class DumpReader {
 public:
  /// Returns true if `text` starts with the header line of an oxenstored dump.
  [[nodiscard]] static bool is_dump(std::string_view text) noexcept;
  /// `text` must outlive the reader. REQUIRES: is_dump(text).
  explicit DumpReader(std::string_view text);

  /// Returns the next record. Its strings and lists are valid until the next call. The records are
  /// of type Global, Connection, Watch and Node, and a Connection precedes its watches. At the end
  /// of the dump, every call returns End.
  ///
  /// Fails on a truncated line, a missing or malformed field, a watch that does not belong to the
  /// preceding connection, an invalid permission or a relative node path. After a failure, every
  /// call returns the same error.
  [[nodiscard]] Result<Record, DumpError> next();

  /// The number and the byte offset of the line that next() read last.
  [[nodiscard]] std::uint64_t record() const noexcept { return line_; }
  [[nodiscard]] std::uint64_t offset() const noexcept { return begin_; }
  /// Describes the entries that were skipped or adjusted so far. Limited to kMaxWarnings messages.
  [[nodiscard]] const std::vector<std::string>& warnings() const noexcept { return warnings_; }
  static constexpr std::size_t kMaxWarnings = 1000;

 private:
  using Fields = std::vector<std::string_view>;

  /// Splits the next line into fields_. Returns false at the end of the dump.
  [[nodiscard]] bool read_line();
  [[nodiscard]] tl::unexpected<DumpError> fail(std::string_view reason);
  void warn(const std::string& message);
  [[nodiscard]] Result<Record, DumpError> parse_global();
  [[nodiscard]] Result<Record, DumpError> parse_domain();
  [[nodiscard]] Result<Record, DumpError> parse_socket();
  [[nodiscard]] Result<Record, DumpError> parse_watch();
  [[nodiscard]] Result<Record, DumpError> parse_node();
  [[nodiscard]] bool parse_permissions(std::string_view text);

  std::string_view text_;
  std::size_t pos_ = 0;    ///< offset of the next line
  std::size_t begin_ = 0;  ///< offset of the current line
  std::uint64_t line_ = 0;
  Fields fields_;
  std::vector<std::string> warnings_;
  std::uint32_t connections_ = 0;
  std::string connection_;  ///< how watch lines identify the most recent connection
  std::string path_, token_, value_, permissions_text_;
  std::vector<NodePerm> permissions_;
  bool failed_ = false;
  DumpError error_;
};

}  // namespace vxs::store::migration::stream
