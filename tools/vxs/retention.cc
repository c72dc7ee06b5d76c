// `vxs retention`: shows how far back the history reaches and estimates its retention period.
#include <fmt/format.h>

#include <array>
#include <chrono>

#include "store/byte_size.hh"
#include "store/history/history_epochs.hh"
#include "store/history/time_text.hh"
#include "store/history_reader/stretches.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/json.hh"

namespace vxs::tools {
namespace {

struct SizeRow {
  const char* key;
  const char* name;
  reader::LineSize line;
  double share;  // fraction of max-size that this tier is guaranteed

  /// Returns the projected retention in days for the size limit `max_size`, or 0 if it is unknown.
  [[nodiscard]] double days(std::uint64_t size) const {
    return line.bytes_a_day == 0 ? 0 : static_cast<double>(size) * share / line.bytes_a_day;
  }
};

/// A rollup uses 1.5 times its allocation just before trimming deletes its older half, and retains
/// only half of its allocation afterwards. The space that remains at that peak, minus the reserve,
/// is available to the full-resolution history.
std::array<SizeRow, 3> rows_of(const reader::HistorySize& size) {
  constexpr double kMinutes = 1.0 / store::kMinutesPart;
  constexpr double kHours = 1.0 / store::kHoursPart;
  constexpr double kChanges = 1 - 1.0 / store::kReservePart - 1.5 * (kMinutes + kHours);
  return {SizeRow{"full", "every change", size.changes, kChanges},
          SizeRow{"rollup_1m", "1-minute rollup", size.minutes, kMinutes / 2},
          SizeRow{"rollup_1h", "1-hour rollup", size.hours, kHours / 2}};
}

std::string readable_days(double days) {
  if (days == 0) return "not yet known";
  if (days * 24 < 1.5) return days * 24 < 1 ? "under 1 hour" : "1 hour";
  if (days < 2) return fmt::format("{:.0f} hours", days * 24);
  return days < 730 ? fmt::format("{:.0f} days", days) : fmt::format("{:.0f} years", days / 365);
}

Json row_json(const SizeRow& row, std::uint64_t size) {
  const double days = row.days(size);
  const auto known = [](double number) { return number == 0 ? Json() : Json(number); };
  return {
      {"since",
       row.line.since ? Json(reader::format_utc_time(*row.line.since * store::kSecondUs)) : Json()},
      {"size_bytes", row.line.bytes},
      {"growth_bytes_per_day", known(row.line.bytes_a_day)},
      {"projected_days", known(days)}};
}

void write_rows(Output& out, const std::array<SizeRow, 3>& rows, std::uint64_t size) {
  out.write(Colour::kBold, fmt::format("{:<18} {:<20} {:>10} {:>10}  {}\n", "RESOLUTION", "SINCE",
                                       "SIZE", "GROWTH/DAY", "MIN RETENTION"));
  for (const SizeRow& row : rows) {
    const std::string since =
        row.line.since ? reader::format_local_time(*row.line.since * store::kSecondUs) : "-";
    const std::string rate =
        row.line.bytes_a_day == 0
            ? "-"
            : store::format_size(static_cast<std::uint64_t>(row.line.bytes_a_day));
    out.write(fmt::format("{:<18} {:<20} {:>10} {:>10}  {}\n", row.name, since,
                          store::format_size(row.line.bytes), rate,
                          size == 0 ? "unlimited" : readable_days(row.days(size))));
  }
}

}  // namespace

int run(Context& context, const RetentionOptions&) {
  const auto location = locate(context.common);
  if (!location) return report(context, location.error());
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto measured = reader::measure_history(
      *repository, std::chrono::duration_cast<std::chrono::seconds>(now).count());
  if (!measured) return report(context, measured.error());
  const std::uint64_t size = location->history_bytes;
  const auto rows = rows_of(*measured);
  if (context.json()) {
    Json json{{"max_size_bytes", size == 0 ? Json() : Json(size)}};
    for (const SizeRow& row : rows) json[row.key] = row_json(row, size);
    context.out.write(json_line("retention", json));
    return kExitOk;
  }
  write_rows(context.out, rows, size);
  context.out.write(size == 0
                        ? std::string("The history has no size limit and grows indefinitely.\n")
                        : fmt::format("The history is limited to {} (max-size in "
                                      "[history]).\n",
                                      store::format_size(size)));
  return kExitOk;
}

}  // namespace vxs::tools
