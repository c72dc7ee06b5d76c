#include "tools/vxs/health/history_reach.hh"

#include <fmt/format.h>

#include <chrono>
#include <cmath>
#include <utility>

#include "store/base/byte_size.hh"
#include "store/base/clocks.hh"
#include "store/base/plural.hh"
#include "store/base/time_text.hh"

namespace vxs::tools {
namespace {

std::string format_days(double days) {
  const auto rounded = [](double count, std::string_view unit) {
    return plural(static_cast<std::uint64_t>(std::llround(count)), unit);
  };
  const double hours = days * 24;
  if (hours * 60 < 2) return rounded(hours * 3600, "second");
  if (hours < 2) return rounded(hours * 60, "minute");
  if (days < 2) return rounded(hours, "hour");
  if (days < 2 * 365) return rounded(days, "day");
  return days < 100 * 365 ? rounded(days / 365, "year") : "over 100 years";
}

}  // namespace

Result<HistoryReach> HistoryReach::measure(const Location& location) {
  const std::int64_t now_us = unix_time_us();
  auto measured = VXS_TRY(reader::measure_history(location.history_dir, now_us));
  const reader::RetentionLimits configured{.max_size = location.history_max_bytes,
                                           .max_age_seconds = location.history_max_age.count(),
                                           .spare_bytes = location.history_spare_bytes};
  const auto projected = reader::project_retention(measured, configured);
  return HistoryReach{std::move(measured), projected, configured};
}

std::string HistoryReach::describe_missing_space() const {
  const std::uint64_t missing = reader::missing_space(usage, limits);
  if (missing == 0) return {};
  return fmt::format("The history's max-size of {} cannot fit: the disk lacks {}",
                     format_size(limits.max_size), format_size(missing));
}

std::string HistoryReach::describe_clock_wait() const {
  if (limits.max_age_seconds == 0 || usage.clock_wait_us == 0) return {};
  return fmt::format(
      "Age expiry waits for {} of uptime, because the clock jumped or the host was off",
      format_days(static_cast<double>(usage.clock_wait_us) / store::AgeClock::kDayUs));
}

std::string HistoryReach::describe_older_data() const {
  const reader::EpochUsage* older = reader::find_older_data(usage, limits);
  if (older == nullptr) return {};
  return fmt::format(
      "Epoch {} holds changes older than max-age, from {}; it expires after {}",
      older->epoch.number, format_whole_seconds(older->first_change_us()),
      format_whole_seconds(usage.ages_from_us(*older) + limits.max_age_seconds * kSecondUs));
}

std::string HistoryReach::format_age() const {
  const std::int64_t age_us = usage.epochs.back().until_us - usage.since_us;
  return format_days(static_cast<double>(age_us) / (86'400.0 * kSecondUs));
}

std::string HistoryReach::format_projection() const {
  if (!projection) return usage.bytes_per_day == 0 ? "too early for an estimate" : "no limit";
  return fmt::format("{} at the current rate ({})", format_days(projection->days),
                     setting_name(projection->limit));
}

const char* setting_name(reader::Projection::Limit limit) noexcept {
  if (limit == reader::Projection::Limit::kMaxSize) return "max-size";
  return limit == reader::Projection::Limit::kMaxAge ? "max-age" : "keep-free";
}

std::string format_whole_seconds(std::int64_t time_us) {
  return reader::format_local_time(time_us / kSecondUs * kSecondUs);
}

std::string format_epoch_period(const reader::EpochUsage& epoch) {
  return format_whole_seconds(epoch.first_change_us()) + " to " +
         (epoch.is_current ? "now" : format_whole_seconds(epoch.last_change_us()));
}

}  // namespace vxs::tools
