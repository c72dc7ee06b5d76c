#include "daemon/host/process/crash_record.hh"

#include <fmt/format.h>

#include <cerrno>

#include "daemon/host/config/runtime_directory.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"

namespace vxs::process {

std::string crash_record_path(const std::string& socket) {
  return config::runtime_file(socket, ".crashes");
}

// The file is one line: TOTAL SERIES FIRST_US LAST_US CAUSE.
Result<CrashRecord, int> read_crash_record(const std::string& path) {
  const auto text = read_text(path);
  if (!text && text.error() != ENOENT) return tl::unexpected(text.error());
  std::string_view line = text ? std::string_view(*text) : std::string_view();
  const auto total = parse_integer<std::uint64_t>(consume_until(line, ' '));
  const auto in_series = parse_integer<std::uint64_t>(consume_until(line, ' '));
  const auto start_us = parse_integer<std::int64_t>(consume_until(line, ' '));
  const auto last_us = parse_integer<std::int64_t>(consume_until(line, ' '));
  const std::string_view cause = consume_until(line, '\n');
  if (!total || !in_series || !start_us || !last_us || cause.empty()) return CrashRecord();
  return CrashRecord{*total, *in_series, *start_us, *last_us, std::string(cause)};
}

Result<void, int> record_crash(const std::string& path, std::int64_t time_us,
                               std::string_view cause) {
  CrashRecord record = read_crash_record(path).value_or(CrashRecord());
  if (record.crashes_in_series == 0 || record.last_crash_us <= time_us - kCrashSeriesGapUs) {
    record.crashes_in_series = 0;
    record.series_start_us = time_us;
  }
  const std::string text =
      fmt::format("{} {} {} {} {}\n", record.total_crashes + 1, record.crashes_in_series + 1,
                  record.series_start_us, time_us, cause);
  return replace_file(path, text);
}

}  // namespace vxs::process
