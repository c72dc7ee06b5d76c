#include "tools/vxs/commands/status_history.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "store/base/byte_size.hh"
#include "store/base/duration.hh"
#include "store/base/plural.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/commit.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/health/history_reach.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

using ExpiryPreview = std::map<store::EpochNumber, store::LossCause>;

/// Returns the epochs that the limits in the configuration file delete, or nullopt if the file is
/// invalid or the epochs' dates are only estimates.
std::optional<ExpiryPreview> preview_limits(const HistoryReach& reach, const Location& location,
                                            const reader::Repository& repository) {
  const store::Epoch& current = reach.usage.epochs.back().epoch;
  if (location.config_error || current.has_estimated_dates) return std::nullopt;
  std::int64_t time_us = current.dates.newest_us;
  for (const auto& head : {repository.main_head(), repository.failed_head()}) {
    if (!head || head->is_null() || std::ranges::count(current.start.heads, *head) != 0) continue;
    if (const auto commit = reader::read_commit_head(repository, *head))
      time_us = std::max(time_us, commit->time_us);
  }
  return reader::preview_expiry(reach.usage, reach.limits, time_us);
}

Json retention_json(const HistoryReach& reach, const Location& location,
                    const std::optional<ExpiryPreview>& preview) {
  const reader::EpochUsage* older = reader::find_older_data(reach.usage, reach.limits);
  const auto null_if_zero = [](auto number) { return number == 0 ? Json() : Json(number); };
  Json epochs = Json::array();
  for (const reader::EpochUsage& each : reach.usage.epochs) {
    epochs.push_back(
        {{"epoch", each.epoch.number},
         {"since", reader::format_utc_time(each.first_change_us())},
         {"until", each.is_current ? Json() : Json(reader::format_utc_time(each.last_change_us()))},
         {"size_bytes", each.bytes},
         {"follows_hole", each.follows_hole},
         {"damaged", each.epoch.is_set_aside},
         {"expiring", preview ? Json(preview->contains(each.epoch.number)) : Json()},
         {"pins", each.pins}});
  }
  const auto& projection = reach.projection;
  return {{"since", reader::format_utc_time(reach.usage.since_us)},
          {"size_bytes", reach.usage.bytes},
          {"max_size_bytes", null_if_zero(location.history_max_bytes)},
          {"max_age_seconds", null_if_zero(location.history_max_age.count())},
          {"missing_space_bytes", reader::missing_space(reach.usage, reach.limits)},
          {"age_expiry_wait_seconds",
           reach.limits.max_age_seconds == 0 ? 0 : reach.usage.clock_wait_us / kSecondUs},
          {"older_data_since",
           older == nullptr ? Json() : Json(reader::format_utc_time(older->first_change_us()))},
          {"growth_bytes_per_day", null_if_zero(reach.usage.bytes_per_day)},
          {"projected_days", projection ? Json(projection->days) : Json()},
          {"limited_by", projection ? Json(snake_case(setting_name(projection->limit))) : Json()},
          {"epochs", epochs}};
}

void write_retention_row(Output& out, std::string_view name, const std::string& text) {
  out.write(Colour::kBold, fmt::format("{:<12}", name));
  out.write(text + '\n');
}

/// Lists the epochs that are pinned or damaged.
void write_notable_epochs(Output& out, const reader::HistoryUsage& usage) {
  for (const reader::EpochUsage& each : usage.epochs) {
    const std::string text = format_epoch_period(each) + ", " + format_size(each.bytes);
    if (each.epoch.is_set_aside) write_retention_row(out, "damaged", text);
    if (!each.pins.empty())
      write_retention_row(out, "pinned", fmt::format("{}: {}", text, fmt::join(each.pins, ", ")));
  }
}

/// Writes one row for each run of epochs that expire for the same reason.
void write_expiry_preview(Output& out, const reader::HistoryUsage& usage,
                          const std::optional<ExpiryPreview>& preview) {
  if (!preview) {
    return write_retention_row(out, "to delete",
                               "unknown: needs a valid configuration and the dates of the epochs");
  }
  const auto cause_of = [&preview](const reader::EpochUsage& each) {
    const auto found = preview->find(each.epoch.number);
    return found == preview->end() ? store::LossCause::kUnknown : found->second;
  };
  for (auto next = usage.epochs.begin(); next != usage.epochs.end();) {
    reader::EpochUsage run = *next;
    const store::LossCause cause = cause_of(run);
    for (++next; next != usage.epochs.end() && cause_of(*next) == cause; ++next) {
      const store::EpochDates& dates = next->epoch.dates;
      for (const std::int64_t time_us : {dates.oldest_us, dates.newest_us}) {
        if (!dates.empty()) run.epoch.dates.add(time_us, dates.last_recorded_us);
      }
      run.is_current = next->is_current;
      run.bytes += next->bytes;
      run.pins.insert(run.pins.end(), next->pins.begin(), next->pins.end());
    }
    if (cause == store::LossCause::kUnknown) continue;
    write_retention_row(
        out, "to delete",
        fmt::format("{}, {} ({}){}{}", format_epoch_period(run), format_size(run.bytes),
                    cause == store::LossCause::kMaxAge ? "max-age" : "max-size",
                    run.pins.empty() ? "" : ", with the pins ", fmt::join(run.pins, ", ")));
  }
}

void write_retention_text(Output& out, const HistoryReach& reach, const Location& location) {
  const reader::HistoryUsage& usage = reach.usage;
  std::string since =
      fmt::format("{}, since {}", reach.format_age(), format_whole_seconds(usage.since_us));
  if (usage.epochs.front().since_us != usage.since_us) {
    since += "; in part since " + format_whole_seconds(usage.epochs.front().since_us);
  }
  write_retention_row(out, "reach", since);
  write_retention_row(out, "size",
                      format_size(usage.bytes) + " in " + plural(usage.epochs.size(), "epoch"));
  const auto rate = static_cast<std::uint64_t>(usage.bytes_per_day);
  write_retention_row(out, "growth", rate == 0 ? "not yet known" : format_size(rate) + " per day");
  const std::uint64_t max_size = location.history_max_bytes;
  const std::chrono::seconds max_age = location.history_max_age;
  write_retention_row(
      out, "limits",
      fmt::format("max-size {}, max-age {}", max_size == 0 ? "unlimited" : format_size(max_size),
                  max_age.count() == 0 ? "unlimited" : format_duration(max_age)));
  write_retention_row(out, "projection", reach.format_projection());
  for (const std::string& note :
       {reach.describe_missing_space(), reach.describe_clock_wait(), reach.describe_older_data()}) {
    if (!note.empty()) write_retention_row(out, "note", note);
  }
  write_notable_epochs(out, usage);
}

Json missing_periods_json(std::span<const store::MissingPeriod> periods) {
  const auto time = [](std::int64_t us) {
    return us == 0 ? Json() : Json(reader::format_utc_time(us));
  };
  Json list = Json::array();
  for (const store::MissingPeriod& period : periods) {
    list.push_back({{"first_seq", period.last == 0 ? Json() : Json(period.first)},
                    {"last_seq", period.last == 0 ? Json() : Json(period.last)},
                    {"start_time", time(period.start_us)},
                    {"end_time", time(period.end_us)},
                    {"cause", snake_case(loss_info(period.cause).name)},
                    {"reason", loss_info(period.cause).reason}});
  }
  return list;
}

void write_missing_periods(Output& out, std::span<const store::MissingPeriod> periods) {
  for (const store::MissingPeriod& period : periods) {
    write_retention_row(
        out, "missing",
        fmt::format("{} to {}{}: {}",
                    period.start_us == 0 ? "up" : format_whole_seconds(period.start_us),
                    period.end_us == 0 ? "an unknown time" : format_whole_seconds(period.end_us),
                    period.last == 0 ? "" : fmt::format(" (#{}..#{})", period.first, period.last),
                    loss_info(period.cause).reason));
  }
}

}  // namespace

Result<void> print_history_status(Context& context) {
  const auto location = VXS_TRY(context.source.location());
  const auto repository = VXS_TRY(open_history(context));
  const auto missing = VXS_TRY(reader::list_missing_periods(repository));
  if (is_report(repository)) {
    if (context.json()) return note_missing(context, repository, {});
    write_retention_row(context.out, "limits", "none; a report neither grows nor expires");
    write_missing_periods(context.out, missing);
    return {};
  }
  auto measured = HistoryReach::measure(location);
  // A clone has no list of epochs, but the notes of other commands refer to these rows.
  if (!measured && !context.json()) write_missing_periods(context.out, missing);
  const auto reach = VXS_TRY(std::move(measured));
  const bool is_copy = context.source.copy().has_value();  // Its host's settings are unknown.
  const auto preview = is_copy ? std::nullopt : preview_limits(reach, location, repository);
  if (context.json()) {
    Json json = retention_json(reach, location, preview);
    json["missing"] = missing_periods_json(missing);
    context.out.write(json_line("retention", json));
  } else {
    write_retention_text(context.out, reach, location);
    write_missing_periods(context.out, missing);
    if (!is_copy) write_expiry_preview(context.out, reach.usage, preview);
  }
  return {};
}

}  // namespace vxs::tools
