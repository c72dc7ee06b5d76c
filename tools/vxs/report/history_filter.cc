#include "tools/vxs/report/history_filter.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <ranges>

#include "store/base/checksum_line.hh"
#include "store/base/read_text.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/report_marks.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/reader/attempts.hh"
#include "store/history/reader/refusals.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/report/message_filter.hh"
#include "tools/vxs/report/tree_filter.hh"
#include "tools/vxs/report_file/report_pack.hh"

namespace vxs::tools {
namespace {

class HistoryFilter {
 public:
  HistoryFilter(const reader::Repository& repository, const ReportScope& scope,
                Anonymiser& anonymiser)
      : repository_(repository),
        scope_(scope),
        anonymiser_(anonymiser),
        trees_(repository, scope, anonymiser, pack_) {}

  Result<FilteredHistory> run() {
    FilteredHistory result;
    ReportHistory& history = result.history;
    result.coverage = VXS_TRY(describe_coverage());
    history.main = VXS_TRY(add_chain(scope_.main));
    history.main = VXS_TRY(add_end(history.main, result.coverage));
    history.failed = VXS_TRY(add_chain(scope_.failed));
    if (has_boundary_) history.shallow = root_;
    const store::FinishedPack finished = VXS_TRY(pack_.finish(hasher_));
    history.pack.append(finished.pack.bytes).append(finished.pack.checksum.raw());
    return result;
  }

 private:
  static constexpr std::int64_t kMicroseconds = 1'000'000;
  static constexpr std::string_view kUnknownChanges = "changes are unknown";
  static constexpr std::string_view kUnrecordedFailures =
      ", but may lack failed requests that the host did not record";

  Result<std::string> describe_coverage() const {
    auto first = VXS_TRY(reader::read_commit(repository_, scope_.main.commits.front()));
    if (scope_.failed.is_cut) {  // `main` may start earlier, with the base of a transaction.
      auto failed = VXS_TRY(reader::read_commit(repository_, scope_.failed.commits.front()));
      if (failed.message.newest_seq() > first.message.newest_seq()) first = std::move(failed);
    }
    std::string text =
        scope_.domains.empty()
            ? "all nodes"
            : fmt::format("only dom{}", fmt::join(std::views::keys(scope_.domains), ", dom"));
    if (scope_.domains.empty() && first.source().is_excerpt())
      text = fmt::format("only the nodes in a partial {}",
                         first.source().has_times() ? "log" : "dump");
    if (scope_.domains.empty() && store::is_vm_report(first.message.boot_id))
      text = "only some VMs";
    if (!first.source().has_times()) return text;
    const bool is_incomplete = VXS_TRY(has_omission_at(first.message.newest_seq()));
    // If the source is a report, its limits apply too. Its text is untrusted, and is not copied.
    const auto head_id = VXS_TRY(repository_.main_head());
    const auto head = VXS_TRY(reader::read_commit(repository_, head_id));
    const auto inherits = [&head](std::string_view limit) {
      return head.message.marker == store::kReportEndMarker &&
             head.message.reason.find(limit) != std::string_view::npos;
    };
    const auto format_time = [](std::int64_t us) {
      return reader::format_utc_time(us - us % kMicroseconds);
    };
    std::string end = format_time(scope_.end_us);
    // A report of 0.6.0 can end after its source did.
    if (inherits(kUnknownChanges) && (scope_.next.is_null() || scope_.next == head_id))
      end += fmt::format(" (the last {}; queries assume none)", kUnknownChanges);
    return fmt::format("{}, {} to {}{}", text, format_time(first.time_us), end,
                       is_incomplete || inherits(kUnrecordedFailures) ? kUnrecordedFailures : "");
  }

  /// The record of an omission also stands for later ones, so it may precede the report.
  Result<bool> has_omission_at(Seq start) const {
    const auto refusals = VXS_TRY(reader::find_omitted_refusals(
        repository_, {.after_seq = start, .up_to_seq = start}, "",
        [this](const reader::HistoryCommit& commit) {
          return scope_.has_domain(commit.message.domid().value_or(0), commit.message.newest_seq());
        }));
    reader::LogFilter filter;
    filter.after_seq = start;
    const auto attempts = VXS_TRY(reader::find_omitted_attempts(repository_, filter));
    return refusals.has_value() ||
           std::ranges::any_of(attempts, [&](const reader::OmittedAttempts& omitted) {
             return omitted.domid && scope_.has_domain(*omitted.domid, omitted.first_seq) &&
                    omitted.first_seq <= start;
           });
  }

  Result<store::ObjectId> add_chain(const ReportChain& chain) {
    const bool is_main = &chain == &scope_.main;
    store::ObjectId head;
    for (const store::ObjectId& id : chain.commits) {
      reader::HistoryCommit commit = VXS_TRY(reader::read_commit(repository_, id));
      if (head.is_null() && chain.is_cut) reduce_to_state(commit, reader::kBoundaryReason);
      if (chain.unrelated.contains(id)) {
        reduce_to_state(commit, "");
        commit.message.marker = "record watches";
      }
      has_boundary_ |= commit.is_boundary();
      std::vector<store::ObjectId> parents;
      if (!head.is_null()) parents.push_back(head);
      store::ObjectId base_tree;
      if (commit.is_merge()) {
        const auto transaction = VXS_TRY(reader::read_commit(repository_, commit.parents[1]));
        const auto base = VXS_TRY(parent_of(transaction));
        base_tree = base.tree;
        // The commits that the report omits do not change its trees. A merge whose base precedes
        // the report becomes an ordinary commit.
        const auto later = by_seq_.upper_bound(base.seq);
        if (later != by_seq_.begin() || !is_main) {
          const store::ObjectId new_base =
              later == by_seq_.begin() ? root_ : std::prev(later)->second;
          const store::ObjectId added = VXS_TRY(add_commit(transaction, {new_base}, base_tree));
          parents.push_back(added);
        }
      }
      head = VXS_TRY(add_commit(commit, parents, base_tree));
      if (root_.is_null()) root_ = head;
      if (is_main) by_seq_[commit.message.newest_seq()] = head;
      if (pack_.bytes() > kMaxReportPackBytes) return report_too_large();
    }
    return head;
  }

  /// Discards the change that a commit describes.
  static void reduce_to_state(reader::HistoryCommit& commit, std::string_view reason) {
    commit.message = {.after_seq = commit.message.newest_seq(),
                      .time_us = commit.time_us,
                      .reason = reason,
                      .boot_id = commit.message.boot_id};
    commit.parents.clear();
  }

  Result<reader::CommitHead> parent_of(const reader::HistoryCommit& commit) const {
    if (commit.parents.empty()) return reader::CommitHead{};
    return reader::read_commit_head(repository_, commit.parents.front());
  }

  Result<store::ObjectId> add_commit(const reader::HistoryCommit& commit,
                                     const std::vector<store::ObjectId>& parents,
                                     const store::ObjectId& base_tree) {
    const auto parent = VXS_TRY(parent_of(commit));
    const store::ObjectId tree = VXS_TRY(trees_.filter(commit.tree, commit.message.newest_seq()));
    const MessageTrees trees{{repository_, base_tree.is_null() ? parent.tree : base_tree},
                             {repository_, parent.tree},
                             {repository_, commit.tree}};
    const FilteredMessage message = filter_message(commit, trees, scope_, anonymiser_);
    boot_id_ = store::boot_id_trailer(message.text);
    return write_commit(commit, tree, parents, message);
  }

  /// Adds a marker with the coverage, and the time up to which silence is evidence.
  Result<store::ObjectId> add_end(const store::ObjectId& head, const std::string& coverage) {
    auto last = VXS_TRY(reader::read_commit(repository_, scope_.main.commits.back()));
    const std::string watches = VXS_TRY(read_later_watches(last));
    const store::ObjectId tree =
        VXS_TRY(trees_.filter(last.tree, last.message.newest_seq(), watches));
    last.time_us = scope_.end_us;
    last.committer_time = std::max(last.committer_time, scope_.end_us / kMicroseconds);
    const std::string marker = store::make_marker_message(
        store::kReportEndMarker, last.message.newest_seq(), last.time_us, boot_id_);
    auto message = store::CommitMessage::parse(marker);
    message.reason = coverage;
    return write_commit(last, tree, {head}, {message.format(), daemon_});
  }

  /// Returns the lines of the watch log between the last commit and the end of the period.
  Result<std::string> read_later_watches(const reader::HistoryCommit& last) const {
    const auto own =
        VXS_TRY(reader::TreeView(repository_, last.tree).read_file(store::kWatchLogFile));
    const auto header = store::WatchLogHeader::parse(own);
    std::string text;
    if (!header) return text;
    if (!scope_.next.is_null()) {
      const auto next = VXS_TRY(reader::read_commit_head(repository_, scope_.next));
      const reader::TreeView tree(repository_, next.tree);
      for (std::uint64_t number = header->parts;; ++number) {
        const std::string part = VXS_TRY(tree.read_file(store::watch_log_part_path(number)));
        if (part.empty()) break;
        text += part;
      }
      text += VXS_TRY(tree.read_file(store::kWatchLogFile));
    } else {  // Even for a copy, because the recipient does not trust the report either.
      const std::string pending =
          read_text(fmt::format("{}/{}", repository_.path(), store::kPendingWatchesFile))
              .value_or("");
      if (const auto file = verify_checksum(pending); file.is_verified()) text = file.contents;
    }
    const Seq written =
        std::max({header->start, store::last_watch_seq(own), last.message.newest_seq()});
    std::string lines;
    store::for_each_watch_line(text, [&](std::string_view line) {
      const auto event = store::WatchEvent::parse(line);
      if (event.seq > written && (scope_.next.is_null() || event.time_us <= scope_.end_us))
        event.append_to(lines);
    });
    return lines;
  }

  store::ObjectId write_commit(const reader::HistoryCommit& dates, const store::ObjectId& tree,
                               const std::vector<store::ObjectId>& parents,
                               const FilteredMessage& message) {
    std::string text;
    store::append_commit(text, {.tree = tree,
                                .parents = parents,
                                .author = message.author,
                                .author_time = dates.time_us / kMicroseconds,
                                .committer = daemon_,
                                .committer_time = dates.committer_time,
                                .latest_time = dates.latest_time,
                                .message = message.text});
    const store::ObjectId id = hasher_.hash(store::ObjectType::kCommit, text);
    pack_.add(id, store::ObjectType::kCommit, text);
    return id;
  }

  const reader::Repository& repository_;
  const ReportScope& scope_;
  Anonymiser& anonymiser_;
  store::PackBuilder pack_;
  store::ObjectHasher hasher_;
  TreeFilter trees_;
  std::string daemon_ = store::format_daemon_identity(kReportHost);
  std::string boot_id_;  ///< Of the commit that was added last.
  store::ObjectId root_;
  std::map<Seq, store::ObjectId> by_seq_;  ///< The new commits of `main`.
  bool has_boundary_ = false;
};

}  // namespace

tl::unexpected<Error> report_too_large() {
  return rejected("cannot write the report: it is too large", "name a VM, or use a later --since");
}

Result<FilteredHistory> filter_history(const reader::Repository& repository,
                                       const ReportScope& scope, Anonymiser& anonymiser) {
  return HistoryFilter(repository, scope, anonymiser).run();
}

}  // namespace vxs::tools
