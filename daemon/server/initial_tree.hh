// The initial contents of an empty store (conformance C7, C8).
#pragma once

#include "daemon/server/server.hh"
#include "store/base/result.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"

namespace vxs::daemon {

/// Returns the tree before any record is applied: only "/" and the two special nodes, all owned by
/// the domain `control`.
[[nodiscard]] store::Tree initial_tree(store::TreeStats& stats, store::PermTable& perms,
                                       DomId control = 0);

/// Commits the contents of a fresh store, so that they are recorded in the journal: /tool/xenstored
/// and the permissions of "/", `@introduceDomain` (n0) and `@releaseDomain` (n0 and readable by all
/// domains, C8). Returns the errors of Server::commit_daemon().
[[nodiscard]] Result<void, protocol::ErrorCode> commit_initial_tree(Server& server);

}  // namespace vxs::daemon
