#include "store/history/format/missing_periods.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {
namespace {

/// Each line is "CAUSE FIRST LAST START END", then "RECORDED [BOOT_ID]" for a gap or "EARLIEST".
constexpr std::string_view kMissingFile = "missing";
/// Bounds the work for a forged file.
constexpr std::size_t kMaxMissingLines = 2 * kMaxPeriodsPerCause * kLossInfo.size();

Seq consume_seq_word(std::string_view& line) {
  return parse_integer<Seq>(consume_until(line, ' ')).value_or(0);
}

/// The file may belong to an untrusted copy, so this limits the range.
std::int64_t consume_time_word(std::string_view& line) {
  return std::clamp<std::int64_t>(parse_integer<std::int64_t>(consume_until(line, ' ')).value_or(0),
                                  0, kSecondUs << 35U);
}

}  // namespace

MissingPeriod MissingPeriod::of(const Epoch& epoch, LossCause cause) {
  return {.cause = cause,
          .first = epoch.start.seq + 1,
          .last = epoch.end.seq,
          .start_us = epoch.start.time_us,
          .end_us = epoch.end.time_us,
          .earliest_us = epoch.dates.oldest_us};
}

std::string MissingPeriod::describe() const {
  std::string text = first > last ? "no changes," : fmt::format("#{}..#{},", first, last);
  if (start_us != 0) append_utc_time(text += " from ", start_us);
  if (end_us != 0) append_utc_time(text += " to ", end_us);
  return fmt::format("{} ({})", text, loss_info(cause).reason);
}

void add_missing_period(std::vector<MissingPeriod>& periods, MissingPeriod period) {
  if (period.first > period.last) return;
  const bool is_removal = removes_epochs(period.cause);
  std::vector<MissingPeriod> kept;
  for (const MissingPeriod& old : periods) {
    if (!is_removal || !removes_epochs(old.cause)) {
      if (is_removal || removes_epochs(old.cause) || old.first != period.first) kept.push_back(old);
    } else if (const Seq reach = old.cause == period.cause ? 1 : 0;
               old.last + reach < period.first || period.last + reach < old.first) {
      kept.push_back(old);
    } else if (old.cause == period.cause) {
      if (old.first <= period.first) period.start_us = old.start_us;
      if (std::pair(old.last, old.end_us) > std::pair(period.last, period.end_us))
        period.end_us = old.end_us;
      if (old.earliest_us != 0 && (period.earliest_us == 0 || old.earliest_us < period.earliest_us))
        period.earliest_us = old.earliest_us;
      period.first = std::min(period.first, old.first);
      period.last = std::max(period.last, old.last);
    } else {
      if (old.first < period.first)
        kept.push_back({old.cause, old.first, period.first - 1, old.start_us, period.start_us});
      if (old.last > period.last)
        kept.push_back({old.cause, period.last + 1, old.last, period.end_us, old.end_us});
    }
  }
  const auto count = std::ranges::count(kept, period.cause, &MissingPeriod::cause);
  if (static_cast<std::size_t>(count) >= kMaxPeriodsPerCause)
    kept.erase(std::ranges::find(kept, period.cause, &MissingPeriod::cause));
  kept.push_back(period);
  periods = std::move(kept);
}

std::vector<MissingPeriod> parse_missing_periods(std::string_view text) {
  std::vector<MissingPeriod> periods;
  for (std::string_view line : split_lines(text)) {
    if (periods.size() == kMaxMissingLines) break;
    periods.push_back({parse_loss_cause(consume_until(line, ' ')), consume_seq_word(line),
                       consume_seq_word(line), consume_time_word(line), consume_time_word(line),
                       consume_time_word(line), std::string(consume_until(line, ' '))});
    if (MissingPeriod& period = periods.back(); removes_epochs(period.cause))
      period.earliest_us = std::exchange(period.recorded_us, 0);
  }
  return periods;
}

std::vector<MissingPeriod> read_missing_periods(RepositoryFiles& files) {
  auto periods = parse_missing_periods(files.read_state(kMissingFile).value_or(""));
  for (const Epoch& epoch : read_epochs(files).value_or(std::vector<Epoch>())) {
    if (epoch.is_set_aside)
      add_missing_period(periods, MissingPeriod::of(epoch, LossCause::kDamage));
  }
  return periods;
}

Result<void> record_missing_periods(RepositoryFiles& files, std::span<const MissingPeriod> added) {
  if (added.empty()) return {};
  VXS_TRY(files.read_state(kMissingFile));  // A read error must not discard the entries.
  std::vector<MissingPeriod> periods = read_missing_periods(files);
  for (const MissingPeriod& period : added) add_missing_period(periods, period);
  return write_missing_periods(files, periods);
}

std::string format_missing_periods(std::span<const MissingPeriod> periods) {
  std::string text;
  for (const MissingPeriod& period : periods) {
    text += fmt::format("{} {} {} {} {} {}{}\n", loss_info(period.cause).name, period.first,
                        period.last, period.start_us, period.end_us,
                        removes_epochs(period.cause) ? period.earliest_us : period.recorded_us,
                        period.boot_id.empty() ? "" : ' ' + period.boot_id);
  }
  return text;
}

Result<void> write_missing_periods(RepositoryFiles& files, std::span<const MissingPeriod> periods) {
  const std::string text = format_missing_periods(periods);
  if (files.read_verified_state(kMissingFile) == text) return {};
  return files.write_state(kMissingFile, text);
}

}  // namespace vxs::store
