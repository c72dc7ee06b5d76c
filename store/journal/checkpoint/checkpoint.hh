// Writes and loads checkpoints. A checkpoint is a compact file that holds the full state at one
// sequence number (format: docs/internals/journal-format.md). It is written from a snapshot on a
// background thread, under a temporary name, and is then synced and renamed.
#pragma once

#include <string>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/format/checkpoint_meta.hh"
#include "store/journal/journal.hh"
#include "store/state/system_state.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// First phase of a checkpoint: writes and syncs `<directory>/checkpoint-<seq>.tmp`, which recovery
/// never loads. `snapshot` and `system` must both be the state immediately after record meta.seq.
/// May be called from any thread. Leaves no file behind on error.
[[nodiscard]] Result<void> prepare_checkpoint(Env& env, const std::string& directory,
                                              const CheckpointMeta& meta, const Tree& snapshot,
                                              const SystemState& system);
/// Second phase: renames the file to its final name and removes all older checkpoints except the
/// previous one. May be called from any thread. On error, the prepared file is removed, unless only
/// the directory sync failed, in which case it may already have its final name.
///
/// REQUIRES: record `seq` is durable (Journal::durable_seq()), because a checkpoint must never be
/// ahead of the journal.
[[nodiscard]] Result<void> publish_checkpoint(Env& env, const std::string& directory, Seq seq);
/// Removes the prepared file instead of publishing it.
void discard_checkpoint(Env& env, const std::string& directory, Seq seq);

/// Prepares and publishes a checkpoint. REQUIRES: the state is already durable.
[[nodiscard]] Result<void> write_checkpoint(Env& env, const std::string& directory,
                                            const CheckpointMeta& meta, const Tree& snapshot,
                                            const SystemState& system = {});

/// Writes a checkpoint to the empty `file`, without syncing it.
[[nodiscard]] Result<void> write_checkpoint(EnvFile& file, const CheckpointMeta& meta,
                                            const Tree& snapshot, const SystemState& system);

/// Replaces the contents of `tree` and `system` with the checkpoint at `path`. Uses bulk loading:
/// 600,000 nodes take well under a second. Verifies the CRC32C and the structure of every block. If
/// the file has no system state, `system` becomes empty.
///
/// Returns kDamaged for a corrupt file, and kRejected for an unknown format version or an
/// unknown section that must not be skipped. On error, `tree` and `system` are unchanged.
[[nodiscard]] Result<CheckpointMeta> load_checkpoint(Env& env, const std::string& path,
                                                     PermTable& perms, Tree& tree,
                                                     SystemState& system);
/// Loads a checkpoint from an open file. `path` is used in error messages.
[[nodiscard]] Result<CheckpointMeta> load_checkpoint(EnvFile& file, const std::string& path,
                                                     PermTable& perms, Tree& tree,
                                                     SystemState& system);
/// Loads only the tree, but still verifies the whole file.
[[nodiscard]] Result<CheckpointMeta> load_checkpoint(Env& env, const std::string& path,
                                                     PermTable& perms, Tree& tree);

}  // namespace vxs::store
