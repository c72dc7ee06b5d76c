#include "tools/vxs/commits/log_printer.hh"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "tools/vxs/commits/coverage.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/entry_json.hh"
#include "tools/vxs/commits/log_text.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/history_sync.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Number of past entries that --follow prints if no limit or start is given, as in tail(1).
constexpr std::uint64_t kFollowBacklog = 10;

class LogPrinter {
 public:
  LogPrinter(Context& context, const reader::Repository& repository, const LogQuery& query,
             const LogStyle& style)
      : context_(context),
        repository_(repository),
        query_(query),
        style_(style),
        labels_(repository),
        text_(context.out, labels_, style) {}

  Result<void> list() {
    const auto head = VXS_TRY(repository_.main_head());
    reader::LogFilter filter = query_.filter;
    const auto count = VXS_TRY(walk(head, filter, style_.limit));
    VXS_TRY(print_pending());
    text_.finish();
    if (count == 0) return no_entries(repository_, filter, query_.no_matches);
    return note_coverage(context_, repository_, filter);
  }

  Result<void> follow() {
    // The daemon publishes the branches one after the other, so each needs its own position.
    std::vector<Cursor> cursors;
    for (const auto source : {reader::LogSource::kFailed, reader::LogSource::kApplied}) {
      if (query_.filter.source != source && query_.filter.source != reader::LogSource::kAll)
        continue;
      cursors.push_back({query_.filter, {}});
      cursors.back().filter.source = source;
    }
    std::uint64_t limit = style_.limit != 0 || query_.has_start ? style_.limit : kFollowBacklog;
    HistoryWatcher watcher(repository_.path());
    while (context_.out.is_open()) {
      const auto head = repository_.refresh().and_then([&] { return repository_.main_head(); });
      if (!head && head.error().kind != Error::Kind::kNotFound) {
        return tl::make_unexpected(head.error());
      }
      if (head) VXS_TRY(catch_up(cursors, std::exchange(limit, 0)));
      if (context_.out.is_open()) watcher.wait();
    }
    return {};
  }

 private:
  /// An entry that awaits printing. There may be millions, so ordinary commits are read again.
  struct Pending {
    Seq seq = 0;
    store::ObjectId id;
    std::unique_ptr<reader::HistoryCommit> record;  ///< of a squashed or aggregate commit
  };

  /// The position of --follow on one branch.
  struct Cursor {
    reader::LogFilter filter;  ///< selects the entries after `head`
    store::ObjectId head;
  };

  /// Prints the newest `limit` matches (0: all), or queues them if the oldest must come first.
  /// Returns their number, and narrows `filter` to the range that was searched.
  Result<std::uint64_t> walk(const store::ObjectId& head, reader::LogFilter& filter,
                             std::uint64_t limit) {
    std::uint64_t count = 0;
    Seq searched_after = filter.after_seq;
    const auto visit = [&](const reader::HistoryCommit& commit) -> Result<void> {
      if (query_.matches && !VXS_TRY(query_.matches(commit))) return {};
      ++count;
      if (!style_.reverse && !style_.follow) return print(commit);
      pending_.push_back(
          {commit.message.newest_seq(), commit.id,
           commit.enclosing_range ? std::make_unique<reader::HistoryCommit>(commit) : nullptr});
      return {};
    };
    Result<void> status;
    VXS_TRY(reader::walk_log(repository_, head, filter, [&](const reader::HistoryCommit& commit) {
      status = visit(commit);
      const bool continues = status && context_.out.is_open() && (limit == 0 || count < limit);
      if (!continues) searched_after = commit.message.newest_seq();
      return continues;
    }));
    filter.after_seq = searched_after;
    return status.map([&] { return count; });
  }

  Result<void> print_pending() {
    for (; !pending_.empty() && context_.out.is_open(); pending_.pop_back()) {
      const Pending& entry = pending_.back();
      const auto commit = VXS_TRY(entry.record ? Result<reader::HistoryCommit>(*entry.record)
                                               : reader::read_commit(repository_, entry.id));
      VXS_TRY(print(commit));
    }
    return {};
  }

  /// Prints the last `limit` new entries (0: all), oldest first, and advances the cursors.
  Result<void> catch_up(std::vector<Cursor>& cursors, std::uint64_t limit) {
    std::vector<reader::LogFilter> searched;
    for (Cursor& cursor : cursors) {
      const bool is_failed = cursor.filter.source == reader::LogSource::kFailed;
      const auto main = VXS_TRY(repository_.main_head());
      const auto head = VXS_TRY(is_failed ? repository_.failed_head() : main);
      if (head.is_null() || std::exchange(cursor.head, head) == head) continue;
      const auto newest = VXS_TRY(reader::read_commit_head(repository_, head));
      reader::LogFilter& filter = searched.emplace_back(cursor.filter);
      // walk_log() reads the head of `failed` again, and it may have advanced by then.
      if (is_failed) filter.up_to_seq = std::min(newest.seq, filter.up_to_seq.value_or(newest.seq));
      VXS_TRY(walk(main, filter, limit));
      cursor.filter.after_seq = std::max(query_.filter.after_seq, newest.seq);
      cursor.filter.since_us.reset();
    }
    if (searched.size() > 1) std::ranges::stable_sort(pending_, std::greater<>(), &Pending::seq);
    if (limit != 0 && pending_.size() > limit) pending_.resize(limit);
    VXS_TRY(print_pending());
    for (const auto& filter : searched) VXS_TRY(note_coverage(context_, repository_, filter));
    context_.out.flush();
    return {};
  }

  Result<void> print(const reader::HistoryCommit& commit) {
    if (context_.json()) {
      auto json = VXS_TRY(entry_json(commit, labels_, style_.patch));
      context_.out.write(json_line("commit", std::move(json)));
    } else {
      VXS_TRY(text_.write(commit));
      if (style_.patch) VXS_TRY(print_patch(commit));
    }
    context_.out.end_of_item();
    return {};
  }

  Result<void> print_patch(const reader::HistoryCommit& commit) {
    // A split commit moves files but changes no node.
    if (commit.seq() == 0 && !commit.is_boundary()) return {};
    if (commit.enclosing_range) {
      for (const StyledText& line : format_requests(commit)) text_.write_patch_line(line);
      return {};
    }
    return for_each_change(repository_, commit, query_.root, [&](const reader::NodeChange& change) {
      if (query_.contains && !query_.contains(change.path, commit.message.newest_seq()))
        return true;
      for (const StyledText& line : format_change(change)) text_.write_patch_line(line);
      return context_.out.is_open();
    });
  }

  Context& context_;
  const reader::Repository& repository_;
  const LogQuery& query_;
  const LogStyle& style_;
  reader::VmLabels labels_;
  LogText text_;
  std::vector<Pending> pending_;  ///< newest first
};

}  // namespace

int print_log(Context& context, const reader::Repository& repository, const LogQuery& query,
              const LogStyle& style) {
  LogPrinter printer(context, repository, query, style);
  const auto result = style.follow ? printer.follow() : printer.list();
  return result ? kExitOk : report(context, result.error());
}

}  // namespace vxs::tools
