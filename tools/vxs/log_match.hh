// Implements the filters of `vxs log` that LogFilter does not cover: --by, --op, --value, --vm,
// --grep, multiple paths and glob patterns.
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
  /// Creates a matcher. A commit must touch at least one of `paths`, which may be glob patterns
  /// (protocol/path_glob.hh); an empty list matches all commits. `repository` must outlive the
  /// matcher. Errors: those of find_vm(), and kUsage for an invalid --grep.
  [[nodiscard]] static reader::ReadResult<LogMatch> make(const reader::Repository& repository,
                                                         const LogOptions& options,
                                                         std::vector<Place> places);

  /// Returns index predicates that preselect candidate commits (see LogFilter::wants). The
  /// predicates refer to this object, which must outlive them.
  [[nodiscard]] std::vector<store::KeyTest> keys() const;

  /// Whether the commit passes all filters. Trees are read only if the commit message does not list
  /// every change in full. Errors: kUnreadable.
  [[nodiscard]] reader::ReadResult<bool> matches(const reader::HistoryCommit& commit) const;

  /// Returns the instance selected by --vm, or nullopt without that option.
  [[nodiscard]] const std::optional<reader::VmLife>& about() const noexcept { return about_; }

 private:
  explicit LogMatch(const reader::Repository& repository) : repository_(&repository) {}
  [[nodiscard]] bool is_by(const reader::HistoryCommit& commit) const;
  [[nodiscard]] bool may_be_at(const store::CommitKey& key) const;
  [[nodiscard]] bool may_be_op(const store::CommitKey& key) const;
  [[nodiscard]] bool may_be_about(const store::CommitKey& key) const;
  /// Whether the commit affects the VM selected by --vm. Always true without that option.
  [[nodiscard]] reader::ReadResult<bool> is_about(const reader::HistoryCommit& commit) const;
  /// Whether --grep matches the subject, or the path or new value of a changed node.
  [[nodiscard]] reader::ReadResult<bool> matches_grep(const reader::HistoryCommit& commit) const;
  [[nodiscard]] bool is_at(std::string_view path, Seq seq) const;

  const reader::Repository* repository_;
  std::vector<Place> places_;
  std::string by_, op_, value_;
  std::optional<reader::VmLife> by_vm_, about_;
  std::shared_ptr<regex_t> grep_;  ///< Null without --grep.
};

}  // namespace vxs::tools
