#include "store/history/reader/disk_usage.hh"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <string>

#include "store/base/read_text.hh"
#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/pack_group_times.hh"
#include "store/history/reader/revision_lookup.hh"

namespace vxs::store::reader {
namespace {

constexpr double kSecondsPerDay = 86'400;
/// The shortest period, in seconds, from which a daily growth rate is extrapolated.
constexpr std::int64_t kMinRatePeriod = 3600;

/// Returns the size in bytes of each pack group, excluding obsolete packs.
std::map<std::string, std::uint64_t> pack_group_sizes(const std::string& path) {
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

using StartTimes = std::map<std::string, std::int64_t, std::less<>>;

std::optional<std::int64_t> earlier(std::optional<std::int64_t> current, std::int64_t other) {
  return std::min(other, current.value_or(other));
}

double daily_rate(std::uint64_t bytes, std::int64_t seconds) {
  return seconds < kMinRatePeriod
             ? 0
             : static_cast<double>(bytes) * kSecondsPerDay / static_cast<double>(seconds);
}

/// Measures a rollup branch. It can have two pack groups, such as "rollup/1m 0" and "rollup/1m
/// 1234". They overlap, because trimming rewrites half of the older group into the newer one.
TierSize measure_rollup(const std::map<std::string, std::uint64_t>& groups, const StartTimes& times,
                        const std::string& name, std::int64_t now) {
  TierSize tier;
  for (const auto& [group, bytes] : groups) {
    if (!group.starts_with(name + ' ')) continue;
    tier.bytes += bytes;
    const auto since = times.find(group);
    if (since == times.end()) continue;
    tier.since = earlier(tier.since, since->second);
    tier.bytes_per_day = std::max(tier.bytes_per_day, daily_rate(bytes, now - since->second));
  }
  return tier;
}

/// Measures `main` and its epochs, which cover consecutive periods.
TierSize measure_changes(const std::map<std::string, std::uint64_t>& groups,
                         const StartTimes& times) {
  TierSize tier;
  bool is_known = true;  // Start times are unknown for packs fetched from another host.
  for (const auto& [group, bytes] : groups) {
    if (!group.empty() && !group.starts_with(kEpochGroupPrefix)) continue;
    tier.bytes += bytes;
    const auto since = times.find(group);
    is_known = is_known && since != times.end();
    if (is_known) tier.since = earlier(tier.since, since->second);
  }
  if (!is_known) tier.since.reset();
  return tier;
}

/// Returns the end time of the oldest epoch, or nullopt if no epoch has ended.
Result<std::optional<std::int64_t>> end_of_oldest_epoch(const Repository& repository) {
  const auto refs = VXS_TRY(repository.refs(kEpochRefPrefix));
  std::optional<std::int64_t> end;
  for (const GitRefName& ref : refs) {
    const auto commit = read_commit(repository, ref.target);
    if (!commit) continue;  // The epoch has just expired.
    end = earlier(end, commit->committer_time);
  }
  return end;
}

}  // namespace

Result<HistorySize> measure_history(const Repository& repository, std::int64_t now) {
  const std::string& path = repository.path();
  if (!std::filesystem::exists(path + "/vxenstored")) {
    return not_found(
        fmt::format("cannot report retention for {}: it is a clone, and only the daemon's own "
                    "repository records disk usage",
                    path));
  }
  const auto groups = pack_group_sizes(path);
  const StartTimes times = parse_pack_group_times(
      read_text(path + "/vxenstored/" + std::string(PackGroupTimes::kFile)).value_or(""));
  HistorySize size{.changes = measure_changes(groups, times),
                   .minutes = measure_rollup(groups, times, std::string(kMinuteRollup), now),
                   .hours = measure_rollup(groups, times, std::string(kHourRollup), now)};
  if (!size.changes.since) {
    const auto end = VXS_TRY(end_of_oldest_epoch(repository));
    size.changes.since = end ? end : size.minutes.since;
  }
  const auto estimate_rate = [now](TierSize& tier) {
    if (tier.since && tier.bytes_per_day == 0)
      tier.bytes_per_day = daily_rate(tier.bytes, now - *tier.since);
  };
  estimate_rate(size.changes);
  estimate_rate(size.minutes);
  return size;
}

}  // namespace vxs::store::reader
