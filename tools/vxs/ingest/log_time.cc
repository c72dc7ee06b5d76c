#include "tools/vxs/ingest/log_time.hh"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"

namespace vxs::ingest {
namespace {

constexpr std::int64_t kDaySeconds = 86'400;

/// Consumes exactly `digits` digits whose value is at most `max`.
bool consume_field(std::string_view& text, std::size_t digits, unsigned max, unsigned& out) {
  const auto number = parse_integer<unsigned>(text.substr(0, digits));
  if (text.size() < digits || !number || *number > max) return false;
  text.remove_prefix(digits);
  out = *number;
  return true;
}

std::chrono::year_month_day date_in(int year, const Timestamp& timestamp) {
  return {std::chrono::year(year), std::chrono::month(timestamp.month),
          std::chrono::day(timestamp.day)};
}

std::int64_t midnight_seconds(std::chrono::year_month_day date) {
  return std::chrono::sys_days(date).time_since_epoch().count() * kDaySeconds;
}

bool consume_date(std::string_view& text, Timestamp& out) {
  constexpr std::array<std::string_view, 12> kMonths{"Jan ", "Feb ", "Mar ", "Apr ",
                                                     "May ", "Jun ", "Jul ", "Aug ",
                                                     "Sep ", "Oct ", "Nov ", "Dec "};
  if (unsigned year = 0; consume_field(text, 4, 9999, year)) {
    out.year = static_cast<int>(year);
    const bool has_dashes = consume_prefix(text, "-");
    return consume_field(text, 2, 12, out.month) && has_dashes == consume_prefix(text, "-") &&
           consume_field(text, 2, 31, out.day);
  }
  const auto* const month = std::ranges::find(kMonths, text.substr(0, 4));
  if (month == kMonths.end()) return false;
  out.month = static_cast<unsigned>(month - kMonths.begin()) + 1;
  text.remove_prefix(4);
  consume_prefix(text, " ");
  return consume_field(text, 2, 31, out.day) || consume_field(text, 1, 9, out.day);
}

bool consume_time_of_day(std::string_view& text, Timestamp& out) {
  unsigned hour = 0;
  unsigned minute = 0;
  unsigned second = 0;
  if (!consume_field(text, 2, 23, hour) || !consume_prefix(text, ":") ||
      !consume_field(text, 2, 59, minute) || !consume_prefix(text, ":") ||
      !consume_field(text, 2, 60, second)) {
    return false;
  }
  out.time_of_day_us = ((hour * 60 + minute) * 60 + second) * kSecondUs;
  if (!consume_prefix(text, ".")) return true;
  std::int64_t unit = kSecondUs;
  for (unsigned digit = 0; consume_field(text, 1, 9, digit);) {
    unit /= 10;
    out.time_of_day_us += unit * digit;
  }
  return true;
}

bool consume_zone(std::string_view& text, Timestamp& out) {
  if (consume_prefix(text, "Z")) {
    out.utc_offset_seconds = 0;
    return true;
  }
  const bool is_west = consume_prefix(text, "-");
  if (!is_west && !consume_prefix(text, "+")) return true;
  unsigned hours = 0;
  unsigned minutes = 0;
  if (!consume_field(text, 2, 23, hours)) return false;
  consume_prefix(text, ":");
  if (!consume_field(text, 2, 59, minutes)) return false;
  out.utc_offset_seconds = static_cast<int>(hours * 60 + minutes) * (is_west ? -60 : 60);
  return true;
}

/// Returns the midnight with this month and day that is nearest to `expected`.
std::int64_t nearest_midnight(const Timestamp& timestamp, std::int64_t expected) {
  const std::chrono::sys_days day{std::chrono::days(expected / kDaySeconds)};
  const int year = static_cast<int>(std::chrono::year_month_day(day).year());
  std::optional<std::int64_t> best;
  for (int candidate = year - 7; candidate <= year + 1; ++candidate) {  // to reach a leap year
    if (!date_in(candidate, timestamp).ok()) continue;
    const std::int64_t midnight = midnight_seconds(date_in(candidate, timestamp));
    if (!best || std::abs(midnight - expected) < std::abs(*best - expected)) best = midnight;
  }
  return best.value_or(expected);
}

}  // namespace

std::optional<Timestamp> consume_timestamp(std::string_view& text) {
  constexpr int kLeapYear = 2000;
  std::string_view rest = text;
  Timestamp timestamp;
  if (!consume_date(rest, timestamp) ||
      !date_in(timestamp.year.value_or(kLeapYear), timestamp).ok() ||
      !(consume_prefix(rest, "T") || consume_prefix(rest, " ")) ||
      !consume_time_of_day(rest, timestamp) || !consume_zone(rest, timestamp)) {
    return std::nullopt;
  }
  text = rest;
  return timestamp;
}

// The date nearest to 181 days ago lies between a year ago and tomorrow, which allows for the time
// zone of the host.
LogClock::LogClock(std::int64_t now_us, LocalToUtc local_to_utc)
    : expected_seconds_(now_us / kSecondUs - 181 * kDaySeconds),
      local_to_utc_(std::move(local_to_utc)) {}

std::int64_t LogClock::convert(const Timestamp& timestamp) {
  const std::int64_t midnight = timestamp.year
                                    ? midnight_seconds(date_in(*timestamp.year, timestamp))
                                    : nearest_midnight(timestamp, expected_seconds_);
  expected_seconds_ = midnight;
  const std::int64_t minute = midnight + timestamp.time_of_day_us / kSecondUs / 60 * 60;
  if (!timestamp.utc_offset_seconds && local_to_utc_ && cached_minute_ != minute) {
    offset_ = minute - local_to_utc_(minute);
    cached_minute_ = minute;
  }
  const std::int64_t offset =
      timestamp.utc_offset_seconds ? *timestamp.utc_offset_seconds : offset_;
  // Commit messages cannot express times outside the years 1970 to 9999.
  constexpr std::int64_t kMaxTimeUs = 253'402'300'799 * kSecondUs;
  last_us_ = std::clamp<std::int64_t>((midnight - offset) * kSecondUs + timestamp.time_of_day_us, 0,
                                      kMaxTimeUs);
  return last_us_;
}

bool LogClock::is_near_zone_change() const {
  constexpr std::int64_t kMargin = 7200;
  return local_to_utc_ && cached_minute_ &&
         local_to_utc_(*cached_minute_ + kMargin) - local_to_utc_(*cached_minute_ - kMargin) !=
             2 * kMargin;
}

}  // namespace vxs::ingest
