// Compares two versions of the tree along the path of a request, to rule out a transaction conflict
// or to find its cause.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/tree/tree.hh"
#include "transactions/head.hh"
#include "transactions/operation.hh"

namespace vxs::transactions {

/// Describes why a transaction cannot commit: the request whose reply would change, its path, and
/// the commit that caused the change.
struct Conflict {
  std::string path;
  OperationKind request = OperationKind::kRead;
  Seq blocking_seq = 0;  ///< 0 if unknown (before a restart, or too many changes ago)
  DomId blocking_domid = kDomIdInvalid;  ///< author of that commit; kDomIdInvalid if unknown
  /// Set by find_name_conflict(). No reply would change, and `path` is the other domain's name.
  bool is_duplicate_name = false;
};

/// A fast check, in O(path components), that avoids a replay. Returns true if all state that can
/// affect the reply to `operation` is equal in both versions. A false result is inconclusive and
/// requires a replay. `base` and `head` must be versions of the same store.
///
/// If both versions share an ancestor of the node, sets `*shared_subtree` to its path with a
/// trailing slash. The result is then also true for every other path with that prefix.
[[nodiscard]] bool inputs_unchanged(const store::Tree& base, const store::Tree& head,
                                    const Operation& operation,
                                    std::string_view* shared_subtree = nullptr);

/// Identifies the commit since `base` that changed the reply to `caller`'s `operation` on the head.
/// REQUIRES: `operation` is part of an element of `log`.
[[nodiscard]] Conflict blame(const store::Tree& base, Seq base_seq, const Head& head,
                             const Caller& caller, std::span<const LoggedOperation> log,
                             const Operation& operation);

/// Returns a conflict if `changes` write a domain's name that a privileged client has given to
/// another domain since `start_seq`. libxl checks that a name is unused outside the transaction
/// that writes it, and repeats the check only after EAGAIN.
[[nodiscard]] std::optional<Conflict> find_name_conflict(std::span<const store::Change> changes,
                                                         Seq start_seq, const Head& head);

}  // namespace vxs::transactions
