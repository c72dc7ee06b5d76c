// The lines of a commit message: a subject, an empty line, and one "Name: text" trailer per line
// (docs/reference/git-format.md, "Trailers"). trailer.cc is the only file that spells their names.
//
// Most code should use CommitMessage. These functions are for code that runs for every commit and
// must not allocate, and for code that copies lines unchanged. Results refer to the argument.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace vxs::store {

/// In the order in which the trailers appear in a message.
enum class TrailerKey : std::uint8_t {
  kSeq,
  kAfterSeq,
  kTime,
  kDomain,
  kIncarnation,
  kConnection,
  kStartedBy,
  kTransaction,
  kBaseSeq,
  kBaseUsed,
  kStarted,
  kRebasedTo,
  kRetryOf,
  kOutcome,
  kSquashed,
  kAggregated,
  kRecord,
  kRequest,
  kStep,
  kOverwrote,
  kBecameDirectory,
  kConflictsWith,
  kDomainEvent,
  kSplit,
  kMarker,
  kGap,
  kMissingChanges,
  kReason,
  kBoot,
  kUnknown,  ///< A trailer that this version does not define, or a line that is not a trailer.
};

/// REQUIRES: `key` is not kUnknown.
[[nodiscard]] std::string_view trailer_name(TrailerKey key) noexcept;

struct Trailer {
  TrailerKey key = TrailerKey::kUnknown;
  std::string_view name;  ///< Empty if the line does not contain ": ".
  std::string_view text;  ///< The text after the first ": ".
  std::string_view line;  ///< The whole line, without its newline.
};

/// Parses the first line of `lines`, and removes it and its newline.
Trailer consume_trailer(std::string_view& lines) noexcept;

/// Returns everything after the first empty line, or "" if there is none.
[[nodiscard]] std::string_view trailer_lines(std::string_view message) noexcept;
/// Returns the lines that Git regards as trailers: the last paragraph after the subject, or "" if
/// any of its lines is not a trailer. Differs from trailer_lines() only for foreign or corrupt
/// commits, apart from the final newline, which is omitted.
[[nodiscard]] std::string_view strict_trailer_lines(std::string_view message) noexcept;

/// Returns the text of the first trailer with this key in trailer_lines(), or "" if there is none.
[[nodiscard]] std::string_view find_trailer(std::string_view message, TrailerKey key) noexcept;

/// Appends "Name: ". The caller appends the text and a newline.
void begin_trailer(std::string& out, TrailerKey key);
/// Appends a complete line. `text` must already be escaped.
void append_trailer(std::string& out, TrailerKey key, std::string_view text);

}  // namespace vxs::store
