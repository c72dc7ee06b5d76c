// What `vxs log` is asked for beyond a path and a time: --by, --op, --value, several paths,
// patterns.
#pragma once

#include <regex.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/history_reader/change_log.hh"
#include "store/history_reader/vm.hh"
#include "tools/vxs/context.hh"
#include "tools/vxs/options.hh"

namespace vxs::tools {

/// Validates the value of --op; "" is valid. Errors: kUsage, listing the valid values.
[[nodiscard]] reader::ReadResult<void> check_op(std::string_view op);

class LogMatch {
 public:
  /// `places`: paths or patterns (protocol/path_glob.hh), of which one has to fit; none: all do.
  /// Errors: as find_vm(); kUsage for an invalid --grep.
  [[nodiscard]] static reader::ReadResult<LogMatch> make(const reader::Repository& repository,
                                                         const LogOptions& options,
                                                         std::vector<Place> places);

  /// What commits that fit can be found by (LogFilter::wants). This object outlives the result.
  [[nodiscard]] std::vector<store::KeyTest> keys() const;

  /// Reads trees only where the commit does not list all that it did. Errors: kUnreadable.
  [[nodiscard]] reader::ReadResult<bool> matches(const reader::HistoryCommit& commit) const;

  /// The VM of --vm; nothing: there is none.
  [[nodiscard]] const std::optional<reader::VmLife>& about() const noexcept { return about_; }

 private:
  explicit LogMatch(const reader::Repository& repository) : repository_(&repository) {}
  [[nodiscard]] bool is_by(const reader::HistoryCommit& commit) const;
  [[nodiscard]] bool may_be_at(const store::CommitKey& key) const;
  [[nodiscard]] bool may_be_op(const store::CommitKey& key) const;
  [[nodiscard]] bool may_be_about(const store::CommitKey& key) const;
  /// Whether the commit is about the VM of --vm, or there is none.
  [[nodiscard]] reader::ReadResult<bool> is_about(const reader::HistoryCommit& commit) const;
  /// Whether --grep matches the subject, or the path or new value of a changed node.
  [[nodiscard]] reader::ReadResult<bool> matches_grep(const reader::HistoryCommit& commit) const;
  [[nodiscard]] bool is_at(std::string_view path, Seq seq) const;

  const reader::Repository* repository_;
  std::vector<Place> places_;
  std::string by_, op_, value_;
  std::optional<reader::VmLife> by_vm_, about_;
  std::shared_ptr<regex_t> grep_;  ///< null without --grep
};

}  // namespace vxs::tools
