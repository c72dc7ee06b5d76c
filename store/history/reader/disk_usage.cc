#include "store/history/reader/disk_usage.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/base/time_text.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/damage_report.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/index/index_part.hh"

namespace vxs::store::reader {
namespace {

constexpr double kSecondsPerDay = 86'400;
constexpr std::int64_t kRateWindowUs = 3600 * kSecondUs;
/// The first minutes of a history are dominated by the initial tree.
constexpr std::int64_t kMinRatePeriodUs = 600 * kSecondUs;

std::vector<EpochUsage> epoch_periods(const std::vector<Epoch>& epochs, std::int64_t now_us) {
  const auto valid_time = [now_us](std::int64_t time_us) {
    return time_us <= 0 ? now_us : std::min(time_us, now_us);
  };
  std::vector<EpochUsage> periods;
  Epoch previous;
  for (const Epoch& epoch : epochs) {
    const std::int64_t since_us = valid_time(epoch.start.time_us);
    // An epoch whose last commit was destroyed has no end time.
    if (!periods.empty() && previous.end.time_us == 0) periods.back().until_us = since_us;
    periods.push_back(
        {.epoch = epoch,
         .since_us = since_us,
         .until_us = valid_time(epoch.end.time_us),
         .follows_hole = previous.is_set_aside ||
                         previous.end.heads[kMainBranch] != epoch.start.heads[kMainBranch]});
    previous = epoch;
  }
  periods.back().is_current = true;
  return periods;
}

Result<void> add_file_sizes(RepositoryFiles& files, std::string_view directory,
                            HistoryUsage& usage) {
  const auto superseded = VXS_TRY(files.read_state("obsolete"));
  const auto names = VXS_TRY(files.list(std::string(directory)));
  for (const std::string& name : names) {
    if (superseded.find(name.substr(0, name.find('.'))) != std::string::npos) continue;
    const EpochNumber number = parse_epoch_file(name).epoch;
    const std::uint64_t bytes = files.file_size(fmt::format("{}/{}", directory, name)).value_or(0);
    for (EpochUsage& each : usage.epochs) {
      if (each.epoch.owns(number)) each.bytes += bytes;
    }
  }
  return {};
}

/// Assigns each pin to the oldest epoch that contains its commit, as the writer does.
Result<void> add_pins(RepositoryFiles& files, HistoryUsage& usage) {
  const auto pins = VXS_TRY(files.ref_names(std::string(kPinRefPrefix)));
  const auto packs = VXS_TRY(files.pack_names());
  for (const std::string& pin : pins) {
    const ObjectId commit = files.read_ref(pin_ref(pin)).value_or(ObjectId{});
    const auto owner = std::ranges::find_if(usage.epochs, [&](const EpochUsage& each) {
      return std::ranges::any_of(packs, [&](const std::string& name) {
        if (!name.ends_with(".idx") || !each.epoch.owns(parse_epoch_file(name).epoch)) return false;
        const std::string stem = files.path() + "/objects/pack/" + name.substr(0, name.rfind('.'));
        return pack_contains(files.env(), stem, commit).value_or(false);
      });
    });
    if (owner != usage.epochs.end()) {
      owner->pins.push_back(pin);
    } else if (usage.epochs.front().epoch.is_adopted) {
      usage.epochs.front().pins.push_back(pin);  // The commit is a loose object.
    }
  }
  return {};
}

double recent_daily_rate(const HistoryUsage& usage, std::int64_t now_us) {
  double bytes = 0;
  std::int64_t period_us = 0;
  for (const EpochUsage& each : usage.epochs) {
    const std::int64_t overlap_us = each.until_us - std::max(each.since_us, now_us - kRateWindowUs);
    if (overlap_us <= 0 || each.epoch.is_set_aside) continue;
    // The copy of the tree is a cost per epoch, so it counts only once the duration is known.
    const std::uint64_t copy = each.is_current ? std::min(each.bytes, each.epoch.tree_bytes) : 0;
    bytes += static_cast<double>(each.bytes - copy) * static_cast<double>(overlap_us) /
             static_cast<double>(each.until_us - each.since_us);
    period_us += overlap_us;
  }
  // During a flood, the whole history can be shorter than the minimum period.
  const bool has_filled_epochs = usage.epochs.size() > 2;
  if (period_us < (has_filled_epochs ? 1 : kMinRatePeriodUs)) return 0;
  return std::max(1.0, bytes * kSecondsPerDay * kSecondUs / static_cast<double>(period_us));
}

}  // namespace

std::int64_t HistoryUsage::ages_from_us(const EpochUsage& each) const {
  const std::int64_t set_back_us = clock.now_us() - clock.system_us();
  return std::max(each.last_change_us(), each.epoch.dates.last_recorded_us - set_back_us);
}

Result<HistoryUsage> measure_history(const std::string& path, std::int64_t now_us) {
  const auto env = make_posix_env();
  RepositoryFiles files(*env, path, false);
  const auto epochs = VXS_TRY(read_epochs(files));
  if (epochs.empty()) {
    return not_found(
        fmt::format("cannot find the epochs of {}: it is a clone, or no daemon of version 0.3.0 or "
                    "later has opened it",
                    path));
  }
  HistoryUsage usage{.epochs = epoch_periods(epochs, now_us)};
  VXS_TRY(add_file_sizes(files, "objects/pack", usage));
  VXS_TRY(add_file_sizes(files, kIndexDirectory, usage));
  VXS_TRY(add_file_sizes(files, std::string(kDamagedDirectory) + "/objects/pack", usage));
  VXS_TRY(add_pins(files, usage));
  for (const EpochUsage& each : usage.epochs) {
    usage.bytes += each.bytes;
    if (usage.since_us == 0 || each.follows_hole) usage.since_us = each.since_us;
  }
  usage.bytes_per_day = recent_daily_rate(usage, now_us);
  const AgeClock clock = VXS_TRY(AgeClock::read(files)).value_or(AgeClock());
  usage.clock = clock.trusting(now_us);
  if (!epochs.back().has_estimated_dates && (epochs.size() > 1 || !epochs.back().dates.empty()))
    usage.clock_wait_us = clock.wait_us();
  return usage;
}

std::optional<Projection> project_retention(const HistoryUsage& usage,
                                            const RetentionLimits& limits) {
  if (usage.bytes_per_day == 0) return std::nullopt;
  std::uint64_t pinned = 0;
  for (const EpochUsage& each : usage.epochs) pinned += each.pins.empty() ? 0 : each.bytes;
  if (limits.max_size != 0) pinned = std::min(pinned, limits.max_size / kPinnedSizeDivisor);
  // On a quiet host, the copies of the tree can outweigh the changes.
  const ExpiryRules rules(limits.max_size, limits.max_age_seconds);
  const double bytes_per_day =
      usage.bytes_per_day + static_cast<double>(usage.epochs.back().epoch.tree_bytes) *
                                AgeClock::kDayUs / static_cast<double>(rules.span_us());
  const auto days_within = [&](std::uint64_t size) {
    const std::uint64_t retained = retained_bytes(size);
    return static_cast<double>(retained - std::min(retained, pinned)) / bytes_per_day;
  };
  std::optional<Projection> shortest;
  const auto consider = [&shortest](double days, Projection::Limit limit) {
    if (!shortest || days < shortest->days) shortest = {days, limit};
  };
  if (limits.max_size != 0) consider(days_within(limits.max_size), Projection::Limit::kMaxSize);
  if (limits.max_age_seconds != 0) {
    consider(static_cast<double>(limits.max_age_seconds) / kSecondsPerDay,
             Projection::Limit::kMaxAge);
  }
  if (limits.spare_bytes) {
    const std::int64_t room = static_cast<std::int64_t>(usage.bytes) + *limits.spare_bytes;
    consider(days_within(static_cast<std::uint64_t>(std::max<std::int64_t>(room, 0))),
             Projection::Limit::kDiskSpace);
  }
  return shortest;
}

std::uint64_t missing_space(const HistoryUsage& usage, const RetentionLimits& limits) {
  const auto projection = project_retention(usage, limits);
  if (!limits.spare_bytes || (projection && projection->limit == Projection::Limit::kMaxAge))
    return 0;
  const std::int64_t room = static_cast<std::int64_t>(usage.bytes) + *limits.spare_bytes;
  const std::int64_t missing = static_cast<std::int64_t>(limits.max_size) - room;
  return limits.max_size == 0 || missing < 0 ? 0 : static_cast<std::uint64_t>(missing);
}

const EpochUsage* find_older_data(const HistoryUsage& usage, const RetentionLimits& limits) {
  if (limits.max_age_seconds == 0) return nullptr;
  const ExpiryRules rules(limits.max_size, limits.max_age_seconds);
  const std::int64_t cutoff_us = usage.clock.system_us() - limits.max_age_seconds * kSecondUs;
  for (const EpochUsage& each : usage.epochs) {
    const std::int64_t first_us = each.first_change_us();
    if (each.pins.empty() && first_us >= kEarliestSetClockUs && first_us < cutoff_us &&
        usage.ages_from_us(each) >= cutoff_us &&
        usage.ages_from_us(each) - first_us > rules.span_us() + AgeClock::kToleranceUs)
      return &each;
  }
  return nullptr;
}

std::map<EpochNumber, LossCause> preview_expiry(const HistoryUsage& usage,
                                                const RetentionLimits& limits,
                                                std::int64_t head_time_us) {
  const ExpiryRules rules(limits.max_size, limits.max_age_seconds);
  std::vector<ExpiryRules::Candidate> ended;
  ended.reserve(usage.epochs.size());
  for (const EpochUsage& each : usage.epochs)
    ended.push_back({each.epoch.number, each.epoch.dates, each.bytes, !each.pins.empty()});
  const EpochUsage& current = usage.epochs.back();
  if (rules.is_full(current.epoch, current.bytes) ||
      rules.is_over(current.epoch, usage.clock.now_us())) {
    ended.back().dates.extend_to(head_time_us);
    return rules.select(ended, current.epoch.tree_bytes, usage.clock);
  }
  ended.pop_back();
  return rules.select(ended, current.bytes, usage.clock);
}

}  // namespace vxs::store::reader
