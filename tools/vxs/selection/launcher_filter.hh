// Selects clients by what launched them: their parent process, systemd unit or login user.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/index/commit_keys.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"

namespace vxs::tools {

/// Only a connection's first commit names its launcher, so this looks that commit up.
class LauncherFilter {
 public:
  /// `text` is a unit such as "cron.service", a user name, "login=UID", or the escaped command of a
  /// parent. Returns null if it is none of them. A program that is itself a client does not stand
  /// for its children, so that xl does not select QEMU. `repository` must outlive the result.
  /// Unless `has_other_meaning`, reports a limit if expired commits may have named it as a parent.
  /// Errors: kIo.
  [[nodiscard]] static Result<std::shared_ptr<LauncherFilter>> resolve(
      const store::reader::Repository& repository, std::string_view text, bool has_other_meaning);

  explicit LauncherFilter(const store::reader::Repository& repository) : repository_(repository) {}

  /// Reports a limit if the history lacks the launcher of the commit's connection.
  [[nodiscard]] bool matches(const store::reader::HistoryCommit& commit);
  /// Whether every matching commit has a key that accepts() accepts.
  [[nodiscard]] bool is_indexed() const { return unit_.empty() && login_.empty(); }
  [[nodiscard]] bool accepts(const store::CommitKey& key) const {
    return key.kind == store::CommitKey::Kind::kProcess && child_keys_.contains(key.text);
  }

 private:
  [[nodiscard]] Result<void> find_children(std::string_view parent);
  [[nodiscard]] bool matches_trailer(std::string_view started_by) const;

  const store::reader::Repository& repository_;
  std::string parent_, unit_, login_;              ///< Empty if not selected.
  std::set<std::string, std::less<>> child_keys_;  ///< "pid=812" for each child of `parent_`.
  bool is_client_ = false;                         ///< The program has connections of its own.
  std::map<Seq, bool> connections_;                ///< By their first record.
};

}  // namespace vxs::tools
