// Writes and loads checkpoints. A checkpoint is a compact file that holds the full state at one
// sequence number (format: docs/internals/journal-format.md). It is written from a snapshot on a
// background thread, under a temporary name, and is then synced and renamed.
#pragma once

#include <string>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/checkpoint/checkpoint_location.hh"
#include "store/journal/journal.hh"
#include "store/state/system_state.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// Checkpoint contents other than the tree and the system state.
struct CheckpointMeta {
  Seq seq = 0;
  std::int64_t time_us = 0;
  std::string boot_id;
  std::uint64_t start_count = 0;
  ConnectionId last_connection = 0;
  bool clean_shutdown = false;
  HistoryMark history{};  ///< History state of the run that wrote the checkpoint.
  /// In-flight data of the guests' rings, saved at a clean shutdown. Opaque to the journal; the
  /// encoding is in daemon/transport/saved_rings.hh. REQUIRES: at most kMaxRingsBytes.
  std::string rings{};
};
/// Maximum size of CheckpointMeta::rings, which must fit in one block.
inline constexpr std::size_t kMaxRingsBytes = std::size_t{32} << 20;

/// First phase of a checkpoint: writes and syncs `<location.directory>/checkpoint-<seq>.tmp`, which
/// recovery never loads. If that directory is short of space, the name is a symbolic link to a file
/// in `location.overflow_directory`. `snapshot` and `system` must both be the state immediately
/// after record meta.seq. May be called from any thread. Leaves no file behind on error.
[[nodiscard]] Result<void> prepare_checkpoint(Env& env, const CheckpointLocation& location,
                                              const CheckpointMeta& meta, const Tree& snapshot,
                                              const SystemState& system);
/// Second phase: renames the file to its final name and removes all older checkpoints except the
/// previous one. May be called from any thread. On error, the prepared file is removed, unless only
/// the directory sync failed, in which case it may already have its final name.
///
/// REQUIRES: record `seq` is durable (Journal::durable_seq()), because a checkpoint must never be
/// ahead of the journal.
[[nodiscard]] Result<void> publish_checkpoint(Env& env, const CheckpointLocation& location,
                                              Seq seq);
/// Removes the prepared file instead of publishing it.
void discard_checkpoint(Env& env, const CheckpointLocation& location, Seq seq);

/// Prepares and publishes a checkpoint. REQUIRES: the state is already durable.
[[nodiscard]] Result<void> write_checkpoint(Env& env, const CheckpointLocation& location,
                                            const CheckpointMeta& meta, const Tree& snapshot,
                                            const SystemState& system = {});

/// Replaces the contents of `tree` and `system` with the checkpoint at `path`. Uses bulk loading:
/// 600,000 nodes take well under a second. Verifies the CRC32C and the structure of every block. If
/// the file has no system state, `system` becomes empty.
///
/// Returns kDamaged for a corrupt file, and kUnsupportedVersion for an unknown format version or an
/// unknown section that must not be skipped. On error, `tree` and `system` are unchanged.
[[nodiscard]] Result<CheckpointMeta> load_checkpoint(Env& env, const std::string& path,
                                                     PermTable& perms, Tree& tree,
                                                     SystemState& system);
/// Loads only the tree, but still verifies the whole file.
[[nodiscard]] Result<CheckpointMeta> load_checkpoint(Env& env, const std::string& path,
                                                     PermTable& perms, Tree& tree);

}  // namespace vxs::store
