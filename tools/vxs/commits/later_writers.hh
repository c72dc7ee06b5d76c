// Finds the clients that changed a subtree after a revision, so that `vxs restore` does not undo
// unrelated changes.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/output/display.hh"

namespace vxs::tools {

/// The authors of all changes to a subtree after a revision. `vxs restore` undoes the changes of
/// the earliest author, and refuses to overwrite those of any other author.
class LaterWriters {
 public:
  static Result<LaterWriters> read(const reader::Repository& repository,
                                   const store::ObjectId& head, const std::string& path,
                                   Seq after_seq) {
    LaterWriters writers;
    reader::VmLabels labels(repository);
    reader::LogFilter filter;
    filter.path = path;
    filter.after_seq = after_seq;
    Result<void> diff_result;
    const auto result = reader::walk_log(repository, head, filter, [&](const auto& commit) {
      bool has_effect = commit.enclosing_range || commit.is_boundary();
      if (!has_effect) {  // The log also lists writes of the same value.
        diff_result = for_each_change(repository, commit, path, [&](const auto&) {
          has_effect = true;
          return false;
        });
        if (!diff_result) return false;
      }
      const reader::CommitRequests parsed = reader::parse_requests(commit);
      writers.has_unlisted_writes_ |=
          !parsed.complete || commit.is_boundary() || parsed.category == store::Op::kGap;
      const std::size_t index = writers.add(commit, labels);
      if (has_effect) writers.earliest_ = index;
      for (const auto& request : parsed.requests) {
        const bool is_write = request.op == store::Op::kWrite || request.op == store::Op::kCreate;
        if (is_write) writers.written_.insert(request.path);
        // Two hidden values look equal.
        if (!has_effect && !(is_write && store::is_incomplete_value(request.new_value))) continue;
        writers.last_change_.try_emplace(request.path, index);
        if (request.op == store::Op::kRm) writers.last_removal_.try_emplace(request.path, index);
      }
      if (!has_effect) return true;
      if ((parsed.complete && !commit.is_boundary()) || commit.enclosing_range) return true;
      diff_result = for_each_change(repository, commit, path, [&](const auto& change) {
        writers.last_change_.try_emplace(change.path, index);
        if (change.removed) writers.last_removal_.try_emplace(change.path, index);
        return true;
      });
      return diff_result.has_value();
    });
    if (!result || !diff_result)
      return tl::make_unexpected(result ? diff_result.error() : result.error());
    return writers;
  }

  /// Returns true unless the history shows that no client wrote to the node, even the same value.
  [[nodiscard]] bool may_have_written(const std::string& path) const {
    return has_unlisted_writes_ || written_.contains(path);
  }

  /// Returns the reason not to overwrite the existing node `path`, or "" if that is allowed.
  [[nodiscard]] std::string describe_conflict(const std::string& path) const {
    const auto last = last_change_.find(path);
    if (last == last_change_.end()) return "the node was changed later by an unknown client";
    return describe_conflict(last->second, "changed");
  }

  /// Returns the reason not to recreate the missing node `path`, or "" if that is allowed. A commit
  /// lists only the root of a removed subtree, so the ancestors are checked too. If no client
  /// removed the node, it was lost and may be recreated.
  [[nodiscard]] std::string describe_recreate_conflict(std::string_view path) const {
    std::optional<std::size_t> newest;
    for (; !path.empty(); path = path.substr(0, path.rfind('/'))) {
      const auto removed = last_removal_.find(path);
      if (removed == last_removal_.end()) continue;
      newest = std::min(newest.value_or(removed->second), removed->second);
    }
    return newest ? describe_conflict(*newest, "removed") : "";
  }

 private:
  struct Writer {
    Seq seq = 0;
    std::string label;  ///< "web1 (dom7)", "daemon", or a command name without its pid
    reader::CommitConnection connection;
    bool has_expired = false;  ///< stands for the unknown clients of a hole in the history
  };

  std::size_t add(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
    writers_.push_back({commit.seq(), commit_author(commit, labels), reader::connection_of(commit),
                        commit.is_boundary()});
    const Seq first_seq = writers_.back().connection.first_seq;
    const std::string_view started_by = commit.started_by();
    if (!started_by.empty())
      started_by_.emplace(first_seq == 0 ? commit.seq() : first_seq, started_by);
    return writers_.size() - 1;
  }

  [[nodiscard]] std::string describe_conflict(std::size_t index, std::string_view verb) const {
    if (writers_[index].has_expired)
      return fmt::format("the node was {} later, in history that is missing", verb);
    const std::string author = author_name(writers_[index]);
    if (author == author_name(writers_[earliest_.value_or(index)])) return {};
    return fmt::format("{} {} the node later, in #{}", author, verb, writers_[index].seq);
  }

  /// Returns a name such as "xl[7963]". It includes the pid, so two shells are different authors.
  [[nodiscard]] std::string author_name(const Writer& writer) const {
    if (writer.connection.command.empty()) return writer.label;
    const Seq first_seq = writer.connection.first_seq;
    const auto started_by = started_by_.find(first_seq == 0 ? writer.seq : first_seq);
    return escape_line_breaks(format_process(writer.connection, started_by == started_by_.end()
                                                                    ? std::string_view()
                                                                    : started_by->second));
  }

  std::vector<Writer> writers_;  ///< newest first
  /// The index in `writers_` of the earliest change that a restore can undo.
  std::optional<std::size_t> earliest_;
  std::set<std::string> written_;
  bool has_unlisted_writes_ = false;
  /// Started-By trailers, keyed by the first sequence number of the connection.
  std::map<Seq, std::string> started_by_;
  /// For each path, the index in `writers_` of its latest change.
  std::map<std::string, std::size_t, std::less<>> last_change_;
  /// For each path, the index in `writers_` of its latest removal.
  std::map<std::string, std::size_t, std::less<>> last_removal_;
};

}  // namespace vxs::tools
