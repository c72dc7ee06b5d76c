#include "store/base/time_text.hh"

#include <algorithm>
#include <array>
#include <chrono>

#include "store/base/numbers.hh"

namespace vxs {
namespace {

constexpr std::size_t kFractionDigits = 6;

/// Appends the last `digits` digits of `number`, padded with leading zeros.
void append_digits(std::string& out, std::int64_t number, std::size_t digits) {
  std::array<char, 20> text{};
  for (std::size_t i = digits; i-- > 0; number /= 10) {
    text[i] = static_cast<char>('0' + number % 10);
  }
  out.append(text.data(), digits);
}

/// Parses and consumes a non-negative number at the start of `text`.
std::optional<std::int64_t> consume_number(std::string_view& text) noexcept {
  std::string_view rest = text;
  const auto number = consume_integer<std::int64_t>(rest);
  if (!number || *number < 0) return std::nullopt;
  text = rest;
  return number;
}

/// Consumes a fraction such as ".909123" and returns it in microseconds, or 0 if there is none.
std::optional<std::int64_t> consume_fraction(std::string_view& text) noexcept {
  if (!text.starts_with('.')) return 0;
  text.remove_prefix(1);
  std::int64_t unit = kSecondUs;
  std::int64_t fraction = 0;
  const std::size_t initial_size = text.size();
  for (; !text.empty() && text.front() >= '0' && text.front() <= '9'; text.remove_prefix(1)) {
    unit /= 10;
    fraction += unit * (text.front() - '0');
  }
  return text.size() == initial_size ? std::nullopt : std::optional(fraction);
}

}  // namespace

void append_utc_time(std::string& out, std::int64_t time_us) {
  using namespace std::chrono;  // NOLINT(google-build-using-namespace): for chrono types
  const sys_time<microseconds> time{microseconds{std::max<std::int64_t>(0, time_us)}};
  const auto day = floor<days>(time);
  const year_month_day date{day};
  const hh_mm_ss clock{time - day};
  append_digits(out, static_cast<int>(date.year()), 4);
  out += '-';
  append_digits(out, static_cast<unsigned>(date.month()), 2);
  out += '-';
  append_digits(out, static_cast<unsigned>(date.day()), 2);
  out += 'T';
  append_digits(out, clock.hours().count(), 2);
  out += ':';
  append_digits(out, clock.minutes().count(), 2);
  out += ':';
  append_digits(out, clock.seconds().count(), 2);
  out += '.';
  append_digits(out, clock.subseconds().count(), kFractionDigits);
  out += 'Z';
}

void append_seconds(std::string& out, std::int64_t time_us) {
  time_us = std::max<std::int64_t>(0, time_us);
  out += std::to_string(time_us / kSecondUs);
  out += '.';
  append_digits(out, time_us % kSecondUs, kFractionDigits);
}

std::optional<std::int64_t> parse_seconds(std::string_view text) noexcept {
  const auto seconds = consume_number(text);
  const auto fraction = consume_fraction(text);
  constexpr std::int64_t kMaxSeconds = std::int64_t{1} << 40U;  // about 35,000 years
  if (!seconds || !fraction || !text.empty() || *seconds > kMaxSeconds) return std::nullopt;
  return *seconds * kSecondUs + *fraction;
}

std::optional<std::int64_t> parse_utc_time(std::string_view text) noexcept {
  using namespace std::chrono;  // NOLINT(google-build-using-namespace): for chrono types
  std::array<std::int64_t, 6> fields{};
  constexpr std::string_view kSeparators = "--T::";
  constexpr std::array kLimits{9999, 12, 31, 23, 59, 59};
  for (std::size_t i = 0; i < fields.size(); ++i) {
    const auto number = consume_number(text);
    if (!number || *number > kLimits[i]) return std::nullopt;
    fields[i] = *number;
    if (i == kSeparators.size()) break;
    if (!text.starts_with(kSeparators[i])) return std::nullopt;
    text.remove_prefix(1);
  }
  const auto fraction = consume_fraction(text);
  const year_month_day date{year{static_cast<int>(fields[0])},
                            month{static_cast<unsigned>(fields[1])},
                            day{static_cast<unsigned>(fields[2])}};
  if (!fraction || text != "Z" || !date.ok()) return std::nullopt;
  const std::int64_t days_since_epoch = sys_days{date}.time_since_epoch().count();
  const std::int64_t seconds =
      ((days_since_epoch * 24 + fields[3]) * 60 + fields[4]) * 60 + fields[5];
  return seconds * kSecondUs + *fraction;
}

}  // namespace vxs
