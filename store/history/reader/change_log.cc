#include "store/history/reader/change_log.hh"

#include <algorithm>
#include <deque>
#include <utility>

#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/format/transaction_steps.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/path_trace.hh"
#include "store/history/reader/timeline.hh"

namespace vxs::store::reader {
namespace {

// The numbers of failed transactions that are read ahead. A query may need only the newest.
constexpr std::size_t kInitialFailedBatch = 8;
constexpr std::size_t kMaxFailedBatch = 512;

KeyPredicate has_key_kind(CommitKey::Kind kind) {
  return [kind](const CommitKey& key) { return key.kind == kind; };
}

/// Returns true if the message shows a request at or below `path`, which a comparison of trees may
/// miss: one that repeated a value, was undone, or belongs to a failed transaction.
bool lists_path(const HistoryCommit& commit, std::string_view path) {
  const auto is_inside = [path](std::string_view node) {
    return !node.empty() && store::may_touch({CommitKey::Kind::kNodeWritten, node}, path);
  };
  const auto matches_request = [&](const RequestTrailer& request) {
    if (request.op() == Op::kRm && commit.is_failed_transaction()) {
      return store::may_touch({CommitKey::Kind::kSubtree, request.path}, path);
    }
    return request.is_listed() && is_inside(request.path);
  };
  const auto matches_step = [&](const StepTrailer& step) {
    return (step.is_write() || commit.is_failed_transaction()) && is_inside(step.path);
  };
  return std::ranges::any_of(commit.message.requests, matches_request) ||
         std::ranges::any_of(commit.message.details.step_lines, matches_step, StepTrailer::parse) ||
         (commit.message.conflict && is_inside(commit.message.conflict->path));
}

class LogWalker {
 public:
  LogWalker(const Repository& repository, const LogFilter& filter,
            const std::function<bool(const HistoryCommit&)>& visit)
      : repository_(repository),
        filter_(filter),
        visit_(visit),
        path_(filter.path.empty() ? "/" : filter.path),
        failed_up_to_(filter.source == LogSource::kApplied ? 0
                                                           : filter.up_to_seq.value_or(~Seq{0})) {}

  Result<void> run(const ObjectId& newest) {
    if (filter_.source == LogSource::kFailed) {
      VXS_TRY(resolve_start());
    } else {
      Result<void> status;
      ChainQuery chain = query();
      chain.text_filter = filter_.text_filter;
      // Without an index, locating the start reads the whole range, but most walks end early.
      chain.before_part = [&](const IndexPart& part) {
        if (needs_start_ && part.earliest_us() < filter_.since_us) status = resolve_start();
        chain.after_seq = filter_.after_seq;
        chain.since_us = filter_.since_us;
        return status.has_value();
      };
      VXS_TRY(
          walk_chain(repository_, newest, chain, [&](const auto& head, const std::string& bytes) {
            status = visit_commit(head, bytes);
            return status && should_continue_;
          }));
      VXS_TRY(status);
    }
    return visit_failed_after(0);
  }

 private:
  Result<void> resolve_start() {
    needs_start_ = false;
    failed_.clear();  // They were read with the previous bounds.
    if (filter_.source != LogSource::kApplied)
      failed_up_to_ = std::min(position_, filter_.up_to_seq.value_or(position_));
    return resolve_since(repository_, filter_);
  }

  [[nodiscard]] bool matches_all_paths() const { return filter_.path.empty(); }

  [[nodiscard]] ChainQuery query() const {
    ChainQuery query = filter_.range();
    query.include_aggregates = true;
    query.index_visitor = filter_.index_visitor;
    query.key_filters = filter_.key_filters;
    query.prune = filter_.prune;
    if (filter_.only_transactions) {
      query.key_filters.push_back(has_key_kind(CommitKey::Kind::kTransaction));
    }
    if (filter_.only_overwrites) {
      query.key_filters.push_back(has_key_kind(CommitKey::Kind::kOverwrite));
    }
    if (!matches_all_paths()) {
      query.key_filters.emplace_back(
          [this](const auto& key) { return may_touch(key, filter_.path); });
    }
    if (filter_.domain) {
      query.key_filters.emplace_back(
          [domain = std::to_string(*filter_.domain)](const CommitKey& key) {
            return key.kind == CommitKey::Kind::kDomain && key.text == domain;
          });
    }
    return query;
  }

  // The chain walk can yield commits outside the time range, for example if the clock was set back,
  // so check the range again.
  [[nodiscard]] bool matches(const HistoryCommit& commit) const {
    if (filter_.since_us && commit.time_us < *filter_.since_us) return false;
    if (filter_.until_us && commit.time_us > *filter_.until_us) return false;
    if (filter_.up_to_seq && commit.seq() > *filter_.up_to_seq) return false;
    if (commit.is_boundary() && commit.message.after_seq > filter_.up_to_seq.value_or(~Seq{0}))
      return false;
    if (filter_.only_transactions && !commit.message.transaction) return false;
    const DetailTrailers& details = commit.message.details;
    if (filter_.only_overwrites && details.overwrites.empty() && !details.overwrites_incomplete) {
      return false;
    }
    return !filter_.domain || domain_of(commit) == filter_.domain;
  }

  /// Looks up the filter path in `tree`. Reuses the previous lookup, because consecutive trees are
  /// mostly identical.
  Result<std::optional<HistoryNode>> find_node(const ObjectId& tree) {
    trace_ = VXS_TRY(trace_path(repository_, path_, tree, &trace_));
    return trace_.node;
  }

  /// Returns true if the commit lists the filter path, or that node differs in its first parent.
  Result<bool> touches(const HistoryCommit& commit) {
    if (matches_all_paths() || lists_path(commit, filter_.path)) return true;
    const auto node = VXS_TRY(find_node(commit.tree));
    CommitHead parent;  // The root commit is compared with the empty tree.
    if (!commit.parents.empty()) parent = VXS_TRY(read_commit_head(repository_, commit.parents[0]));
    return find_node(parent.tree).map([&](const auto& before) { return before != node; });
  }

  Result<void> visit_commit(const CommitHead& head, const std::string& bytes) {
    if (head.is_marker || (head.is_boundary && !head.gap)) return {};
    if (head.is_structural && !matches_all_paths()) return {};
    const HistoryCommit commit =
        VXS_TRY(head.second_parent.is_null() ? parse_commit(head.id, bytes)
                                             : read_commit(repository_, head.id));
    if (head.is_squashed) return visit_records(head, commit);
    const bool is_touched = VXS_TRY(touches(commit));
    if (!is_touched) return {};
    if (head.aggregated) return visit_records(head, commit);
    return matches(commit) ? report(commit, head.seq) : Result<void>{};
  }

  /// Visits the matching records of a squashed or aggregate commit. This uses the listed requests
  /// instead of comparing trees, because one record may have undone another.
  Result<void> visit_records(const CommitHead& head, const HistoryCommit& commit) {
    for (const HistoryCommit& record : expand_records(commit)) {
      // The records of an aggregate commit only become visible with that commit, so report them
      // even if their own sequence numbers are older.
      if (!head.aggregated && record.seq() <= filter_.after_seq) break;
      if (!matches(record) || !may_touch(record, filter_.path)) continue;
      VXS_TRY(report(record, head.aggregated ? head.seq : record.seq()));
      if (!should_continue_) break;
    }
    return {};
  }

  /// Visits a change that `main` has had since record `position`.
  Result<void> report(const HistoryCommit& commit, Seq position) {
    VXS_TRY(visit_failed_after(position));
    should_continue_ = should_continue_ && visit_(commit);
    return {};
  }

  Result<void> visit_failed_after(Seq position) {
    position_ = position;
    while (should_continue_) {
      if (failed_.empty() && failed_up_to_ > position) VXS_TRY(read_failed_batch());
      if (failed_.empty() || failed_.front().seq() <= position) break;
      const HistoryCommit& commit = failed_.front();
      const bool is_touched = VXS_TRY(touches(commit));
      if (is_touched && matches(commit)) should_continue_ = visit_(commit);
      failed_.pop_front();
    }
    return {};
  }

  Result<void> read_failed_batch() {
    ChainQuery batch = query();
    batch.index_visitor = {};
    const Seq up_to_seq = std::exchange(failed_up_to_, 0);
    batch.up_to_seq = up_to_seq;
    VXS_TRY(walk_failed(repository_, batch, [&](const HistoryCommit& commit) {
      // The check ensures progress in a corrupt repository.
      if (commit.seq() != 0 && commit.seq() <= up_to_seq) failed_.push_back(commit);
      return failed_.size() < batch_size_;
    }));
    if (failed_.size() == batch_size_) failed_up_to_ = failed_.back().seq() - 1;
    batch_size_ = std::min(2 * batch_size_, kMaxFailedBatch);
    return {};
  }

  const Repository& repository_;
  LogFilter filter_;
  bool needs_start_ = filter_.since_us.has_value();  // Until resolve_start().
  Seq position_ = ~Seq{0};  // All later failed transactions have been visited.
  const std::function<bool(const HistoryCommit&)>& visit_;
  TracedPath path_;
  PathTrace trace_;  // Result of the previous lookup.
  bool should_continue_ = true;
  std::deque<HistoryCommit> failed_;  // Read but not yet visited, newest first.
  Seq failed_up_to_;                  // The upper bound for the next batch; 0 at the end.
  std::size_t batch_size_ = kInitialFailedBatch;
};

/// Returns the last record up to `time_us`. It may have failed, or be squashed into the next
/// commit.
Result<Seq> last_record_at(const Repository& repository, const TimePosition& position,
                           std::int64_t time_us) {
  if (position.candidates.empty()) return 0;
  const CommitHead& commit = position.candidates.front();
  Seq seq = commit.seq;
  const auto visit = [&](const HistoryCommit& record) {
    const bool is_reached = commit.time_us <= record.time_us && record.time_us <= time_us;
    if (is_reached) seq = std::max(seq, record.seq());
    return !is_reached;
  };
  ChainQuery between{.after_seq = seq, .until_us = time_us};
  if (position.next) between.up_to_seq = position.next->seq;
  VXS_TRY(walk_failed(repository, between, visit));
  if (position.next && position.next->is_squashed) {
    const HistoryCommit squashed = VXS_TRY(read_commit(repository, position.next->id));
    for (const HistoryCommit& record : expand_records(squashed)) visit(record);
  }
  return seq;
}

/// Reports the missing ranges in which the end of `filter` may lie, if a clock error keeps them out
/// of the filter's own range.
Result<void> report_missing_at_end(const Repository& repository, const TimePosition& position,
                                   const LogFilter& filter) {
  const auto& candidates = position.candidates;
  if (candidates.empty() || candidates.front().time_us >= position.time_us) return {};
  const ObjectId head = VXS_TRY(repository.main_head());
  ChainQuery query{.after_seq = candidates.front().seq,
                   .up_to_seq = std::ranges::max(candidates, {}, &CommitHead::seq).seq + 1};
  const auto ranges = VXS_TRY(find_missing(repository, head, query));
  query = {
      .after_seq = filter.after_seq, .up_to_seq = filter.up_to_seq, .until_us = filter.until_us};
  const auto selected = VXS_TRY(find_missing(repository, head, query));
  for (const MissingRange& range : ranges) {
    if (std::ranges::count(selected, range.last_seq, &MissingRange::last_seq) == 0)
      repository.report(range.as_limit());
  }
  return {};
}

}  // namespace

Result<void> resolve_since(const Repository& repository, LogFilter& filter) {
  if (!filter.since_us) return {};
  const std::int64_t time_us = *filter.since_us;
  const TimePosition position = VXS_TRY(locate_time(repository, time_us, time_us - 1));
  VXS_TRY(report_misdated_removals(repository, position));
  if (position.is_ordered()) return {};
  const Seq seq = VXS_TRY(last_record_at(repository, position, time_us - 1));
  filter.after_seq = std::max(filter.after_seq, seq);
  if (position.has_earlier_after) filter.since_us.reset();
  return {};
}

Result<void> select_until(const Repository& repository, std::int64_t from_us, std::int64_t to_us,
                          LogFilter& filter) {
  filter.until_us = to_us;
  if (!repository.main_head()) return {};  // The caller may wait for the first commit.
  const TimePosition position = VXS_TRY(locate_time(repository, from_us, to_us));
  VXS_TRY(report_misdated_removals(repository, position));
  if (position.is_ordered() && position.candidates.size() <= 1) return {};
  if (!position.is_ordered())
    filter.up_to_seq = VXS_TRY(last_record_at(repository, position, to_us));
  if (position.has_later_before) filter.until_us.reset();
  return report_missing_at_end(repository, position, filter);
}

Result<Seq> last_seq_within(const Repository& repository, const ObjectId& head,
                            const LogFilter& filter) {
  Seq seq = 0;
  const ChainQuery query{.up_to_seq = filter.up_to_seq, .until_us = filter.until_us};
  VXS_TRY(walk_chain(repository, head, query, [&](const CommitHead& commit, const std::string&) {
    if (commit.seq > filter.up_to_seq.value_or(commit.seq) ||
        commit.time_us > filter.until_us.value_or(commit.time_us))
      return true;
    seq = commit.seq;
    return false;
  }));
  return seq;
}

Result<void> walk_log(const Repository& repository, const ObjectId& head, const LogFilter& filter,
                      const std::function<bool(const HistoryCommit&)>& visit) {
  return LogWalker(repository, filter, visit).run(head);
}

Result<void> walk_failed(const Repository& repository, const ChainQuery& query,
                         const std::function<bool(const HistoryCommit&)>& visit) {
  const ObjectId head = VXS_TRY(repository.failed_head());
  Result<HistoryCommit> transaction;
  VXS_TRY(walk_chain(repository, head, query, [&](const CommitHead& link, const std::string&) {
    if (link.second_parent.is_null() || link.time_us < query.since_us) return true;
    transaction = read_commit(repository, link.second_parent);
    return transaction && visit(*transaction);
  }));
  VXS_TRY(transaction);
  return {};
}

std::optional<DomId> domain_of(const HistoryCommit& commit) { return commit.message.domid(); }

}  // namespace vxs::store::reader
