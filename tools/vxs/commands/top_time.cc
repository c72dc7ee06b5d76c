#include "tools/vxs/commands/top_time.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <iterator>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/format/clock.hh"
#include "store/history/reader/commit_chain.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

constexpr std::uint64_t kMaxIntervals = 10'000;

struct ActivityInterval {
  std::int64_t start_us = 0, end_us = 0;  ///< `end_us` is exclusive
  std::uint64_t commits = 0;
  Seq first_seq = ~Seq{0}, last_seq = 0;  ///< valid only if there are commits
};

/// The commits of one index part that belong to the history.
struct ActivityPart {
  store::IndexPart part;
  std::size_t first = 0;

  /// Returns the commits in the range of `filter`, newest first, without markers.
  [[nodiscard]] std::vector<store::IndexPart::Stamp> stamps(const reader::LogFilter& filter) const {
    auto result = part.stamps();
    const auto markers = reader::find_keys(part, store::CommitKey::Kind::kMarker);
    for (const auto& marker : markers.matches) result[marker.commit].seq = 0;  // In no range.
    result.erase(result.begin(), result.begin() + static_cast<std::ptrdiff_t>(first));
    std::erase_if(result, [&](const store::IndexPart::Stamp& stamp) {
      const auto [seq, time_us] = stamp;
      return seq <= filter.after_seq || seq > filter.up_to_seq.value_or(seq) ||
             time_us < filter.since_us.value_or(time_us) ||
             time_us > filter.until_us.value_or(time_us);
    });
    return result;
  }
};

/// Returns the index parts from the newest to the oldest commit in the range of `filter`.
Result<std::deque<ActivityPart>> parts_in_range(const reader::Repository& repository,
                                                const reader::LogFilter& filter) {
  const auto head = VXS_TRY(repository.main_head());
  std::deque<ActivityPart> parts;
  const auto visit_part = [&](const store::IndexPart& part, std::size_t first,
                              const reader::CommitIdLookup& id_of) {
    const auto only_commit =
        part.size() == 1 ? reader::read_commit_head(repository, id_of(0)) : reader::CommitHead{};
    if (!only_commit || !only_commit->is_boundary) parts.push_back({part, first});
    return part.oldest_seq() > filter.after_seq &&
           part.latest_time() >= filter.since_us.value_or(0) / kSecondUs;
  };
  VXS_TRY(reader::walk_index_parts(repository, head, visit_part));
  while (!parts.empty() && parts.front().stamps(filter).empty()) parts.pop_front();
  while (!parts.empty() && parts.back().stamps(filter).empty()) parts.pop_back();
  return parts;
}

/// Returns the period from the oldest of `stamps` to the newest, without an unset clock's dates. If
/// many dates are outside it, one of its ends is misdated, so returns the period of all dates.
std::pair<std::int64_t, std::int64_t> period_of(std::span<const store::IndexPart::Stamp> stamps) {
  std::vector<std::int64_t> dates;
  for (const auto [seq, time_us] : stamps) dates.push_back(time_us);
  if (std::ranges::max(dates) >= store::kEarliestSetClockUs)
    std::erase_if(dates, [](std::int64_t date) { return date < store::kEarliestSetClockUs; });
  const auto is_outside = [&](std::int64_t date) {
    return date < dates.back() || date > dates.front();
  };
  if (std::ranges::count_if(dates, is_outside) <= std::ssize(dates) / 4)
    return {dates.back(), dates.front()};
  return {std::ranges::min(dates), std::ranges::max(dates)};
}

/// Divides the range of `filter` into equal intervals. A bound that is not a time comes from
/// `stamps`.
std::vector<ActivityInterval> make_intervals(const reader::LogFilter& filter,
                                             std::span<const store::IndexPart::Stamp> stamps,
                                             std::uint64_t count) {
  const auto [first_us, last_us] = period_of(stamps);
  const std::int64_t from = filter.since_us.value_or(first_us);
  const std::int64_t to = std::max(from, filter.until_us.value_or(last_us));
  const std::int64_t width = (to - from) / static_cast<std::int64_t>(count) + 1;
  std::vector<ActivityInterval> intervals;
  for (std::int64_t start = from; start <= to; start += width) {
    intervals.push_back({.start_us = start, .end_us = std::min(start + width, to + 1)});
  }
  return intervals;
}

/// Counts commits, given newest first. One that is dated outside all intervals counts with the
/// commit after it, whose interval is `current`. Returns the interval of the oldest commit.
std::size_t count_stamps(const std::vector<store::IndexPart::Stamp>& stamps,
                         std::vector<ActivityInterval>& intervals, std::size_t current) {
  const std::int64_t from = intervals.front().start_us, end = intervals.back().end_us;
  const std::int64_t width = intervals.front().end_us - from;
  for (const auto [seq, time_us] : stamps) {
    const bool has_moved =
        time_us < intervals[current].start_us || time_us >= intervals[current].end_us;
    if (has_moved && from <= time_us && time_us < end)
      current = static_cast<std::size_t>((time_us - from) / width);
    ActivityInterval& interval = intervals[current];
    ++interval.commits;
    interval.first_seq = std::min(interval.first_seq, seq);
    interval.last_seq = std::max(interval.last_seq, seq);
  }
  return current;
}

/// Counts all commits in the range of `filter`. The result is empty if there are none.
Result<std::vector<ActivityInterval>> count_range(const reader::Repository& repository,
                                                  const reader::LogFilter& filter,
                                                  std::uint64_t count) {
  const auto parts = VXS_TRY(parts_in_range(repository, filter));
  if (parts.empty()) return {};
  // The range depends only on the parts at each end, up to one in which the clock was set.
  std::vector<store::IndexPart::Stamp> ends;
  const auto is_set = [](const ActivityPart& each) {
    return each.part.newest_us() >= store::kEarliestSetClockUs;
  };
  const auto newest_set = std::ranges::find_if(parts, is_set);
  const auto after_oldest_set = std::find_if(parts.rbegin(), parts.rend(), is_set).base();
  for (auto each = parts.begin(); each != parts.end(); ++each) {
    if (each <= newest_set || each + 1 >= after_oldest_set)
      std::ranges::copy(each->stamps(filter), std::back_inserter(ends));
  }
  auto intervals = make_intervals(filter, ends, count);
  std::size_t current = intervals.size() - 1;
  for (const ActivityPart& part : parts)
    current = count_stamps(part.stamps(filter), intervals, current);
  return intervals;
}

/// Counts the commits that have a selected change. The result is empty if there are none.
Result<std::vector<ActivityInterval>> count_selected(const reader::Repository& repository,
                                                     const Selection& selection,
                                                     std::uint64_t count) {
  const auto head = VXS_TRY(repository.main_head());
  std::vector<store::IndexPart::Stamp> stamps;
  store::ObjectId previous;
  Result<bool> matches;
  VXS_TRY(reader::walk_log(repository, head, selection.filter(), [&](const auto& commit) {
    matches = selection.matches(commit);
    if (matches && *matches && std::exchange(previous, commit.id) != commit.id)
      stamps.push_back({commit.message.newest_seq(), commit.time_us});
    return matches.has_value();
  }));
  VXS_TRY(matches);
  if (stamps.empty()) return {};
  auto intervals = make_intervals(selection.filter(), stamps, count);
  count_stamps(stamps, intervals, intervals.size() - 1);
  return intervals;
}

Json interval_json(const ActivityInterval& interval) {
  const bool is_empty = interval.commits == 0;
  return {{"start_time", reader::format_utc_time(interval.start_us)},
          {"end_time", reader::format_utc_time(interval.end_us)},
          {"commit_count", interval.commits},
          {"first_seq", is_empty ? Json() : Json(interval.first_seq)},
          {"last_seq", is_empty ? Json() : Json(interval.last_seq)}};
}

void write_histogram(Output& out, const std::vector<ActivityInterval>& intervals) {
  constexpr std::uint64_t kBarWidth = 44;
  const std::uint64_t peak = std::ranges::max(intervals, {}, &ActivityInterval::commits).commits;
  const Table table("{FROM:<23} {COMMITS:>9}");
  write_heading(out, table);
  for (const ActivityInterval& interval : intervals) {
    out.write(table.line(format_timestamp_ms(interval.start_us), interval.commits));
    const std::uint64_t length = (interval.commits * kBarWidth + peak - 1) / peak;
    if (length != 0) out.write(Colour::kCyan, "  " + std::string(length, '#'));
    out.write("\n");
  }
}

}  // namespace

Result<void> print_top_time(Context& context, const reader::Repository& repository,
                            const Selection& selection, std::uint64_t interval_count) {
  if (interval_count == 0 || interval_count > kMaxIntervals) {
    return invalid(fmt::format("invalid value '{}' for --intervals: expected 1 to {}",
                               interval_count, kMaxIntervals));
  }
  const auto source = VXS_TRY(reader::history_source(repository));
  if (!source.has_times()) return not_found("cannot show activity: a dump has no times");
  reader::LogFilter filter = selection.filter();
  if (selection.is_range_only()) VXS_TRY(reader::resolve_since(repository, filter));
  const auto intervals =
      VXS_TRY(selection.is_range_only() ? count_range(repository, filter, interval_count)
                                        : count_selected(repository, selection, interval_count));
  if (intervals.empty())
    return no_results(repository, filter.range(), selection.describe_empty("changes"));
  if (context.json()) {
    for (const ActivityInterval& interval : intervals) {
      context.out.write(json_line("activity", interval_json(interval)));
    }
  } else {
    write_histogram(context.out, intervals);
  }
  return note_missing(context, repository, filter.range());
}

}  // namespace vxs::tools
