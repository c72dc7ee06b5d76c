// The set of paths that a transaction accessed. Used to predict whether a write would conflict with
// the transaction.
#pragma once

#include <set>
#include <span>
#include <string>
#include <string_view>

#include "transactions/branch.hh"

namespace vxs::daemon {

/// An immutable value that does not refer to the transaction's log after construction.
class ReadSet {
 public:
  explicit ReadSet(std::span<const transactions::LoggedOperation> log);

  /// Returns whether creating, writing or removing `path`, or changing its permissions, could
  /// change a reply within the transaction. Conservative: it may return true when there is no
  /// conflict. If a request also creates ancestors, pass the topmost of them.
  [[nodiscard]] bool may_conflict_with(std::string_view path) const;

 private:
  std::set<std::string, std::less<>> paths_;
  std::set<std::string, std::less<>> directories_;  ///< paths whose children were listed
};

}  // namespace vxs::daemon
