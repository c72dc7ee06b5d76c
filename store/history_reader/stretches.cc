#include "store/history_reader/stretches.hh"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <string>

#include "store/history/history_epochs.hh"
#include "store/history/stretch_times.hh"
#include "store/history_reader/main_line.hh"
#include "store/read_text.hh"

namespace vxs::store::reader {
namespace {

constexpr double kDay = 86'400;
/// What was written in less than an hour says nothing of a day.
constexpr std::int64_t kShortest = 3600;

/// The bytes of each stretch of packs that readers need.
std::map<std::string, std::uint64_t> bytes_of_stretches(const std::string& path) {
  const std::string obsolete = read_text(path + "/vxenstored/obsolete").value_or("");
  std::map<std::string, std::uint64_t> bytes;
  std::error_code error;
  for (const auto& file : std::filesystem::directory_iterator(path + "/objects/pack", error)) {
    const std::filesystem::path keep = file.path();
    const std::string name = keep.stem().string();
    if (keep.extension() != ".keep" || obsolete.find(name) != std::string::npos) continue;
    const std::string label = read_text(keep).value_or("");
    for (const char* suffix : {".pack", ".idx"}) {
      const auto size = std::filesystem::file_size(keep.parent_path() / (name + suffix), error);
      if (!error) bytes[label.substr(0, label.find('\n'))] += size;
    }
  }
  return bytes;
}

using Times = std::map<std::string, std::int64_t, std::less<>>;

std::optional<std::int64_t> earlier(std::optional<std::int64_t> one, std::int64_t other) {
  return std::min(other, one.value_or(other));
}

double a_day(std::uint64_t bytes, std::int64_t seconds) {
  return seconds < kShortest ? 0 : static_cast<double>(bytes) * kDay / static_cast<double>(seconds);
}

/// Of the stretches "rollup/1m 0" and "rollup/1m 1234" the newer one is written anew from half of
/// the other.
LineSize measure_line(const std::map<std::string, std::uint64_t>& stretches, const Times& times,
                      const std::string& name, std::int64_t now) {
  LineSize line;
  for (const auto& [stretch, bytes] : stretches) {
    if (!stretch.starts_with(name + ' ')) continue;
    line.bytes += bytes;
    const auto since = times.find(stretch);
    if (since == times.end()) continue;
    line.since = earlier(line.since, since->second);
    line.bytes_a_day = std::max(line.bytes_a_day, a_day(bytes, now - since->second));
  }
  return line;
}

/// Of main and its epochs, which follow each other.
LineSize measure_changes(const std::map<std::string, std::uint64_t>& stretches,
                         const Times& times) {
  LineSize line;
  bool is_known = true;  // false for packs that were fetched from another host
  for (const auto& [stretch, bytes] : stretches) {
    if (!stretch.empty() && !stretch.starts_with(kEpoch)) continue;
    line.bytes += bytes;
    const auto since = times.find(stretch);
    is_known = is_known && since != times.end();
    if (is_known) line.since = earlier(line.since, since->second);
  }
  if (!is_known) line.since.reset();
  return line;
}

/// When the oldest epoch ended; nothing if none has.
ReadResult<std::optional<std::int64_t>> end_of_oldest_epoch(const Repository& repository) {
  const auto refs = repository.refs(kEpochs);
  if (!refs) return tl::make_unexpected(refs.error());
  std::optional<std::int64_t> end;
  for (const GitRefName& ref : *refs) {
    const auto commit = read_commit(repository, ref.target);
    if (!commit) continue;  // it went a moment ago
    end = earlier(end, commit->committer_time);
  }
  return end;
}

}  // namespace

ReadResult<HistorySize> measure_history(const Repository& repository, std::int64_t now) {
  const std::string& path = repository.path();
  if (!std::filesystem::exists(path + "/vxenstored")) {
    return not_found(
        fmt::format("cannot report retention for {}: it is a clone, and only the daemon's own "
                    "repository records disk usage",
                    path));
  }
  const auto stretches = bytes_of_stretches(path);
  const Times times = parse_stretch_times(
      read_text(path + "/vxenstored/" + std::string(StretchTimes::kFile)).value_or(""));
  HistorySize size{.changes = measure_changes(stretches, times),
                   .minutes = measure_line(stretches, times, std::string(kMinuteRollup), now),
                   .hours = measure_line(stretches, times, std::string(kHourRollup), now)};
  if (!size.changes.since) {
    const auto end = end_of_oldest_epoch(repository);
    if (!end) return tl::make_unexpected(end.error());
    size.changes.since = *end ? *end : size.minutes.since;
  }
  const auto complete = [now](LineSize& line) {
    if (line.since && line.bytes_a_day == 0)
      line.bytes_a_day = a_day(line.bytes, now - *line.since);
  };
  complete(size.changes);
  complete(size.minutes);
  return size;
}

}  // namespace vxs::store::reader
