#include "store/history/reader/revision.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>

#include "store/base/duration.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"

namespace vxs::store::reader {
namespace {

constexpr std::size_t kCommitDigits = 40, kDateDigits = 8;
constexpr int kUnixYear = 70;  // as in std::tm
constexpr std::time_t kDaySeconds = 86'400;
constexpr std::string_view kDigits = "0123456789";

bool consume_suffix(std::string_view& text, std::string_view suffix) {
  if (!text.ends_with(suffix)) return false;
  text.remove_suffix(suffix.size());
  return true;
}

/// Removes and returns the leading characters of `text` that are in `set`.
std::string_view consume_all(std::string_view& text, std::string_view set) {
  const std::string_view head = text.substr(0, text.find_first_not_of(set));
  text.remove_prefix(head.size());
  return head;
}

/// The fractional seconds of a timestamp.
struct Fraction {
  std::int64_t value_us = 0;
  std::int64_t precision_us = kSecondUs;  ///< Place value of the last digit.
};

/// Removes the fractional seconds (".324") from a timestamp. Digits beyond microseconds are
/// dropped. Returns nullopt if the fraction is malformed or does not follow the seconds.
std::optional<Fraction> take_fraction(std::string& text) {
  constexpr std::size_t kNanosecondDigits = 9;
  Fraction fraction;
  const std::size_t dot = text.find('.');
  if (dot == std::string::npos) return fraction;
  const auto colons = std::ranges::count(std::string_view(text).substr(0, dot), ':');
  if (colons != 2 && !text.starts_with('@')) return std::nullopt;
  std::string_view rest = std::string_view(text).substr(dot + 1);
  const std::string_view digits = consume_all(rest, kDigits);
  if (digits.empty() || digits.size() > kNanosecondDigits) return std::nullopt;
  for (const char digit : digits.substr(0, 6)) {
    fraction.precision_us /= 10;
    fraction.value_us += (digit - '0') * fraction.precision_us;
  }
  text.erase(dot, digits.size() + 1);
  return fraction;
}

/// Parses "Z", "+01:00" or " -0200" into seconds east of UTC.
std::optional<std::int64_t> parse_zone(const char* text) {
  std::tm zone{};
  const char* const end = strptime(text, "%z", &zone);
  if (end == nullptr || *end != '\0') return std::nullopt;
  return zone.tm_gmtoff;
}

/// Parses the local zone's abbreviation at the time `fields`, such as " CET", into seconds east of
/// UTC. Other abbreviations are rejected, because they are ambiguous.
std::optional<std::int64_t> parse_local_zone(std::string_view text, const std::tm& fields) {
  if (!consume_prefix(text, " ")) return std::nullopt;
  for (const int is_dst : {0, 1}) {  // Both are valid in the hour that repeats when DST ends.
    std::tm local = fields;
    local.tm_isdst = is_dst;
    if (std::mktime(&local) != -1 && text == local.tm_zone) return local.tm_gmtoff;
  }
  return std::nullopt;
}

/// Parses an absolute time without fractional seconds into seconds since 1970. Sets `lacks_day` if
/// the text has only a time of day.
std::optional<std::int64_t> parse_time(std::string_view input, std::time_t now, bool& lacks_day) {
  if (consume_prefix(input, "@")) return parse_integer<std::uint32_t>(input);
  const bool is_utc = consume_suffix(input, " UTC") || consume_suffix(input, " utc") ||
                      consume_suffix(input, "z") || consume_suffix(input, "Z");
  const bool is_yesterday = consume_prefix(input, "yesterday");
  const bool names_day = is_yesterday || consume_prefix(input, "today");
  std::string text(names_day && input.empty() ? "00:00" : input);
  // The stock daemons and xapi log a date without dashes.
  if (text.find_first_not_of(kDigits) == kDateDigits && text.find(':') != std::string::npos)
    text.insert(6, "-").insert(4, "-");
  if (text.size() > 10 && text[4] == '-' && (text[10] == 'T' || text[10] == 't')) text[10] = ' ';
  // The last three formats are the ones that systemctl, git log and journalctl print.
  for (const char* const format :
       {"%H:%M", "%H:%M:%S", "%Y-%m-%d", "%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S",
        "%a %Y-%m-%d %H:%M:%S", "%a %b %d %H:%M:%S %Y", "%b %d %H:%M:%S"}) {
    if (names_day && !std::string_view(format).starts_with("%H")) continue;
    std::tm fields{};
    (is_utc ? gmtime_r : localtime_r)(&now, &fields);
    fields.tm_hour = fields.tm_min = fields.tm_sec = 0;
    const char* const end = strptime(text.c_str(), format, &fields);
    // Otherwise "26-12-31" would be in the year 26.
    if (end == nullptr || fields.tm_year < kUnixYear) continue;
    if (is_yesterday) --fields.tm_mday;
    // A syslog omits the year. Allow for the time zone of its host.
    if (std::tm date = fields; format[1] == 'b' && timegm(&date) > now + 2 * kDaySeconds)
      --fields.tm_year;
    lacks_day = format[1] == 'H' && !names_day;
    auto utc_offset = parse_zone(end);
    if (!utc_offset) utc_offset = parse_local_zone(end, fields);
    if (*end != '\0' && (is_utc || !utc_offset)) continue;
    const int day = fields.tm_mday;
    fields.tm_isdst = -1;
    const std::int64_t time =
        is_utc || utc_offset ? timegm(&fields) - utc_offset.value_or(0) : std::mktime(&fields);
    // Reject a day that does not exist, such as 30 February. Normalisation moves such a day into
    // the next month, which changes `tm_mday`.
    return is_yesterday || fields.tm_mday == day ? std::optional(time) : std::nullopt;
  }
  return std::nullopt;
}

/// Parses "1h", "-1h", "1 hour ago" or "1.hour.ago" into seconds.
std::optional<std::int64_t> parse_age(std::string_view text) {
  if (!consume_prefix(text, "-") && !consume_suffix(text, " ago")) consume_suffix(text, ".ago");
  const auto age = parse_duration(text);
  if (!age || text == "0") return std::nullopt;  // a bare number is never a time
  return *age / std::chrono::seconds(1);
}

std::optional<Revision> parse_time_or_age(std::string_view text, std::time_t now) {
  Revision revision;
  revision.kind = Revision::Kind::kTime;
  if (const auto age = parse_age(text)) {
    revision.from_us = (now - *age) * kSecondUs;
    revision.to_us = revision.from_us + kSecondUs - 1;
    return revision;
  }
  if (consume_prefix(text, "[") && !consume_suffix(text, "]")) return std::nullopt;
  std::string timestamp(text);
  const auto fraction = take_fraction(timestamp);
  const auto time = parse_time(timestamp, now, revision.lacks_day);
  if (!fraction || !time) return std::nullopt;
  revision.from_us = *time * kSecondUs + fraction->value_us;
  revision.to_us = revision.from_us + fraction->precision_us - 1;
  return revision;
}

bool is_head(std::string_view text) {
  return text == "HEAD" || text == "@" || text == "main" || text == "now";
}

/// Formats `fields` with strftime and appends the microseconds of `time_us` unless they are zero.
std::string format_time(const std::tm& fields, const char* format, std::int64_t time_us) {
  std::array<char, 64> text{};
  std::string out(text.data(), std::strftime(text.data(), text.size(), format, &fields));
  if (time_us % kSecondUs != 0) out += fmt::format(".{:06}", time_us % kSecondUs);
  return out;
}

}  // namespace

Result<Revision> parse_simple_revision(std::string_view text, std::time_t now) {
  if (is_head(text)) return Revision{};
  if (text.size() == 4 && text.starts_with('0') && parse_integer<unsigned>(text)) {
    return invalid(fmt::format("invalid revision '{}': a number has no leading zero", text),
                   fmt::format("write a time as {}:{}", text.substr(0, 2), text.substr(2)));
  }
  std::string_view number = text.substr(text.starts_with('#') ? 1 : 0);
  if (number.ends_with('?')) number.remove_suffix(1);  // `vxs watches` marks inexact revisions.
  if (const auto seq = parse_integer<Seq>(number); seq && text.size() < kCommitDigits) {
    Revision revision;
    revision.kind = Revision::Kind::kSeq;
    revision.seq = *seq;
    return revision;
  }
  if (text.size() >= 7 && text.size() <= kCommitDigits &&
      text.find_first_not_of("0123456789abcdef") == std::string_view::npos) {
    Revision revision;
    revision.kind = Revision::Kind::kCommit;
    revision.commit = text;
    return revision;
  }
  std::string_view time = text;
  if (const std::size_t brace = text.find("@{");  // Git's HEAD@{1 hour ago}
      brace != std::string_view::npos && text.ends_with('}') &&
      (brace == 0 || is_head(text.substr(0, brace)))) {
    time = text.substr(brace + 2, text.size() - brace - 3);
  }
  if (auto revision = parse_time_or_age(time, now)) return *std::move(revision);
  return invalid(fmt::format(
      "invalid revision '{}': expected a sequence number (83), commit ID, HEAD, pin, age (1h, "
      "'2 days ago') or time (07:24, yesterday, 2026-11-22T07:24:05Z, @1700000000)",
      text));
}

std::optional<std::string> time_resembled_by(std::string_view number) {
  constexpr std::size_t kUnixTimeDigits = 10, kDateAndTimeDigits = 14;
  if (number.find_first_not_of(kDigits) != std::string_view::npos) return std::nullopt;
  std::string time(number);
  if (number.size() == kUnixTimeDigits && number.starts_with('1')) return '@' + time;
  if (!number.starts_with("20")) return std::nullopt;
  if (number.size() == kDateAndTimeDigits) {
    time.insert(12, ":").insert(10, ":").insert(8, "T");
  } else if (number.size() == kDateAndTimeDigits - 2) {
    time.insert(10, ":").insert(8, "T");
  } else if (number.size() != kDateDigits) {
    return std::nullopt;
  }
  time.insert(6, "-").insert(4, "-");
  return parse_time_or_age(time, 0) ? std::optional(time) : std::nullopt;
}

std::optional<RevisionRange> split_range(std::string_view text) {
  const std::size_t dots = text.find("..");
  if (dots == std::string_view::npos || text.starts_with('/')) return std::nullopt;
  std::string_view to = text.substr(dots + 2);
  consume_prefix(to, ".");
  return RevisionRange{std::string(text.substr(0, dots)), std::string(to)};
}

std::string format_local_time(std::int64_t time_us) {
  const std::time_t time = time_us / kSecondUs;
  std::tm fields{};
  localtime_r(&time, &fields);
  return format_time(fields, "%Y-%m-%d %H:%M:%S", time_us);
}

std::string format_utc_time(std::int64_t time_us) {
  const std::time_t time = time_us / kSecondUs;
  std::tm fields{};
  gmtime_r(&time, &fields);
  return format_time(fields, "%Y-%m-%dT%H:%M:%S", time_us) + 'Z';
}

}  // namespace vxs::store::reader
