// Computes the paths for which a commit fires watches, and their order (conformance D4..D13). All
// functions append their results to `out`.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "store/state/record.hh"
#include "store/tree/change.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"
#include "transactions/operation.hh"

namespace vxs::transactions {

/// A path for which watches fire. `path` points into the commit's changes.
struct FiredPath {
  std::string_view path;
  /// True if the node existed and is removed with its subtree. Watches registered on removed
  /// descendants then fire too (D5, D6).
  bool removed = false;
  /// The event order for a removal: descendants first, as outside a transaction (D5), or the root
  /// of the subtree first (D11).
  bool children_first = false;
  /// True if a transaction created the node and may have removed it again. Watches fire only if it
  /// exists after the commit (D13).
  bool may_be_transient = false;
  /// The node's permissions before the change (D7, D8). Empty if the node did not exist, and
  /// for a single WRITE, which cannot change them.
  store::PermRef old_perms;
};

/// Handles a request outside a transaction. Reports the path that the request named, once, but not
/// implicitly created ancestors. `before` is the tree before the changes.
void fired_by_request(const store::Tree& before, std::span<const store::Change> changes,
                      std::vector<FiredPath>& out);

/// Handles a transaction. Reports each explicitly named path once, in the order in which the
/// transaction first accessed them (D11). `before` is the head before the changes.
void fired_by_transaction(const store::Tree& before, std::span<const store::Change> changes,
                          std::span<const LoggedOperation> log, std::vector<FiredPath>& out);

/// Handles a replayed journal record. Reports the same paths as the original commit. The order may
/// differ for a transaction: the record does not contain its reads, so paths are ordered by their
/// first change. `before` is the tree before the record.
void fired_by_record(const store::Tree& before, const store::CommitRecord& record,
                     std::vector<FiredPath>& out);

}  // namespace vxs::transactions
