#include "store/history/reader/change_log.hh"

#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/path_trace.hh"

namespace vxs::store::reader {
namespace {

class LogWalker {
 public:
  LogWalker(const Repository& repository, const LogFilter& filter,
            const std::function<bool(const LogEntry&)>& visit)
      : repository_(repository),
        filter_(filter),
        visit_(visit),
        path_(filter.path.empty() ? "/" : filter.path) {}

  Result<void> run(const ObjectId& newest) {
    Result<void> status;
    const auto done =
        walk_chain(repository_, newest, query(), [&](const auto& head, const std::string& bytes) {
          status = visit_commit(head, bytes);
          return status && should_continue_;
        });
    return done ? status : done;
  }

 private:
  [[nodiscard]] bool matches_all_paths() const { return filter_.path.empty(); }

  [[nodiscard]] ChainQuery query() const {
    ChainQuery query = filter_.range();
    query.include_aggregates = true;
    query.index_visitor = filter_.index_visitor;
    query.key_filters = filter_.key_filters;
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
    return !filter_.domain || domain_of(commit) == filter_.domain;
  }

  /// Looks up the filter path in `tree`. Reuses the previous lookup, because consecutive trees are
  /// mostly identical.
  Result<std::optional<HistoryNode>> find_node(const ObjectId& tree) {
    trace_ = VXS_TRY(trace_path(repository_, path_, tree, &trace_));
    return trace_.node;
  }

  /// Returns true if the node at the filter path differs from that in the commit's first parent.
  Result<bool> touches(const CommitHead& head) {
    if (matches_all_paths()) return true;
    const auto node = VXS_TRY(find_node(head.tree));
    CommitHead parent;  // The root commit is compared with the empty tree.
    if (!head.first_parent.is_null()) {
      const auto read = VXS_TRY(read_commit_head(repository_, head.first_parent));
      parent = read;
    }
    return find_node(parent.tree).map([&](const auto& before) { return before != node; });
  }

  Result<void> visit_commit(const CommitHead& head, const std::string& bytes) {
    if (head.is_marker || (head.is_boundary && !head.gap)) return {};
    if (head.is_squashed) return visit_records(head, bytes);
    const auto is_touched = VXS_TRY(touches(head));
    if (head.aggregated && is_touched) return visit_records(head, bytes);
    if (!head.second_parent.is_null()) {
      const auto branch = read_commit_head(repository_, head.second_parent);
      const auto is_branch_touched =
          VXS_TRY(branch ? touches(*branch) : tl::make_unexpected(branch.error()));
      if (is_branch_touched) return report(read_commit(repository_, head.second_parent), head.id);
    }
    if (!is_touched || (head.is_structural && !matches_all_paths())) return {};
    return report(parse_commit(head.id, bytes), ObjectId{});
  }

  /// Visits the matching records of a squashed or aggregate commit. This uses the listed requests
  /// instead of comparing trees, because one record may have undone another.
  Result<void> visit_records(const CommitHead& head, const std::string& bytes) {
    const auto commit = VXS_TRY(parse_commit(head.id, bytes));
    for (HistoryCommit& record : expand_records(commit)) {
      // The records of an aggregate commit only become visible with that commit, so report them
      // even if their own sequence numbers are older.
      if (!head.aggregated && record.seq() <= filter_.after_seq) break;
      if (!matches(record)) continue;
      if (!may_touch(record, filter_.path)) continue;
      should_continue_ = visit_({std::move(record), {}});
      if (!should_continue_) break;
    }
    return {};
  }

  Result<void> report(Result<HistoryCommit> commit, const ObjectId& merge) {
    if (!commit) return tl::make_unexpected(commit.error());
    if (!matches(*commit)) return {};
    should_continue_ = visit_({*std::move(commit), merge});
    return {};
  }

  const Repository& repository_;
  const LogFilter& filter_;
  const std::function<bool(const LogEntry&)>& visit_;
  TracedPath path_;
  PathTrace trace_;  // Result of the previous lookup.
  bool should_continue_ = true;
};

}  // namespace

Result<void> walk_log(const Repository& repository, const ObjectId& head, const LogFilter& filter,
                      const std::function<bool(const LogEntry&)>& visit) {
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
