// Detects lost updates. A transaction conflicts only if one of its replies would change, so it can
// commit although it replaces a concurrent change that it never read.
#pragma once

#include <deque>
#include <span>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/state/record.hh"
#include "store/tree/change.hh"
#include "transactions/branch.hh"
#include "transactions/head.hh"

namespace vxs::transactions {

/// The changes that one commit overwrites. A change is overwritten if all of these hold:
/// - another connection made it after the transaction started;
/// - it is the latest change to a node's value, permissions or existence;
/// - that property is different after the commit;
/// - the transaction did not read the property before modifying it.
///
/// A subtree that one commit created or removed is listed once. Not thread-safe.
class Overwrites {
 public:
  /// Replaces the list with the changes that `connection` overwrites if it commits `branch` by
  /// applying `changes` to `head`. Stops after about 0.5 ms of work.
  void find(const Head& head, const Branch& branch, ConnectionId connection,
            std::span<const store::Change> changes);

  /// Valid until the next find(). Within the limits of store::TransactionDetails.
  [[nodiscard]] std::span<const store::Overwrite> list() const noexcept { return list_; }
  /// True if a limit was reached, or if the author of a relevant change is no longer known.
  [[nodiscard]] bool is_incomplete() const noexcept { return is_incomplete_; }

 private:
  class Search;

  std::vector<store::Overwrite> list_;
  std::deque<std::string> paths_;  ///< storage for `list_`
  bool is_incomplete_ = false;
};

}  // namespace vxs::transactions
