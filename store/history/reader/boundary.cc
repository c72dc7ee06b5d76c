#include "store/history/reader/boundary.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "store/base/time_text.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/report_marks.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/reader/revision.hh"
#include "store/state/seq_jump.hh"

namespace vxs::store::reader {
namespace {

/// An error of the clock that a hole hides is assumed to extend at most this far beyond the hole.
constexpr std::int64_t kBriefErrorUs = 86'400 * kSecondUs;

bool overlaps_query(const MissingRange& range, const ChainQuery& query) {
  // If the clock was set back within the range, its times do not bound it.
  if (range.start_us > range.end_us && (query.after_seq != 0 || query.up_to_seq)) {
    return range.last_seq > query.after_seq &&
           (!query.up_to_seq || range.first_seq <= *query.up_to_seq);
  }
  // A time within a gap corresponds to the last commit before the gap.
  const bool ends_by_time = range.is_gap && query.until_us;
  return range.last_seq > query.after_seq &&
         (!query.up_to_seq || ends_by_time || range.first_seq <= *query.up_to_seq) &&
         (!query.since_us || range.end_us >= *query.since_us) &&
         (!query.until_us || !range.start_us || *range.start_us < *query.until_us);
}

std::vector<MissingPeriod> recorded_periods(const Repository& repository) {
  const auto env = make_posix_env();
  RepositoryFiles files(*env, repository.path(), false);
  return read_missing_periods(files);
}

/// Divides the range before a boundary by its causes.
std::vector<MissingPeriod> split_by_cause(const Repository& repository, const MissingRange& range) {
  std::vector<MissingPeriod> known = recorded_periods(repository);
  // Even a clone shows the damage that has destroyed a head.
  const auto stored = parse_commit(
      range.boundary, repository.object(range.boundary, GIT_OBJECT_COMMIT).value_or(""));
  if (stored && stored->message.gap &&
      cause_of_reason(stored->message.reason) == LossCause::kDamage)
    add_missing_period(known, {LossCause::kDamage, stored->message.gap->first, range.last_seq});
  std::ranges::sort(known, {}, &MissingPeriod::first);

  std::vector<MissingPeriod> periods;
  Seq next = std::max<Seq>(range.first_seq, 1);
  std::int64_t start_us = range.start_us.value_or(0);
  const auto extend = [&](LossCause cause, Seq last, std::int64_t end_us) {
    if (last >= range.last_seq) end_us = range.end_us;
    last = std::min(last, range.last_seq);
    if (last < next) return;
    periods.push_back(
        {cause, std::exchange(next, last + 1), last, std::exchange(start_us, end_us), end_us});
  };
  for (const MissingPeriod& period : known) {
    if (!removes_epochs(period.cause) || period.last < next) continue;
    if (period.first > next) extend(LossCause::kUnknown, period.first - 1, period.start_us);
    if (start_us == 0) start_us = period.start_us;
    extend(period.cause, period.last, period.end_us);
  }
  const bool is_in_report = stored && is_report(stored->message.boot_id);
  extend(is_in_report ? LossCause::kReport : LossCause::kUnknown, range.last_seq, range.end_us);
  return periods;
}

/// Sets the periods of a range before a boundary.
void add_causes(const Repository& repository, const ChainQuery& query, bool is_on_failed,
                MissingRange& range) {
  range.periods = split_by_cause(repository, range);
  std::vector<MissingPeriod> relevant;
  for (const MissingPeriod& period : range.periods) {
    // The boundaries of `failed` do not coincide with the ends of the epochs.
    if (is_on_failed && period.cause == LossCause::kUnknown) continue;
    const MissingRange part{.first_seq = period.first,
                            .last_seq = period.last,
                            .start_us = period.start_us,
                            .end_us = period.end_us};
    if (overlaps_query(part, query)) relevant.push_back(period);
  }
  if (!relevant.empty()) range.periods = std::move(relevant);
}

/// Returns true if the clock was set back to about `time_us`, or earlier, within the hole `range`.
bool hides_step_back(const Repository& repository, const MissingRange& range,
                     std::int64_t time_us) {
  return std::ranges::any_of(recorded_periods(repository), [&](const MissingPeriod& period) {
    // Two holes share one period if the epochs between them have no records.
    const std::int64_t start_us =
        period.first < range.first_seq ? period.start_us : range.start_us.value_or(0);
    return period.last >= range.first_seq && period.first <= range.last_seq &&
           period.earliest_us != 0 && period.earliest_us <= time_us + kBriefErrorUs &&
           is_set_back(start_us, period.earliest_us);
  });
}

/// The KeyPruner of a search for the commits that list no changes.
std::optional<std::size_t> prune_all_but_root(const CommitKey& key) {
  if (key.kind != CommitKey::Kind::kSubtree) return 0;
  return key.text.size() < 2 ? std::nullopt : std::optional<std::size_t>(2);
}

}  // namespace

std::vector<LossCause> MissingRange::causes() const {
  std::vector<LossCause> found;
  for (const MissingPeriod& period : periods) {
    if (std::ranges::count(found, period.cause) == 0) found.push_back(period.cause);
  }
  if (found.empty()) found.push_back(LossCause::kUnknown);
  return found;
}

bool MissingRange::has_expired() const {
  return std::ranges::all_of(
      causes(), [](LossCause cause) { return loss_info(cause).kind == LossKind::kExpiry; });
}

std::string MissingRange::reason() const {
  std::string reasons;
  for (const LossCause cause : causes())
    reasons.append(reasons.empty() ? "" : ", ").append(loss_info(cause).reason);
  return reasons;
}

std::string MissingRange::describe() const {
  const char* const removal = has_expired() ? "history has expired" : "history is missing";
  const char* const loss = is_gap ? "changes may be missing" : removal;
  const std::string end =
      fmt::format("#{} at {} ({})", last_seq, format_local_time(end_us), reason());
  if (!start_us) return fmt::format("older {}, up to {}", loss, end);
  return fmt::format("{} after #{} at {}, up to {}", loss, first_seq - 1,
                     format_local_time(*start_us), end);
}

Limit MissingRange::as_limit() const {
  return {Limit::Kind::kMissingMoment, describe(), advice(), *this};
}

std::string MissingRange::advice() const {
  const Seq next = last_seq + (is_gap ? 1 : 0);
  return start_us ? fmt::format("use a revision up to {}, or from {} on", first_seq - 1, next)
                  : fmt::format("use {} or a later revision", next);
}

Result<std::vector<MissingRange>> find_removed(const Repository& repository, const ObjectId& newest,
                                               const ChainQuery& query) {
  std::vector<MissingRange> ranges;
  if (!repository.may_have_boundaries()) return ranges;
  std::vector<ObjectId> candidates;
  VXS_TRY(walk_index_parts(repository, newest,
                           [&](const IndexPart& part, std::size_t, const CommitIdLookup& id_of) {
                             if (part.size() == 1) candidates.push_back(id_of(0));
                             return part.oldest_seq() > query.after_seq &&
                                    part.latest_time() >= query.since_us.value_or(0) / kSecondUs;
                           }));
  for (const ObjectId& id : candidates) {
    const CommitHead commit = VXS_TRY(read_commit_head(repository, id));
    if (!commit.is_boundary) continue;
    MissingRange range{.boundary = id, .last_seq = commit.seq, .end_us = commit.time_us};
    if (!commit.first_parent.is_null()) {
      const CommitHead before = VXS_TRY(read_commit_head(repository, commit.first_parent));
      range.first_seq = before.seq + 1;
      range.start_us = before.time_us;
    }
    if (!overlaps_query(range, query)) continue;
    add_causes(repository, query, repository.failed_head() == newest, range);
    ranges.push_back(std::move(range));
  }
  return ranges;
}

Result<std::optional<MissingRange>> find_gap_before(const Repository& repository,
                                                    const HistoryCommit& commit) {
  const CommitMessage& message = commit.message;
  if ((!message.gap && !message.is_reset()) || commit.is_boundary() ||
      commit.source().is_ingested())
    return std::nullopt;
  CommitHead before{};
  if (!commit.parents.empty()) before = VXS_TRY(read_commit_head(repository, commit.parents[0]));
  MissingPeriod period{.cause = cause_of_reason(message.reason),
                       .first = before.seq + 1,
                       .last = commit.seq() - 1,
                       .end_us = commit.time_us};
  if (message.gap) {
    period.first = message.gap->first;
    period.last = message.gap->last;
  } else if (!seq_distance(before.seq, commit.seq()).has_jump) {
    return std::nullopt;
  } else if (message.reason == kRebootReason) {
    period.cause = LossCause::kUncleanShutdown;  // In 0.3.0, the jump is the only sign of it.
  }
  // A commit without a record of its own may have been written during the gap.
  constexpr int kMaxSkipped = 4096;  // Forged commits can form a cycle.
  for (int i = 0; i < kMaxSkipped; ++i) {
    if (!before.is_after_seq || before.is_boundary || before.first_parent.is_null()) break;
    before = VXS_TRY(read_commit_head(repository, before.first_parent));
  }
  period.start_us = before.time_us;
  return MissingRange{
      .boundary = commit.id,
      .first_seq = period.first,
      .last_seq = period.last,
      .start_us = commit.parents.empty() ? std::nullopt : std::optional(before.time_us),
      .end_us = commit.time_us,
      .is_gap = true,
      .periods = {period}};
}

Result<bool> ends_all_domains(const Repository& repository, const HistoryCommit& commit) {
  if (!commit.message.gap || commit.message.is_reset()) return commit.message.is_reset();
  if (commit.is_boundary() || commit.parents.empty() || commit.source().is_ingested()) return false;
  const HistoryCommit parent = VXS_TRY(read_commit(repository, commit.parents[0]));
  return gap_hides_reset(commit.message.reason, commit.message.boot_id, parent.message.boot_id);
}

Result<std::vector<MissingRange>> find_missing(const Repository& repository, const ObjectId& newest,
                                               const ChainQuery& query) {
  auto ranges = VXS_TRY(find_removed(repository, newest, query));
  // A hole between two markers of an idle host.
  std::erase_if(ranges, [](const MissingRange& range) { return range.first_seq > range.last_seq; });
  // A gap affects both branches, but only `main` shows it. Its commit may follow the query's end.
  const ObjectId head = VXS_TRY(repository.main_head());
  std::vector<ObjectId> candidates;
  const auto is_root = [](const CommitKey& key) {
    return key.kind == CommitKey::Kind::kSubtree && key.text == "/";
  };
  VXS_TRY(walk_index_parts(
      repository, head, [&](const IndexPart& part, std::size_t, const CommitIdLookup& id_of) {
        const auto found = part.find(is_root, prune_all_but_root);
        for (const auto& match : found.matches) candidates.push_back(id_of(match.commit));
        const bool is_clock_behind =
            part.latest_time() > part.newest_us() / kSecondUs + kClockToleranceUs / kSecondUs;
        return part.oldest_seq() > query.after_seq &&
               (is_clock_behind || part.latest_time() >= query.since_us.value_or(0) / kSecondUs);
      }));
  std::optional<TimePosition> start;
  for (const ObjectId& id : candidates) {
    const HistoryCommit commit = VXS_TRY(read_commit(repository, id));
    auto gap = VXS_TRY(find_gap_before(repository, commit));
    if (!gap) continue;
    if (query.since_us && !start)
      start = VXS_TRY(locate_time_quietly(repository, *query.since_us, *query.since_us - 1));
    ChainQuery bounds = query;
    const bool is_reversed = gap->start_us > gap->end_us;
    if (start && (is_reversed || !start->is_ordered() || start->candidates.size() > 1)) {
      // A host often boots with a wrong clock after a power cut, so compare positions, not dates.
      const auto& starts = start->candidates;
      if (!starts.empty() && commit.seq() <= std::ranges::min(starts, {}, &CommitHead::seq).seq)
        continue;
      bounds.since_us.reset();
    }
    if (overlaps_query(*gap, bounds)) ranges.push_back(*std::move(gap));
  }
  std::ranges::stable_sort(ranges, std::greater<>(), &MissingRange::last_seq);
  return ranges;
}

Result<void> report_misdated_removals(const Repository& repository, const TimePosition& position) {
  if (position.candidates.empty()) return {};
  const auto had_passed = [&](const CommitHead& commit) {
    return commit.latest_time >= position.time_us / kSecondUs &&
           commit.latest_time > commit.time_us / kSecondUs + kClockToleranceUs / kSecondUs;
  };
  const CommitHead& found = position.candidates.front();
  const ObjectId head = VXS_TRY(repository.main_head());
  const auto ranges =
      VXS_TRY(find_removed(repository, head, {.since_us = found.time_us - kBriefErrorUs}));
  for (const MissingRange& range : ranges) {
    const CommitHead boundary = VXS_TRY(read_commit_head(repository, range.boundary));
    const auto& next = position.next;
    // A clock that was ahead leaves no trace but an apparently idle period, shortly before the
    // hole.
    const bool may_start_earlier =
        next && range.start_us && next->seq < range.first_seq &&
        *range.start_us - next->time_us <= kBriefErrorUs &&
        std::max(next->time_us - found.time_us, range.end_us - *range.start_us) > kBriefErrorUs;
    const bool precedes_history = !range.start_us && is_set_back(range.end_us, position.time_us);
    if (precedes_history || (boundary.seq <= found.seq && had_passed(boundary))) {
      repository.report(range.as_limit());
    } else if (may_start_earlier) {  // Nothing shows that the clock was wrong.
      repository.report({Limit::Kind::kMissingChanges, range.describe(), "", range});
    }
    if (may_start_earlier && position.candidates.size() == 1 &&
        hides_step_back(repository, range, position.time_us)) {
      const CommitHead before_hole = VXS_TRY(read_commit_head(repository, boundary.first_parent));
      VXS_TRY(report_ambiguity(repository, {position.time_us, {found, before_hole}}));
    }
  }
  return {};
}

Result<std::vector<MissingPeriod>> list_missing_periods(const Repository& repository) {
  std::vector<MissingPeriod> periods;
  const auto head = repository.main_head();
  if (!head && head.error().kind == Error::Kind::kNotFound) return periods;
  if (!head) return tl::unexpected(head.error());
  const auto ranges = VXS_TRY(find_missing(repository, *head));
  for (const MissingRange& range : ranges)
    periods.insert(periods.end(), range.periods.begin(), range.periods.end());
  for (const MissingPeriod& gap : recorded_periods(repository)) {
    const auto hides_gap = [&](const MissingRange& range) {
      return !range.is_gap && range.first_seq <= gap.last && gap.last <= range.last_seq;
    };
    if (!removes_epochs(gap.cause) && (gap.last == 0 || std::ranges::any_of(ranges, hides_gap)))
      periods.push_back(gap);
  }
  std::ranges::stable_sort(periods, {}, &MissingPeriod::first);
  return periods;
}

Result<std::optional<MissingRange>> find_removed_record(const Repository& repository, Seq seq) {
  if (seq == 0 || !repository.may_have_boundaries()) return std::nullopt;
  const ObjectId head = VXS_TRY(repository.main_head());
  const auto ranges =
      VXS_TRY(find_removed(repository, head, {.after_seq = seq - 1, .up_to_seq = seq}));
  return ranges.empty() ? std::nullopt : std::optional(ranges.front());
}

}  // namespace vxs::store::reader
