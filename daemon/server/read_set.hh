// The read set of a transaction, as paths. It says whether a write could make the transaction fail.
#pragma once

#include <set>
#include <span>
#include <string>
#include <string_view>

#include "transactions/branch.hh"

namespace vxs::daemon {

/// A value. In doubt the answer is that it could.
class ReadSet {
 public:
  explicit ReadSet(std::span<const transactions::LoggedOperation> log);

  /// Could making, writing, removing or giving other permissions to `path` change an answer?
  [[nodiscard]] bool concerned_by(std::string_view path) const;

 private:
  std::set<std::string, std::less<>> paths_;
  std::set<std::string, std::less<>> directories_;  ///< whose children were listed
};

}  // namespace vxs::daemon
