#include "store/history/reader/timeline.hh"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <iterator>
#include <ranges>
#include <set>
#include <utility>

#include "store/base/clocks.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/epochs.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/revision.hh"

namespace vxs::store::reader {
namespace {

constexpr std::size_t kMaxTimeCandidates = 8;
/// How long a clock is assumed to run between a step and the adjacent commit.
constexpr std::int64_t kStepMarginUs = 3600 * kSecondUs;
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

/// How well the pause between two commits fits a jump forward that cancels a step back.
enum class Fit : std::uint8_t { kNone, kRough, kClose };

Fit fit_of(std::int64_t pause_us, std::int64_t step_us) {
  if (std::abs(pause_us - step_us) <= step_us / 8) return Fit::kClose;
  return step_us < pause_us && pause_us <= 2 * step_us ? Fit::kRough : Fit::kNone;
}

/// Returns true if a pause next to a step may be idle time. An ordinary step can be as long as a
/// quiet night, so only a fit within minutes rules that out.
bool may_be_idle(std::int64_t pause_us, std::int64_t step_us) {
  return step_us <= kSecondUs * 86'400 * 2 && std::abs(pause_us - step_us) > 300 * kSecondUs;
}

/// The timestamps of consecutive commits, which are numbered from the oldest.
class Timeline {
 public:
  using Position = std::ptrdiff_t;

  Timeline(const Repository& repository, std::int64_t from_us, std::int64_t to_us)
      : repository_(repository), from_us_(from_us), to_us_(to_us) {}

  Result<TimePosition> locate() {
    VXS_TRY(collect_parts(to_us_));
    drop_later_parts(to_us_);
    read_times();
    find_passes();
    TimePosition result{.time_us = from_us_};
    const std::vector<Position> found = find_candidates();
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
                    [&](std::int64_t time_us) { return is_set_back(time_us, to_us_); });
    result.has_earlier_after = std::any_of(times_.begin() + next, times_.end(),
                                           [&](std::int64_t time_us) { return time_us <= to_us_; });
    return result;
  }

 private:
  struct Source {
    IndexPart part;
    CommitIdLookup id_of;
    [[nodiscard]] std::int64_t latest_us() const { return git_date_us(part.latest_time()); }
  };
  /// Two commits with no usable date between them. The ends of the timeline are -1 and size().
  struct Pair {
    Position before = 0, after = 0;
  };
  struct Pass : Pair {
    std::int64_t step_us = 0;  ///< The size of the step back since the previous pass.
  };

  [[nodiscard]] Position size() const { return std::ssize(times_); }
  [[nodiscard]] std::int64_t time(Position i) const { return times_[static_cast<std::size_t>(i)]; }
  /// Returns the distance between the two dates, or 0 at an end of the timeline.
  [[nodiscard]] std::int64_t length(const Pair& pair) const {
    if (pair.before < 0 || pair.after == size()) return 0;
    return std::abs(time(pair.after) - time(pair.before));
  }
  /// Returns true if the requested time is the date of commit `i`, as if copied from a log.
  [[nodiscard]] bool is_named(Position i) const {
    return i < size() && from_us_ <= time(i) && time(i) <= std::max(from_us_, to_us_);
  }

  [[nodiscard]] Result<CommitHead> read(Position position) const {
    auto age = static_cast<std::size_t>(size() - 1 - position);
    auto source = parts_.begin();
    for (; age >= source->part.size(); ++source) age -= source->part.size();
    return read_commit_head(repository_, source->id_of(age));
  }

  /// Collects the parts back to one that ends before `time_us`, with a clock that was not behind.
  Result<void> collect_parts(std::int64_t time_us) {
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

  void read_times() {
    std::size_t count = 0;
    for (const Source& source : parts_) count += source.part.size();
    times_.reserve(count);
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
        times_.push_back(time_us);
        parent = {stamps[i].seq, time_us};
      }
    }
  }

  void find_passes() {
    const bool skips_unset = !is_unset_clock(to_us_, latest_us_);
    std::int64_t step_us = 0;
    for (Position before = -1, after = 0; after <= size(); ++after) {
      const bool is_end = after == size();
      if (!is_end && skips_unset && is_unset_clock(time(after), latest_us_)) continue;
      const Pair pair{std::exchange(before, after), after};
      if (pair.before >= 0 && !is_end && is_set_back(time(pair.before), time(after)))
        steps_.push_back(pair);
      const bool was_later = pair.before >= 0 && time(pair.before) > to_us_;
      const bool is_later = is_end || time(after) > to_us_;
      if (was_later && !is_later) step_us = length(pair);
      if (!was_later && is_later) add_pass({pair, step_us});
    }
  }

  /// Applies rule 2. A step and its jump cancel like brackets, so errors may overlap.
  void add_pass(Pass pass) {
    for (; !passes_.empty(); passes_.pop_back()) {
      const Pass& previous = passes_.back();
      // After a routine adjustment, the newer pass simply replaces the previous one.
      if (pass.step_us > kClockToleranceUs) {
        const Fit ahead = fit_of(length(previous), pass.step_us);
        const Fit behind = fit_of(length(pass), pass.step_us);
        if (ahead == behind) break;
        const Pair& jump = ahead > behind ? previous : pass;
        if (!skips_time(jump, pass.step_us)) unlikely_.push_back(jump.before);
        if (behind > ahead) return;
      }
      pass.step_us = previous.step_us;
    }
    passes_.push_back(pass);
  }

  /// Returns true if the clock did not show the requested time during `jump`. The clock ran for the
  /// part of the pause that the step does not account for, which may be at either end.
  [[nodiscard]] bool skips_time(Pair jump, std::int64_t step_us) const {
    if (may_be_idle(length(jump), step_us)) return false;
    const std::int64_t idle_us = std::abs(length(jump) - step_us);
    return fit_of(length(jump), step_us) == Fit::kClose &&
           from_us_ - time(jump.before) >= idle_us && time(jump.after) - to_us_ >= idle_us;
  }

  /// Applies rule 3. Returns the candidates that `pass` stands for, the most likely first.
  [[nodiscard]] std::vector<Position> candidates_of(const Pair& pass) const {
    std::vector<Position> found{pass.before};
    if (is_named(pass.before)) return found;
    const auto add = [&](Position i, bool is_likely) {
      if (found.size() < kMaxTimeCandidates)
        found.insert(is_likely ? found.begin() : found.end(), i);
    };
    const bool has_unset_dates = pass.after > pass.before + 1;
    if (has_unset_dates) add(pass.after - 1, is_named(pass.after));

    const std::int64_t start_us = time(pass.before);
    const std::int64_t end_us = pass.after < size() ? time(pass.after) : to_us_;
    for (const Pair step : steps_) {
      // The error exceeds the visible step by the idle time within it, so allow for twice the size.
      const std::int64_t error_us = 2 * length(step);
      const bool may_be_jump = end_us - start_us >= length(step) / 2;
      const auto is_affected = [&](std::int64_t step_distance_us, std::int64_t pass_distance_us) {
        return 0 <= step_distance_us && step_distance_us < pass_distance_us &&
               pass_distance_us < error_us && (may_be_jump || step_distance_us <= kStepMarginUs);
      };
      if (step.before >= pass.after) {  // The clock may have been ahead from the pass to the step.
        if (is_affected(time(step.after) - to_us_, end_us - to_us_))
          add(step.after - 1, is_named(step.after));
      } else if (is_affected(to_us_ - time(step.before), to_us_ - start_us)) {  // Or behind.
        const bool is_jump = fit_of(length(pass), length(step)) == Fit::kClose;
        if (is_jump && is_named(step.before)) return {step.before};
        add(step.before, is_jump && !is_named(pass.after));
      }
    }
    return found;
  }

  [[nodiscard]] std::vector<Position> find_candidates() const {
    std::vector<Position> found;
    for (const Pass& pass : passes_ | std::views::reverse | std::views::take(kMaxTimeCandidates)) {
      if (pass.before >= 0) std::ranges::copy(candidates_of(pass), std::back_inserter(found));
    }
    if (found.empty()) {  // The time is probably older than the history.
      found = unlikely_;
      if (!found.empty() && !is_named(found.front())) found.push_back(0);
      return found;
    }
    const std::int64_t now_us = unix_time_us();
    const Position head = size() - 1, best = found.front();
    if (is_set_back(to_us_, now_us)) {
      // The head matches every future time, which is weaker evidence than a timestamp.
      if (best == head) std::ranges::rotate(found, found.begin() + 1);
    } else if (best < head && !is_named(best) &&
               is_set_back(std::min(time(best + 1), time(head)), now_us)) {
      found.push_back(head);  // No commit shows the step back yet.
    }
    found.insert(found.end(), unlikely_.begin(), unlikely_.end());
    return found;
  }

  const Repository& repository_;
  std::int64_t from_us_, to_us_;
  std::vector<Source> parts_;  // Newest first.
  std::vector<std::int64_t> times_;
  std::int64_t latest_us_ = 0;
  std::vector<Pair> steps_;
  std::vector<Pass> passes_;        // Oldest first, without jumps.
  std::vector<Position> unlikely_;  // The commits before the jumps that remain candidates.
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

Result<TimePosition> locate_time_quietly(const Repository& repository, std::int64_t from_us,
                                         std::int64_t to_us) {
  return Timeline(repository, from_us, to_us).locate();
}

Result<void> report_ambiguity(const Repository& repository, const TimePosition& position) {
  constexpr const char* kHint = "give a sequence number instead of the time";
  const std::string ambiguity = position.describe_ambiguity();
  if (repository.requires_exact_times())
    return rejected("cannot select a revision: " + ambiguity, kHint);
  repository.report({Limit::Kind::kAmbiguousTime,
                     fmt::format("{}; using #{}", ambiguity, position.candidates.front().seq),
                     kHint, position});
  return {};
}

Result<TimePosition> locate_time(const Repository& repository, std::int64_t from_us,
                                 std::int64_t to_us) {
  auto position = locate_time_quietly(repository, from_us, to_us);
  if (position && position->candidates.size() > 1) VXS_TRY(report_ambiguity(repository, *position));
  return position;
}

Result<std::int64_t> time_reached(const Repository& repository, CommitHead commit) {
  const std::int64_t committed_us = git_date_us(commit.committer_time);
  if (is_unset_clock(commit.time_us, committed_us)) return committed_us;
  std::int64_t time_us = commit.time_us;
  constexpr int kMaxSkipped = 4096;  // Forged commits can form a cycle.
  // No backdated commit has an ancestor that is dated after its committer date.
  for (int i = 0; i < kMaxSkipped && commit.is_after_seq && !commit.is_boundary &&
                  !commit.first_parent.is_null();
       ++i) {
    commit = VXS_TRY(read_commit_head(repository, commit.first_parent));
    if (commit.time_us < committed_us + kSecondUs) time_us = std::max(time_us, commit.time_us);
    if (time_us >= committed_us && commit.time_us < committed_us) break;
  }
  return time_us;
}

}  // namespace vxs::store::reader
