// Implements the filters of `vxs log` that LogFilter does not cover: --by, --op, --value, --vm,
// --grep, multiple paths and glob patterns.
#pragma once

#include <regex.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/vm.hh"
#include "store/history/reader/vm_nodes.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Validates the value of --op; "" is valid. Errors: kInvalid, listing the valid values.
[[nodiscard]] Result<void> check_op(std::string_view op);

class LogMatcher {
 public:
  /// An empty string matches all commits.
  struct Criteria {
    std::string vm;             ///< select changes related to this VM
    std::string by, op, value;  ///< filter by author, operation and new value
    std::string grep;           ///< a POSIX extended regular expression
    bool ignore_case = false;   ///< applies to `grep`
  };

  /// Creates a matcher. A commit must touch at least one of `paths`, which may be glob patterns
  /// (protocol/path_glob.hh); an empty list matches all commits. `repository` must outlive the
  /// matcher. Errors: those of find_vm(), and kInvalid for an invalid --grep.
  [[nodiscard]] static Result<LogMatcher> create(const reader::Repository& repository,
                                                 const Criteria& criteria,
                                                 std::vector<ResolvedPath> paths);

  /// Returns index predicates that preselect candidate commits (see LogFilter::key_filters). The
  /// predicates refer to this object, which must outlive them.
  [[nodiscard]] std::vector<store::KeyPredicate> index_predicates() const;

  /// Whether the commit passes all filters. Trees are read only if the commit message does not list
  /// every change in full. Errors: kIo, kDamaged.
  [[nodiscard]] Result<bool> matches(const reader::HistoryCommit& commit) const;

  /// Returns the instance selected by --vm, or nullopt without that option. Its range includes the
  /// clean-up that follows the removal of its domain path.
  [[nodiscard]] const std::optional<reader::DomainInstance>& selected_vm() const noexcept {
    return selected_vm_;
  }

 private:
  explicit LogMatcher(const reader::Repository& repository) : repository_(&repository) {}
  [[nodiscard]] bool matches_author(const reader::HistoryCommit& commit) const;
  [[nodiscard]] bool key_may_match_path(const store::CommitKey& key) const;
  [[nodiscard]] bool key_may_match_op(const store::CommitKey& key) const;
  [[nodiscard]] bool key_may_match_vm(const store::CommitKey& key) const;
  /// Whether the commit affects the VM selected by --vm. Always true without that option.
  [[nodiscard]] Result<bool> matches_vm(const reader::HistoryCommit& commit) const;
  /// Whether --grep matches the subject, or the path or new value of a changed node.
  [[nodiscard]] Result<bool> matches_grep(const reader::HistoryCommit& commit) const;
  [[nodiscard]] bool matches_path(std::string_view path, Seq seq) const;

  const reader::Repository* repository_;
  std::vector<ResolvedPath> paths_;
  std::string by_, op_, value_;
  std::optional<reader::DomainInstance> by_vm_, selected_vm_;
  std::optional<reader::VmNodes> vm_nodes_;  ///< Set together with `selected_vm_`.
  std::shared_ptr<regex_t> grep_;            ///< Null without --grep.
};

}  // namespace vxs::tools
