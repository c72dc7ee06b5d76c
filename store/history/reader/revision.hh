// Parses and formats revisions, the ways in which a user names a point in the history. Times are
// microseconds since 1970, as in commits.
#pragma once

#include <cstdint>
#include <ctime>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"

namespace vxs::store::reader {

struct Revision {
  enum class Kind : std::uint8_t { kHead, kSeq, kTime, kCommit } kind = Kind::kHead;
  Seq seq = 0;  ///< Set for kSeq.
  /// Set for kTime: the first and last microsecond that the text covers. "07:24:05" covers a whole
  /// second and "07:24:05.324" a whole millisecond, so a timestamp copied from `vxs log` matches
  /// the change that it was printed for.
  std::int64_t from_us = 0, to_us = 0;
  std::string commit;      ///< Set for kCommit: 7 to 40 lower-case hexadecimal digits.
  bool lacks_day = false;  ///< For kTime: the text has only a time of day.
};

/// Parses the revisions that need no repository; parse_revision() adds the others.
///   HEAD @ main now       the newest commit
///   17 #17                a sequence number
///   1a2b3c4               a commit ID: 7 to 40 hex digits, with a letter unless there are 40
///   1h -2h30m             that long before `now`; also "1 hour ago" and 2.days.ago
///   @1700000000           seconds since 1970
///   2026-11-22            midnight; also today and yesterday
///   2026-11-22T07:24[:05] a space may replace the T
///   07:24[:05]            today, or yesterday in "yesterday 07:24"
///   HEAD@{TIME}           the same as TIME
/// The timestamps of systemctl, journalctl, git log and the stock daemons are accepted too. Seconds
/// may have a fraction (07:24:05.324). Times are local unless followed by Z, " UTC" or an offset.
/// Errors: kInvalid, with the accepted forms in the message.
[[nodiscard]] Result<Revision> parse_simple_revision(std::string_view text,
                                                     std::time_t now = std::time(nullptr));

/// Returns the valid form of a time that was typed as a number: "2026-12-30" for "20261230".
[[nodiscard]] std::optional<std::string> time_resembled_by(std::string_view number);

/// The two ends of "A..B". An omitted end is empty.
struct RevisionRange {
  std::string from, to;
};
/// Splits "A..B", "A.." or "..B" without validating the ends. "A...B" is equivalent, because the
/// history is linear. Returns nullopt if `text` is not a range.
[[nodiscard]] std::optional<RevisionRange> split_range(std::string_view text);

/// Formats a local time as "2026-11-22 07:24:05.324012". The fraction is omitted if it is zero.
[[nodiscard]] std::string format_local_time(std::int64_t time_us);
/// Formats a UTC time as "2026-11-22T07:24:05.324012Z". The fraction is omitted if it is zero.
[[nodiscard]] std::string format_utc_time(std::int64_t time_us);

}  // namespace vxs::store::reader
