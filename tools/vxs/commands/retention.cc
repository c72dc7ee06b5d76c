// `vxs retention`: shows how far back the history reaches and estimates its retention period.
#include <fmt/format.h>

#include <array>
#include <chrono>

#include "store/base/byte_size.hh"
#include "store/base/duration.hh"
#include "store/base/time_text.hh"
#include "store/history/format/epochs.hh"
#include "store/history/reader/disk_usage.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct RetentionRow {
  const char* key;
  const char* name;
  reader::TierSize tier;
  double fraction;  // fraction of max-size that this tier is guaranteed

  /// Returns the projected retention in days for the size limit `max_size`, or 0 if it is unknown.
  [[nodiscard]] double projected_days(std::uint64_t max_size) const {
    return tier.bytes_per_day == 0 ? 0
                                   : static_cast<double>(max_size) * fraction / tier.bytes_per_day;
  }
};

/// Builds one row for each resolution, with the fraction of max-size that it can count on. A rollup
/// grows to 1.5 times its nominal allocation before it is trimmed, and shrinks to half of that
/// allocation afterwards. The full-resolution history gets the space that remains when both rollups
/// are at their peak, minus the reserve.
std::array<RetentionRow, 3> make_rows(const reader::HistorySize& size) {
  constexpr double kMinuteFraction = 1.0 / store::kMinuteRollupDivisor;
  constexpr double kHourFraction = 1.0 / store::kHourRollupDivisor;
  constexpr double kFullFraction =
      1 - 1.0 / store::kReserveDivisor - 1.5 * (kMinuteFraction + kHourFraction);
  return {RetentionRow{"full", "every change", size.changes, kFullFraction},
          RetentionRow{"rollup_1m", "1-minute rollup", size.minutes, kMinuteFraction / 2},
          RetentionRow{"rollup_1h", "1-hour rollup", size.hours, kHourFraction / 2}};
}

std::string format_days(double days) {
  if (days == 0) return "not yet known";
  if (days * 24 < 1.5) return days * 24 < 1 ? "under 1 hour" : "1 hour";
  if (days < 2) return fmt::format("{:.0f} hours", days * 24);
  return days < 730 ? fmt::format("{:.0f} days", days) : fmt::format("{:.0f} years", days / 365);
}

Json row_json(const RetentionRow& row, std::uint64_t max_size) {
  const double days = row.projected_days(max_size);
  const auto null_if_zero = [](double number) { return number == 0 ? Json() : Json(number); };
  return {{"since",
           row.tier.since ? Json(reader::format_utc_time(*row.tier.since * kSecondUs)) : Json()},
          {"size_bytes", row.tier.bytes},
          {"growth_bytes_per_day", null_if_zero(row.tier.bytes_per_day)},
          {"projected_days", null_if_zero(days)}};
}

void write_rows(Output& out, const std::array<RetentionRow, 3>& rows, std::uint64_t max_size) {
  out.write(Colour::kBold, fmt::format("{:<18} {:<20} {:>10} {:>10}  {}\n", "RESOLUTION", "SINCE",
                                       "SIZE", "GROWTH/DAY", "MIN RETENTION"));
  for (const RetentionRow& row : rows) {
    const std::string since =
        row.tier.since ? reader::format_local_time(*row.tier.since * kSecondUs) : "-";
    const std::string rate = row.tier.bytes_per_day == 0
                                 ? "-"
                                 : format_size(static_cast<std::uint64_t>(row.tier.bytes_per_day));
    out.write(fmt::format("{:<18} {:<20} {:>10} {:>10}  {}\n", row.name, since,
                          format_size(row.tier.bytes), rate,
                          max_size == 0 ? "unlimited" : format_days(row.projected_days(max_size))));
  }
}

int show_retention(Context& context) {
  const auto location = resolve_location(context.common);
  if (!location) return report(context, location.error());
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto history_size = reader::measure_history(
      *repository, std::chrono::duration_cast<std::chrono::seconds>(now).count());
  if (!history_size) return report(context, history_size.error());
  const std::uint64_t max_size = location->history_max_bytes;
  const auto rows = make_rows(*history_size);
  if (context.json()) {
    Json json{{"max_size_bytes", max_size == 0 ? Json() : Json(max_size)}};
    for (const RetentionRow& row : rows) json[row.key] = row_json(row, max_size);
    context.out.write(json_line("retention", json));
    return kExitOk;
  }
  write_rows(context.out, rows, max_size);
  const std::chrono::seconds max_age = location->history_max_age;
  context.out.write(
      max_size == 0 ? std::string(max_age.count() == 0
                                      ? "The history has no size limit and grows indefinitely.\n"
                                      : "The history has no size limit.\n")
                    : fmt::format("The history is limited to {} (max-size in "
                                  "[history]).\n",
                                  format_size(max_size)));
  if (max_age.count() != 0) {
    context.out.write(fmt::format(
        "Changes are deleted after at most {} (max-age in [history]), whatever their size.\n",
        format_duration(max_age)));
  }
  return kExitOk;
}

}  // namespace

Command retention_command() {
  Command command("retention",
                  "Show how far back the history reaches\n\n"
                  "Shows the age, size and daily growth of the full history and of its rollups, "
                  "and estimates the retention period at the configured size limit. The "
                  "estimate needs one hour of history.");
  command.action = show_retention;
  command.examples = {"vxs retention"};
  return command;
}

}  // namespace vxs::tools
