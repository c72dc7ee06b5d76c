#include "tools/vxs/commands/status_history.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "store/base/byte_size.hh"
#include "store/base/duration.hh"
#include "store/base/plural.hh"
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

/// Lists the holes, and the epochs that are pinned or damaged.
void write_notable_epochs(Output& out, const reader::HistoryUsage& usage) {
  const reader::EpochUsage* previous = nullptr;
  for (const reader::EpochUsage& each : usage.epochs) {
    if (previous != nullptr && each.epoch.number != previous->epoch.number + 1) {
      write_retention_row(
          out, "hole",
          format_whole_seconds(previous->until_us) + " to " + format_whole_seconds(each.since_us));
    }
    const std::string text = format_epoch_period(each) + ", " + format_size(each.bytes);
    if (each.epoch.is_set_aside) write_retention_row(out, "damaged", text);
    if (!each.pins.empty())
      write_retention_row(out, "pinned", fmt::format("{}: {}", text, fmt::join(each.pins, ", ")));
    previous = &each;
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

}  // namespace

Result<void> print_history_status(Context& context) {
  const auto location = VXS_TRY(context.source.location());
  VXS_TRY(open_history(context));  // Waits for recent changes.
  const auto reach = VXS_TRY(HistoryReach::measure(location));
  if (context.json()) {
    context.out.write(json_line("retention", retention_json(reach, location)));
  } else {
    write_retention_text(context.out, reach, location);
  }
  return {};
}

}  // namespace vxs::tools
