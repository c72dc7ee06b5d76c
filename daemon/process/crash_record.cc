#include "daemon/process/crash_record.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <filesystem>

#include "daemon/config/runtime_directory.hh"
#include "daemon/process/directories.hh"
#include "store/base/clocks.hh"
#include "store/base/descriptor.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"

namespace vxs::process {
namespace {

std::string running_marker_path(const std::string& socket) {
  return crash_record_path(socket) + ".running";
}

Result<void> add_to_record(const std::string& path, std::string_view cause) {
  if (const auto recorded = record_crash(path, unix_time_us(), cause); !recorded)
    return os_error("cannot write " + path, recorded.error());
  return {};
}

}  // namespace

std::string crash_record_path(const std::string& socket) {
  return config::report_file(socket, ".crashes");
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

Result<void> record_crash_now(const std::string& socket, std::string_view cause) {
  return add_to_record(crash_record_path(socket), cause);
}

std::string disconnect_record_path(const std::string& socket) {
  return config::report_file(socket, ".disconnects");
}

Result<void> record_disconnect(const std::string& socket, std::string_view cause) {
  return add_to_record(disconnect_record_path(socket), cause);
}

std::string loss_record_path(const std::string& socket) {
  return config::report_file(socket, ".losses");
}

Result<void> record_loss(const std::string& socket, std::string_view cause) {
  return add_to_record(loss_record_path(socket), cause);
}

bool set_running_marker(const std::string& socket) {
  const std::string path = running_marker_path(socket);
  (void)make_directory(std::filesystem::path(path).parent_path(), 0755);
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  return !file && errno == EEXIST;
}

void clear_running_marker(const std::string& socket) {
  ::unlink(running_marker_path(socket).c_str());
}

}  // namespace vxs::process
