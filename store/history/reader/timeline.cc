#include "store/history/reader/timeline.hh"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <ranges>
#include <set>
#include <utility>

#include "store/history/format/clock.hh"
#include "store/history/format/epochs.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/revision.hh"

namespace vxs::store::reader {
namespace {

constexpr std::size_t kMaxTimeCandidates = 8;
/// Bounds the work for a history whose timestamps are random.
constexpr int kMaxExaminedSteps = 4096;
/// An explanation of a step is accepted if the error is this many times shorter than in the other.
constexpr std::int64_t kDecisiveRatio = 4;
/// A wrong clock is assumed to run for at most this long without a commit.
constexpr std::int64_t kMaxIdleUs = 3000 * kSecondUs;
/// Keeps the arithmetic on a forged timestamp from overflowing.
constexpr std::int64_t kMaxTimestampUs = std::int64_t{1} << 59;

/// Returns true if `time_us` comes from a clock that had lost its setting.
bool is_unset_clock(std::int64_t time_us, std::int64_t latest_us) {
  constexpr std::int64_t kMarginUs = kSecondUs * 86'400 * 365;  // An ingested log may be old.
  return time_us < kEarliestSetClockUs && latest_us >= kEarliestSetClockUs + kMarginUs;
}

std::int64_t git_date_us(std::int64_t seconds) {
  return std::clamp<std::int64_t>(seconds, 0, kMaxTimestampUs / kSecondUs) * kSecondUs;
}

/// The timestamps of consecutive commits, which are numbered from the oldest.
class Timeline {
 public:
  using Position = std::ptrdiff_t;
  enum class Extent : std::uint8_t { kAroundTime, kUpToHead };

  explicit Timeline(const Repository& repository) : repository_(repository) {}

  /// Reads all commits that can affect the meaning of `time_us`, and finds the misdated ones.
  Result<void> load(std::int64_t time_us, Extent extent) {
    VXS_TRY(collect_parts(time_us));
    if (extent == Extent::kAroundTime) drop_later_parts(time_us);
    const std::int64_t earliest_step_us = read_times();
    if (earliest_step_us < time_us && !is_complete()) {
      // The jump that explains a step may be as old as the time to which the clock was set.
      VXS_TRY(collect_parts(earliest_step_us));
      read_times();
    }
    if (!has_steps_) return {};
    while (explain_steps(false) || explain_steps(true)) {
    }
    return {};
  }

  [[nodiscard]] Result<TimePosition> locate(std::int64_t from_us, std::int64_t to_us) const {
    TimePosition result{.time_us = from_us};
    const std::vector<Position> found = find_candidates(from_us, to_us);
    for (const Position position : found) {
      const CommitHead commit = VXS_TRY(read(position));
      if (std::ranges::count(result.candidates, commit.seq, &CommitHead::seq) == 0)
        result.candidates.push_back(commit);
      if (result.candidates.size() == kMaxTimeCandidates) break;
    }
    const Position next = found.empty() ? 0 : found.front() + 1;
    if (next < size()) result.next = VXS_TRY(read(next));
    result.has_later_before =
        std::any_of(times_.begin(), times_.begin() + next,
                    [&](std::int64_t time_us) { return is_set_back(time_us, to_us); });
    result.has_earlier_after = std::any_of(times_.begin() + next, times_.end(),
                                           [&](std::int64_t time_us) { return time_us <= to_us; });
    return result;
  }

  [[nodiscard]] Result<std::vector<MisdatedRange>> misdated() const {
    std::vector<MisdatedRange> ranges;
    for (Position before = -1; before < size(); before = newer(before)) {
      const Position after = newer(before);
      if (after == before + 1 || (before < 0 && after == size())) continue;
      const CommitHead first = VXS_TRY(read(before + 1));
      const CommitHead last = VXS_TRY(read(after - 1));
      ranges.push_back({first.seq + (first.is_after_seq ? 1 : 0), last.seq,
                        time(after < size() ? after : before)});
    }
    return ranges;
  }

 private:
  struct Source {
    IndexPart part;
    CommitIdLookup id_of;
    [[nodiscard]] std::int64_t latest_us() const { return git_date_us(part.latest_time()); }
  };
  /// The commits on both sides of a period in which the clock was wrong.
  struct Excursion {
    Position before = 0, after = 0;
  };

  [[nodiscard]] Position size() const { return std::ssize(times_); }
  [[nodiscard]] std::int64_t time(Position i) const { return times_[static_cast<std::size_t>(i)]; }
  [[nodiscard]] bool is_misdated(Position i) const {
    return misdated_[static_cast<std::size_t>(i)] != 0;
  }
  [[nodiscard]] bool is_complete() const { return parts_.back().part.parent().is_null(); }
  /// These two skip misdated commits, and return -1 or size() at the ends.
  [[nodiscard]] Position older(Position i) const {
    while (--i >= 0 && is_misdated(i)) {
    }
    return i;
  }
  [[nodiscard]] Position newer(Position i) const {
    while (++i < size() && is_misdated(i)) {
    }
    return i;
  }

  [[nodiscard]] Result<CommitHead> read(Position position) const {
    auto age = static_cast<std::size_t>(size() - 1 - position);
    auto source = parts_.begin();
    for (; age >= source->part.size(); ++source) age -= source->part.size();
    return read_commit_head(repository_, source->id_of(age));
  }

  /// Collects the parts back to one that ends before `time_us`, with a clock that was not behind.
  Result<void> collect_parts(std::int64_t time_us) {
    parts_.clear();
    // The commit that replaces a damaged head does not know the latest time before it.
    Seq needed = ~Seq{0};
    const auto holes = VXS_TRY(repository_.refs(epoch_ref_prefix(kMainBranch)));
    for (const auto& [name, id] : holes) {
      const auto before = read_commit_head(repository_, id);
      if (before && git_date_us(before->latest_time) + kSecondUs > time_us)
        needed = std::min(needed, before->seq);
    }
    const ObjectId head = VXS_TRY(repository_.main_head());
    VXS_TRY(walk_index_parts(
        repository_, head, [&](const IndexPart& part, std::size_t, const CommitIdLookup& id_of) {
          parts_.push_back({part, id_of});
          const std::int64_t latest_us = parts_.back().latest_us();
          return latest_us + kSecondUs > time_us || is_set_back(latest_us, part.newest_us()) ||
                 part.oldest_seq() > needed;
        }));
    latest_us_ = parts_.front().latest_us();
    return {};
  }

  /// Avoids decoding the newer parts if their headers show that they are in order.
  void drop_later_parts(std::int64_t time_us) {
    std::ptrdiff_t later = 0;
    for (std::size_t i = 0; i + 1 < parts_.size(); ++i) {
      const std::int64_t earliest_us = parts_[i].part.earliest_us();
      if (is_set_back(parts_[i + 1].latest_us(), earliest_us)) return;
      if (std::cmp_equal(later, i) && earliest_us > time_us) ++later;
    }
    if (later > 1) parts_.erase(parts_.begin(), parts_.begin() + later - 1);
  }

  static std::set<std::size_t> find_bookkeeping(const IndexPart& part) {
    std::set<std::size_t> commits;
    for (const auto kind : {CommitKey::Kind::kAggregate, CommitKey::Kind::kMarker}) {
      const auto found = find_keys(part, kind);
      for (const auto& match : found.matches) commits.insert(match.commit);
    }
    return commits;
  }

  /// Returns the earliest time to which the clock was set back, apart from an unset clock.
  std::int64_t read_times() {
    std::size_t count = 0;
    for (const Source& source : parts_) count += source.part.size();
    times_.clear();
    times_.reserve(count);
    misdated_.assign(count, 0);
    std::int64_t earliest_step_us = kMaxTimestampUs;
    IndexPart::Stamp parent;
    for (const Source& source : parts_ | std::views::reverse) {
      const std::vector<IndexPart::Stamp> stamps = source.part.stamps();
      std::optional<std::set<std::size_t>> bookkeeping;
      for (std::size_t i = stamps.size(); i-- > 0;) {
        std::int64_t time_us = std::clamp<std::int64_t>(stamps[i].time_us, 0, kMaxTimestampUs);
        if (time_us < parent.time_us) {
          // 0.3.0 backdated aggregate commits, and the markers and splits that belong to them.
          if (!bookkeeping) bookkeeping = find_bookkeeping(source.part);
          if (stamps[i].seq == parent.seq || bookkeeping->contains(i)) time_us = parent.time_us;
        }
        const bool is_step = is_set_back(parent.time_us, time_us);
        has_steps_ |= is_step;
        if (is_unset_clock(time_us, latest_us_)) {
          misdated_[times_.size()] = 1;
        } else if (is_step) {
          earliest_step_us = std::min(earliest_step_us, time_us);
        }
        times_.push_back(time_us);
        parent = {stamps[i].seq, time_us};
      }
    }
    return earliest_step_us;
  }

  /// A jump may be a little smaller than its step, if another error overlaps them.
  [[nodiscard]] bool is_jump(Position from, Position to, std::int64_t step_us) const {
    return time(to) - time(from) >= step_us - step_us / 10;
  }

  /// Explains the step from `high` to `low` as the correction of a clock that was ahead. `before`
  /// is -1 if it would have been ahead from the start of the history.
  [[nodiscard]] std::optional<Excursion> find_ahead(Position high, Position low) const {
    for (Position i = high; i >= 0 && time(i) > time(low); i = older(i)) {
      const Position before = older(i);
      if (before < 0 ? is_complete() : is_jump(before, i, time(high) - time(low)))
        return Excursion{before, low};
    }
    return std::nullopt;
  }

  /// Explains the step as an error that a later jump corrected.
  [[nodiscard]] std::optional<Excursion> find_behind(Position high, Position low) const {
    for (Position i = low; newer(i) < size() && time(i) < time(high); i = newer(i)) {
      if (is_jump(i, newer(i), time(high) - time(low))) return Excursion{high, newer(i)};
    }
    return std::nullopt;
  }

  /// An idle period looks like a jump, so both explanations may fit. The shorter error is chosen.
  std::optional<Excursion> explain_step(Position high, Position low, bool may_choose) {
    const auto ahead = find_ahead(high, low);
    const auto behind = find_behind(high, low);
    if (!ahead || !behind) return ahead ? ahead : behind;
    if (ahead->before < 0) {
      // The jump may have expired, so only the periods that the misdated commits span are known.
      const bool is_only_ahead_brief = time(high) - time(newer(-1)) <= kBriefErrorUs &&
                                       time(older(behind->after)) - time(low) > kBriefErrorUs;
      return is_only_ahead_brief ? ahead : behind;
    }
    if (!may_choose) return std::nullopt;
    const std::int64_t ahead_us = std::abs(time(low) - time(ahead->before));
    const std::int64_t behind_us = std::abs(time(behind->after) - time(high));
    if (std::max(ahead_us, behind_us) <= kDecisiveRatio * std::min(ahead_us, behind_us))
      doubts_.emplace_back(time(ahead->before), time(behind->after));
    return ahead_us <= behind_us ? ahead : behind;
  }

  /// Returns true if it has found more misdated commits.
  bool explain_steps(bool may_choose) {
    bool has_found = false;
    for (Position low = older(size()); low > 0; low = older(low)) {
      const Position high = older(low);
      if (high < 0 || !is_set_back(time(high), time(low))) continue;
      if (++examined_steps_ > kMaxExaminedSteps) return false;
      if (const auto found = explain_step(high, low, may_choose)) {
        std::fill(misdated_.begin() + (found->before + 1), misdated_.begin() + found->after, 1);
        has_found = true;
      }
    }
    return has_found;
  }

  /// Returns, newest first, the last commit up to `time_us` from each period in which a clock that
  /// is not known to be wrong passed that time.
  [[nodiscard]] std::vector<Position> find_passes(std::int64_t time_us) const {
    std::vector<Position> found;
    bool is_new_period = true;
    for (Position after = size(), i = older(after); i >= 0; after = std::exchange(i, older(i))) {
      const bool is_last = after == size();
      is_new_period |= !is_last && is_set_back(time(i), time(after));
      if (is_new_period && time(i) <= time_us && (is_last || time(after) > time_us)) {
        found.push_back(i);
        is_new_period = false;
      }
    }
    return found;
  }

  /// Returns how long the clock may have been wrong before the misdated commit `i`. The whole error
  /// lies between the neighbouring commits that are dated correctly.
  [[nodiscard]] std::int64_t max_lead_us(Position i) const {
    const Position before = older(i), after = newer(i);
    if (before < 0 || after == size() || time(after) < time(before)) return kMaxIdleUs;
    return std::min(time(after) - time(before) + kClockToleranceUs, kMaxIdleUs);
  }

  /// Returns, newest first, the commits that were the head when a wrong clock showed `time_us`.
  [[nodiscard]] std::vector<Position> find_false_passes(std::int64_t time_us) const {
    const bool is_doubtful = std::ranges::any_of(doubts_, [&](const auto& period) {
      return period.first <= time_us && time_us < period.second;
    });
    std::vector<Position> found;
    for (Position i = size() - 1; i >= 0; --i) {
      if (time(i) > time_us) continue;
      const bool passes = i + 1 < size() && time(i + 1) > time_us;
      // The clock was already running before the first commit that shows its error.
      if (passes && is_misdated(i + 1) && time(i + 1) - time_us <= max_lead_us(i + 1)) {
        found.push_back(i);
        continue;
      }
      if (!is_doubtful && !is_misdated(i)) continue;
      const bool ends_error = is_misdated(i) && (i + 1 == size() || !is_misdated(i + 1));
      // A clock can also jump from one wrong time to another.
      const bool is_near = time_us - time(i) <= kClockToleranceUs;
      const bool is_within = passes && !ends_error && time(i + 1) - time(i) <= kMaxIdleUs;
      if (is_within || (passes && is_doubtful) || (is_near && (passes || ends_error)))
        found.push_back(i);
    }
    return found;
  }

  [[nodiscard]] std::vector<Position> find_candidates(std::int64_t from_us,
                                                      std::int64_t to_us) const {
    std::vector<Position> found = find_passes(to_us);
    std::vector<Position> others = find_false_passes(to_us);
    if (found.empty()) return others;
    const Position best = found.front();
    const Position after = newer(best);
    const std::int64_t now_us =
        std::chrono::system_clock::now().time_since_epoch() / std::chrono::microseconds(1);
    const bool is_future = is_set_back(to_us, now_us);
    found.insert(found.end(), others.begin(), others.end());
    // The head matches every later time, which is weaker evidence than a timestamp.
    if (after == size() && found.size() > 1 && (is_future || older(found[1]) < 0))
      std::swap(found[0], found[1]);
    if (time(best) >= from_us) return found;  // The time names that commit.
    if (after > best + 1) {
      // Misdated commits follow. They precede a range that starts with the next timestamp.
      const bool names_next = after < size() && time(after) == from_us;
      found.insert(names_next ? found.begin() : found.end(), after - 1);
    } else if (after < size() && !is_future && is_set_back(time(after), now_us)) {
      found.push_back(size() - 1);  // No commit shows the correction yet.
    }
    return found;
  }

  const Repository& repository_;
  std::vector<Source> parts_;  // Newest first.
  std::vector<std::int64_t> times_;
  std::vector<std::uint8_t> misdated_;
  /// The periods for which a rejected explanation is about as likely as the chosen one.
  std::vector<std::pair<std::int64_t, std::int64_t>> doubts_;
  std::int64_t latest_us_ = 0;
  bool has_steps_ = false;
  int examined_steps_ = 0;
};

}  // namespace

std::string TimePosition::describe_ambiguity() const {
  std::string text = format_local_time(time_us) +
                     " is ambiguous, because the host's clock was changed: it may mean";
  for (const char* separator = " "; const CommitHead& commit : candidates) {
    text += fmt::format("{}#{} (dated {})", std::exchange(separator, " or "), commit.seq,
                        format_local_time(commit.time_us));
  }
  return text;
}

Result<TimePosition> locate_time(const Repository& repository, std::int64_t from_us,
                                 std::int64_t to_us) {
  Timeline timeline(repository);
  VXS_TRY(timeline.load(to_us, Timeline::Extent::kAroundTime));
  auto position = timeline.locate(from_us, to_us);
  if (position && position->candidates.size() > 1) VXS_TRY(repository.report_ambiguity(*position));
  return position;
}

Result<std::vector<MisdatedRange>> find_misdated(const Repository& repository,
                                                 std::int64_t since_us) {
  Timeline timeline(repository);
  VXS_TRY(timeline.load(since_us, Timeline::Extent::kUpToHead));
  return timeline.misdated();
}

std::int64_t corrected_time(const std::vector<MisdatedRange>& ranges, Seq seq,
                            std::int64_t time_us) {
  const auto range = std::ranges::lower_bound(ranges, seq, {}, &MisdatedRange::last_seq);
  return range != ranges.end() && range->first_seq <= seq ? range->time_us : time_us;
}

Result<std::int64_t> time_reached(const Repository& repository, CommitHead commit) {
  const std::int64_t committed_us = git_date_us(commit.committer_time);
  if (is_unset_clock(commit.time_us, committed_us)) return committed_us;
  std::int64_t time_us = commit.time_us;
  // No backdated commit has an ancestor that is dated after its committer date.
  for (int i = 0; i < kMaxExaminedSteps && commit.is_after_seq && !commit.is_boundary &&
                  !commit.first_parent.is_null();
       ++i) {
    commit = VXS_TRY(read_commit_head(repository, commit.first_parent));
    if (commit.time_us < committed_us + kSecondUs) time_us = std::max(time_us, commit.time_us);
    if (time_us >= committed_us && commit.time_us < committed_us) break;
  }
  return time_us;
}

}  // namespace vxs::store::reader
