#include "tools/vxs/commands/status_history.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "store/base/byte_size.hh"
#include "store/base/duration.hh"
#include "store/base/plural.hh"
#include "store/history/reader/boundary.hh"
#include "tools/vxs/health/history_reach.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

Json retention_json(const HistoryReach& reach, const Location& location) {
  const auto null_if_zero = [](auto number) { return number == 0 ? Json() : Json(number); };
  Json epochs = Json::array();
  for (const reader::EpochUsage& each : reach.usage.epochs) {
    epochs.push_back(
        {{"epoch", each.epoch.number},
         {"since", reader::format_utc_time(each.since_us)},
         {"until", each.is_current ? Json() : Json(reader::format_utc_time(each.until_us))},
         {"size_bytes", each.bytes},
         {"follows_hole", each.follows_hole},
         {"damaged", each.epoch.is_set_aside},
         {"pins", each.pins}});
  }
  const auto& projection = reach.projection;
  return {{"since", reader::format_utc_time(reach.usage.since_us)},
          {"size_bytes", reach.usage.bytes},
          {"max_size_bytes", null_if_zero(location.history_max_bytes)},
          {"max_age_seconds", null_if_zero(location.history_max_age.count())},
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
  const auto reach = VXS_TRY(HistoryReach::measure(location));
  if (context.json()) {
    Json json = retention_json(reach, location);
    json["missing"] = missing_periods_json(missing);
    context.out.write(json_line("retention", json));
  } else {
    write_retention_text(context.out, reach, location);
    write_missing_periods(context.out, missing);
  }
  return {};
}

}  // namespace vxs::tools
