#include "daemon/diagnostics/poison_reports.hh"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>

#include "daemon/logging/spdlog.hh"
#include "protocol/escape.hh"

namespace vxs::daemon {
namespace {

/// Escapes the payload one byte at a time, because processing it as a whole has already crashed the
/// daemon twice.
std::string escape_bytewise(std::string_view payload) {
  std::string text;
  for (std::size_t i = 0; i < payload.size(); ++i) {
    protocol::append_escaped(text, payload.substr(i, 1));
  }
  return text;
}

}  // namespace

Result<std::string> PoisonReports::write(const PoisonReport& report) {
  const std::tm utc_time = fmt::gmtime(static_cast<std::time_t>(report.time_us / 1'000'000));
  const std::string text = fmt::format(
      "This request crashed vxenstored twice in a row. It failed with EIO and its connection\n"
      "was closed. The data below was sent by a client and may be confidential.\n\n"
      "time: {:%Y-%m-%dT%H:%M:%SZ}\nversion: {}\ncrash-cause: {}\nconnection: {}\nordinal: {}\n"
      "type: {} {}\nreq-id: {}\ntx-id: {}\npayload-bytes: {}\npayload: {}\n",
      utc_time, report.version, report.crash_cause, report.client, report.ordinal,
      report.header.type, protocol::message_name(report.header.type), report.header.req_id,
      report.header.tx_id, report.payload.size(), escape_bytewise(report.payload));
  std::string path = fmt::format("{}/{:%Y%m%dT%H%M%SZ}-{}-{}", directory_, utc_time,
                                 report.connection, report.ordinal);
  VXS_TRY(env_.make_directories(directory_));
  VXS_TRY(write_file(env_, path, text));
  const auto files = list();
  for (std::size_t i = 0; i + kMaxFiles < files.size(); ++i) (void)env_.remove_file(files[i]);
  return path;
}

void PoisonReports::save(const PoisonReport& report) {
  const auto path = write(report);
  if (path) {
    spdlog::error("poison request saved to {}; please include it and this log in a bug report",
                  *path);
  } else {
    spdlog::error("cannot save the poison request: {}", path.error().text());
  }
}

std::vector<std::string> PoisonReports::list() {
  auto names = env_.list_directory(directory_).value_or(std::vector<std::string>());
  for (std::string& name : names) name.insert(0, directory_ + "/");
  std::sort(names.begin(), names.end());  // the names start with a timestamp
  return names;
}

}  // namespace vxs::daemon
