// Opens a journal: runs recovery, cleans up the directory and starts a new segment.
#pragma once

#include <memory>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// Opens or creates the journal in options.directory and recovers the state into `tree` and
/// report.system, by loading the newest valid checkpoint and replaying the records after it. On
/// entry, `tree` must be the initial tree. It is left unchanged if there is nothing to recover, or
/// if the state is from another boot and restore_on_reboot is false. New sequence numbers are
/// greater than any found in the directory.
///
/// - To start from an external state, first write it to an empty directory with write_checkpoint().
/// - If no segment can be created (the tmpfs is full or read-only), the state is still recovered,
///   but the journal is failing().
/// - The caller must hold the lock on the directory. This is not checked.
/// - `env`, `perms` and the objects that `tree` refers to must outlive the journal.
[[nodiscard]] Result<std::unique_ptr<Journal>> open_journal(Env& env, const JournalOptions& options,
                                                            PermTable& perms, Tree& tree,
                                                            RecoveryReport& report,
                                                            const ReplayHook& replay = {});

/// Returns a journal that rejects every record with `failure`, for serving a state that could not
/// be written to the directory. The journal is damaged(), reports `last_seq`, and performs no I/O.
[[nodiscard]] std::unique_ptr<Journal> make_read_only_journal(Env& env,
                                                              const JournalOptions& options,
                                                              Seq last_seq, Error failure);

}  // namespace vxs::store
