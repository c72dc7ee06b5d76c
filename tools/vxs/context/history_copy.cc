#include "tools/vxs/context/history_copy.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "store/base/clocks.hh"
#include "store/base/error_text.hh"
#include "store/base/numbers.hh"
#include "store/base/time_text.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"
#include "store/history/reader/revision.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/errors.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// The copy of a working host is never older.
constexpr std::int64_t kMaxFreshCopyAgeUs = 15 * kSecondUs;

Result<std::int64_t> newest_change_us(const std::string& directory) {
  const auto repository = VXS_TRY(store::reader::Repository::open(directory));
  const auto id = VXS_TRY(repository.main_head());
  const auto head = VXS_TRY(store::reader::read_commit_head(repository, id));
  return head.time_us;
}

}  // namespace

HistoryCopy HistoryCopy::read(const std::string& run_directory, std::string host,
                              const client::HostCopy& found) {
  auto record =
      store::read_copy_record(found.directory, run_directory).value_or(store::CopyRecord());
  const std::int64_t now_us = unix_time_us();
  // The record lags by a few seconds, but a silence cannot start before the last fetched change.
  if (record.current_us > 0 &&
      (!found.warning.empty() || now_us - record.current_us > kMaxFreshCopyAgeUs)) {
    const std::int64_t change_us = newest_change_us(found.directory).value_or(0) - record.skew_us;
    if (change_us <= record.updated_us) record.current_us = std::max(record.current_us, change_us);
  }
  std::optional<std::int64_t> age_us;
  // A time in the future means that this machine's clock has been set back.
  if (record.current_us > 0 && record.current_us <= now_us + kSecondUs)
    age_us = std::max<std::int64_t>(now_us - record.current_us, 0);
  return {std::move(host), found.directory, found.warning, std::move(record), age_us};
}

Result<HistoryCopy> HistoryCopy::request(const client::CopyPaths& paths, const std::string& host) {
  const std::string name = host.substr(0, host.find('~'));
  const auto number = parse_integer<std::size_t>(name == host ? "0" : host.substr(name.size() + 1));
  if (name.empty() || !number)
    return invalid(fmt::format("invalid host '{}': expected NAME or NAME~NUMBER", host));
  const auto found = client::request_copy(paths, name, [](std::string_view line) {
    if (::isatty(STDERR_FILENO) == 1) print_error(std::string(line));
  });
  // The exit status must differ from that of a query without results.
  if (!found) return with_kind(Error::Kind::kIo, found.error());
  HistoryCopy current = read(paths.run_directory(), name, *found);
  if (*number == 0) return current;
  const auto all = current.earlier(paths);
  if (*number <= all.size()) return all[*number - 1];
  return with_hint(io_error(fmt::format(
                       "cannot read the history of {}: there is no such earlier history", host)),
                   "the oldest is --host " + (all.empty() ? name : all.back().host));
}

std::vector<HistoryCopy> HistoryCopy::earlier(const client::CopyPaths& paths) const {
  std::vector<HistoryCopy> copies;
  for (const std::string& path : store::earlier_copies(directory))
    copies.push_back(
        read(paths.run_directory(), fmt::format("{}~{}", host, copies.size() + 1), {path, ""}));
  return copies;
}

bool HistoryCopy::is_stale() const {
  return is_earlier() || !warning.empty() || !age_us || *age_us > kMaxFreshCopyAgeUs;
}

std::string HistoryCopy::describe_silence() const {
  const std::string time =
      age_us ? store::reader::format_local_time(record.current_us / kSecondUs * kSecondUs)
             : "an unknown time";
  return is_earlier() ? fmt::format("{} replaced this history after {}",
                                    host.substr(0, host.find('~')), time)
                      : fmt::format("{} has been silent or out of reach since {}", host, time);
}

std::string HistoryCopy::describe() const {
  std::string text = fmt::format("the copy of {} is {}", host,
                                 age_us ? format_elapsed(*age_us) + " old" : "of unknown age");
  if (is_stale()) {
    text += fmt::format(": {}{}, so later changes are unknown", describe_silence(),
                        warning.empty() ? "" : " (" + warning + ')');
  }
  if (age_us && !record.is_complete) text += "; older changes have not all been fetched";
  if (const std::int64_t offset = clock_offset_us(); std::abs(offset) > kMaxFreshCopyAgeUs) {
    text += fmt::format("; its clock is {} {}", format_elapsed(std::abs(offset)),
                        offset > 0 ? "ahead" : "behind");
  }
  if (const auto paths = store::earlier_copies(directory); !paths.empty()) {
    text += fmt::format("; {} selects its previous history",
                        host == kHaStoreLabel ? "-R " + paths.front() : "--host " + host + "~1");
  }
  return text;
}

std::string HistoryCopy::json_note() const {
  return json_line(
      "copy_note",
      {{"host", host},
       {"time", age_us ? Json(store::reader::format_utc_time(record.current_us)) : Json()},
       {"age_us", or_null(age_us)},
       {"is_stale", is_stale()},
       {"earlier_histories", store::earlier_copies(directory).size()},
       {"message", describe()}});
}

void HistoryCopy::print_note() const {
  print_error((is_stale() ? "warning: " : "note: ") + describe());
}

}  // namespace vxs::tools
