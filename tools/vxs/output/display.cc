#include "tools/vxs/output/display.hh"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/escape.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/reader/revision.hh"

namespace vxs::tools {

std::string display_value(std::string_view value) {
  const bool plain = !value.empty() && std::all_of(value.begin(), value.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view("_./:@%+,=-").find(c) != std::string_view::npos;
  });
  if (plain) return std::string(value);
  std::string quoted = "\"";
  for (const char c : protocol::escaped(value)) {
    if (c == '"') quoted += '\\';
    quoted += c;
  }
  return quoted + '"';
}

std::string display_permissions(std::span<const protocol::PermEntry> entries) {
  return store::are_permissions_unknown(entries) ? "unknown" : store::format_permissions(entries);
}

std::string format_elapsed(std::int64_t us) {
  constexpr std::int64_t kMillisecond = 1'000;
  constexpr std::int64_t kSecond = 1'000'000;
  constexpr std::int64_t kMinute = 60 * kSecond;
  constexpr std::int64_t kHour = 60 * kMinute;
  constexpr std::int64_t kDay = 24 * kHour;
  if (us < 0) us = 0;  // The clock was set back.
  if (us < 10 * kMillisecond) return fmt::format("{:.1f} ms", static_cast<double>(us) / 1e3);
  if (us < kSecond) return fmt::format("{} ms", us / kMillisecond);
  if (us < 100 * kSecond) return fmt::format("{:.1f} s", static_cast<double>(us) / 1e6);
  if (us <= 10 * kMinute) return fmt::format("{} s", us / kSecond);
  if (us < 2 * kHour) return fmt::format("{} min", us / kMinute);
  return us < 2 * kDay ? fmt::format("{} h", us / kHour) : fmt::format("{} d", us / kDay);
}

std::string format_timestamp_ms(std::int64_t time_us) {
  constexpr std::size_t kTimestampLength = 23;
  std::string text = store::reader::format_local_time(time_us);
  if (text.size() < kTimestampLength) text += ".000";
  return text.substr(0, kTimestampLength);
}

std::string format_time_of_day(std::int64_t time_us) {
  return format_timestamp_ms(time_us).substr(sizeof "2026-12-19 " - 1);
}

std::string escape_line_breaks(std::string_view text) {
  std::string line;
  for (const char c : text) {
    if (c == '\n' || c == '\t') {
      protocol::append_escaped(line, {&c, 1});
    } else {
      line += c;
    }
  }
  return line;
}

}  // namespace vxs::tools
