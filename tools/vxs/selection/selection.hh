// Selects changes by VM, device, path, author, time and content. `vxs log` and `vxs top` share it.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "tools/vxs/commits/log_printer.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/selection/operands.hh"

namespace vxs::tools {

/// To list the selected changes, walk the history with filter() and keep the entries that satisfy
/// matches(). Copies are cheap.
class Selection {
 public:
  /// `repository` must outlive the result. Errors: kInvalid, kNotFound (an unknown VM or revision),
  /// kIo.
  [[nodiscard]] static Result<Selection> create(const reader::Repository& repository,
                                                const SelectionOptions& options);

  /// Returns the range, and the index predicates that preselect commits on `main` and `failed`.
  /// The predicates are valid as long as this selection is.
  [[nodiscard]] const reader::LogFilter& filter() const noexcept;

  /// Whether a commit in the range is selected. The removal of a node counts as a removal of each
  /// descendant that existed. A failed transaction also matches by the nodes that it read.
  /// Errors: kIo, kDamaged.
  [[nodiscard]] Result<bool> matches(const reader::HistoryCommit& commit) const;
  /// Whether the node at `path` belonged to the selected VM, device and paths at record `seq`.
  [[nodiscard]] bool contains(std::string_view path, Seq seq) const;

  /// Whether matches() accepts every commit.
  [[nodiscard]] bool is_range_only() const noexcept;
  /// Whether the user gave a path, VM or client.
  [[nodiscard]] bool has_subject() const noexcept;
  /// Whether the user gave VMs, but no device, path or client.
  [[nodiscard]] bool has_only_vms() const noexcept;
  /// Whether --op selects watches, so that no commit matches.
  [[nodiscard]] bool is_watches_only() const noexcept;
  /// Whether the user gave the start of the range.
  [[nodiscard]] bool has_start() const noexcept;
  /// Returns a path that has all selected nodes at or below it.
  [[nodiscard]] std::string_view root() const noexcept;

  /// Returns the message for an empty result: "no matching " and `noun` ("changes"), followed by
  /// the interpretation of any operand that the user may have meant differently.
  [[nodiscard]] std::string describe_empty(std::string_view noun) const;
  /// Returns this selection in the form that the printers take. `noun` is for describe_empty().
  [[nodiscard]] LogQuery query(std::string_view noun) const;
  /// Like query(), but adds the failed transactions and watches, unless --op or --value excludes
  /// them.
  [[nodiscard]] LogQuery full_query(std::string_view noun) const;

 private:
  class Matcher;
  explicit Selection(std::shared_ptr<const Matcher> matcher);

  std::shared_ptr<const Matcher> matcher_;
};

}  // namespace vxs::tools
