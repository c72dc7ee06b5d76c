// Read-only recovery for tools. Loads the state from a journal directory as the daemon would at
// start-up, but modifies nothing, so it can be used while the daemon is running.
#pragma once

#include <string>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// Loads the state after record report.last_seq into `tree` and report.system, even if it is from
/// another boot. On entry, `tree` must be the initial tree. Sets report.is_fresh if there is no
/// state or the directory does not exist.
///
/// Records that a running daemon appends during the call may or may not be included. If the daemon
/// removes a file during the call, the call can fail and should be retried. Errors are those of
/// open_journal(). Damage is always an error, and the message gives its location.
[[nodiscard]] Result<void> load_state(Env& env, const std::string& directory,
                                      const std::string& boot_id, PermTable& perms, Tree& tree,
                                      RecoveryReport& report);

}  // namespace vxs::store
