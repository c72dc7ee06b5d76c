// Finds the clients that changed a subtree after a revision, so that `vxs restore` does not undo
// unrelated changes.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/history_reader/main_line.hh"
#include "store/history_reader/requests.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/life_text.hh"

namespace vxs::tools {

/// The authors of all changes to a subtree after a revision. `vxs restore` undoes the changes of
/// the earliest author, and refuses to overwrite those of any other author.
class Writers {
 public:
  static reader::ReadResult<Writers> read(const reader::Repository& repository,
                                          const store::ObjectId& head, const std::string& path,
                                          Seq after) {
    Writers writers;
    reader::VmLabels labels(repository);
    reader::LogFilter filter;
    filter.path = path;
    filter.after_seq = after;
    reader::ReadResult<void> listed;
    const auto done = reader::walk_log(repository, head, filter, [&](const auto& entry) {
      const std::size_t number = writers.add(entry.commit, labels);
      const reader::CommitRequests said = reader::requests_of(entry.commit);
      for (const auto& request : said.requests) {
        writers.last_.try_emplace(request.path, number);
        if (request.op == "rm") writers.removed_.try_emplace(request.path, number);
      }
      if (said.complete || entry.commit.fold) return true;
      listed = commit_changes(repository, entry.commit, path, [&](const auto& change) {
        writers.last_.try_emplace(change.path, number);
        if (change.removed) writers.removed_.try_emplace(change.path, number);
        return true;
      });
      return listed.has_value();
    });
    if (!done || !listed) return tl::make_unexpected(done ? listed.error() : done.error());
    return writers;
  }

  /// Returns the reason not to overwrite the existing node `path`, or "" if that is allowed.
  [[nodiscard]] std::string objection(const std::string& path) const {
    const auto last = last_.find(path);
    if (last == last_.end()) return "the node was changed later by an unknown client";
    return objection(last->second, "changed");
  }

  /// Returns the reason not to recreate the missing node `path`, or "" if that is allowed. A commit
  /// lists only the root of a removed subtree, so the ancestors are checked too. If no client
  /// removed the node, it was lost and may be recreated.
  [[nodiscard]] std::string objection_to_return(std::string_view path) const {
    std::optional<std::size_t> newest;
    for (; !path.empty(); path = path.substr(0, path.rfind('/'))) {
      const auto removed = removed_.find(path);
      if (removed == removed_.end()) continue;
      newest = std::min(newest.value_or(removed->second), removed->second);
    }
    return newest ? objection(*newest, "removed") : "";
  }

 private:
  struct Writer {
    Seq seq = 0;
    std::string vm;  ///< "web1 (dom7)", "daemon", or a command name without its pid
    reader::CommitConnection connection;
  };

  std::size_t add(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
    writers_.push_back({commit.seq(), who_did(commit, labels), reader::connection_of(commit)});
    const Seq first = writers_.back().connection.first_seq;
    const std::string_view starter = commit.trailer("Started-By");
    if (!starter.empty()) starters_.emplace(first == 0 ? commit.seq() : first, starter);
    return writers_.size() - 1;
  }

  [[nodiscard]] std::string objection(std::size_t number, std::string_view did) const {
    const std::string who = name(writers_[number]);
    if (who == name(writers_.back())) return {};
    return fmt::format("{} {} the node later, in #{}", who, did, writers_[number].seq);
  }

  /// Returns a name such as "xl[7963]". It includes the pid, so two shells are different authors.
  [[nodiscard]] std::string name(const Writer& writer) const {
    if (writer.connection.command.empty()) return writer.vm;
    const Seq first = writer.connection.first_seq;
    const auto starter = starters_.find(first == 0 ? writer.seq : first);
    return on_one_line(process_of(
        writer.connection, starter == starters_.end() ? std::string_view() : starter->second));
  }

  std::vector<Writer> writers_;  ///< newest first
  /// Started-By trailers, keyed by the first sequence number of the connection.
  std::map<Seq, std::string> starters_;
  /// For each path, the index in `writers_` of its latest change.
  std::map<std::string, std::size_t, std::less<>> last_;
  /// For each path, the index in `writers_` of its latest removal.
  std::map<std::string, std::size_t, std::less<>> removed_;
};

}  // namespace vxs::tools
