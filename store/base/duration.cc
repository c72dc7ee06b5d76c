#include "store/base/duration.hh"

#include <algorithm>
#include <array>
#include <cmath>

#include "store/base/numbers.hh"

namespace vxs {
namespace {

struct DurationUnit {
  std::chrono::milliseconds length;
  std::array<std::string_view, 5> names;  ///< format_duration() uses the first
};
constexpr std::array<DurationUnit, 8> kDurationUnits{{
    {std::chrono::days(1), {"d", "day", "days"}},
    {std::chrono::hours(1), {"h", "hr", "hrs", "hour", "hours"}},
    {std::chrono::minutes(1), {"m", "min", "mins", "minute", "minutes"}},
    {std::chrono::seconds(1), {"s", "sec", "secs", "second", "seconds"}},
    {std::chrono::milliseconds(1), {"ms", "msec"}},
    // format_duration() never reaches the remaining units.
    {std::chrono::weeks(1), {"w", "week", "weeks"}},
    {std::chrono::seconds(2'629'800), {"M", "month", "months"}},
    {std::chrono::seconds(31'557'600), {"y", "year", "years"}},
}};

/// Removes a unit and the separators around it from `text`. Git separates with dots: "2.days".
std::optional<std::chrono::milliseconds> consume_duration_unit(std::string_view& text) {
  const auto skip_separators = [&text] {
    text.remove_prefix(std::min(text.find_first_not_of(" ."), text.size()));
  };
  skip_separators();
  const std::string_view name = text.substr(0, text.find_first_of(" .0123456789"));
  if (name.empty()) return std::nullopt;
  text.remove_prefix(name.size());
  skip_separators();
  for (const DurationUnit& unit : kDurationUnits) {
    if (std::ranges::find(unit.names, name) != unit.names.end()) return unit.length;
  }
  return std::nullopt;
}

}  // namespace

std::optional<std::chrono::milliseconds> parse_duration(std::string_view text) {
  if (text == "0") return std::chrono::milliseconds(0);
  std::chrono::duration<double, std::milli> total{0};
  do {
    const auto count = consume_decimal(text);
    const auto unit = consume_duration_unit(text);
    if (!count || !unit) return std::nullopt;
    total += *count * *unit;
  } while (!text.empty());
  // A short duration must not be rounded to 0, which disables many limits.
  if (total > kMaxDuration || (total.count() > 0 && total.count() < 1)) return std::nullopt;
  return std::chrono::milliseconds(std::llround(total.count()));
}

std::string format_duration(std::chrono::milliseconds duration) {
  if (duration.count() == 0) return "0";
  const DurationUnit& unit = *std::ranges::find_if(kDurationUnits, [&](const auto& candidate) {
    return (duration % candidate.length).count() == 0;
  });
  return std::to_string(duration / unit.length).append(unit.names.front());
}

std::optional<std::chrono::milliseconds> DurationRange::parse(std::string_view text) const {
  const auto duration = parse_duration(text);
  return duration && *duration >= min && *duration <= max ? duration : std::nullopt;
}

std::string DurationRange::describe() const {
  return "a duration from " + format_duration(min) + " to " + format_duration(max) +
         " with a unit (ms, s, m, h or d)";
}

}  // namespace vxs
