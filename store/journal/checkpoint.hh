// Checkpoints: a compact file with the whole state at one Seq, written off-thread from a
// snapshot (docs/journal.md). Written to a temporary name, synced, renamed.
#pragma once

#include <string>

#include "store/env.hh"
#include "store/journal/checkpoint_place.hh"
#include "store/journal/journal.hh"
#include "store/system_state.hh"
#include "store/tree.hh"

namespace vxs::store {

struct CheckpointMeta {
  Seq seq = 0;
  std::int64_t time_us = 0;
  std::string boot_id;
  std::uint64_t starts = 0;
  ConnectionId last_connection = 0;
  bool clean_shutdown = false;
  HistoryMark history{};  ///< of the run that wrote it
  /// Of an orderly end: what guests' rings had on their way, in the daemon's own words
  /// (daemon/transport/saved_rings.hh). REQUIRES: at most kMaxRingsBytes.
  std::string rings{};
};
/// One block holds as much.
inline constexpr std::size_t kMaxRingsBytes = std::size_t{32} << 20;

/// First half of a checkpoint: writes and syncs `<place.directory>/checkpoint-<seq>.tmp`, which no
/// recovery looks at; where there is no room, a link to a file on `place.disk`. `snapshot` and
/// `system` (only read) are the state right after record meta.seq, both. Any thread. On an error no
/// file is left.
[[nodiscard]] IoResult<void> prepare_checkpoint(Env& env, const CheckpointPlace& place,
                                                const CheckpointMeta& meta, const Tree& snapshot,
                                                const SystemState& system);
/// Second half: gives the file its name and removes older checkpoints but the one before. Any
/// thread. Call it only when record `seq` is safe (Journal::safe_seq()): a checkpoint must not know
/// more than the journal. After an error the prepared file is gone, or (the directory could not be
/// synced) may have its name.
[[nodiscard]] IoResult<void> publish_checkpoint(Env& env, const CheckpointPlace& place, Seq seq);
/// Instead: removes the prepared file.
void drop_checkpoint(Env& env, const CheckpointPlace& place, Seq seq);

/// Both halves, for a state that is safe already.
[[nodiscard]] IoResult<void> write_checkpoint(Env& env, const CheckpointPlace& place,
                                              const CheckpointMeta& meta, const Tree& snapshot,
                                              const SystemState& system = {});

/// Loads one file into `tree` and `system` (bulk: 600k nodes well below one second). Every byte is
/// checked (CRC32C per block, structure); what they held goes. A file without system state
/// gives an empty `system`. A damaged file gives kDamaged and leaves both as they
/// were; a section that may not be skipped kUnsupportedVersion.
[[nodiscard]] tl::expected<CheckpointMeta, JournalError> load_checkpoint(
    Env& env, const std::string& path, PermTable& perms, Tree& tree, SystemState& system);
/// The tree alone; the rest is checked all the same.
[[nodiscard]] tl::expected<CheckpointMeta, JournalError> load_checkpoint(Env& env,
                                                                         const std::string& path,
                                                                         PermTable& perms,
                                                                         Tree& tree);

}  // namespace vxs::store
