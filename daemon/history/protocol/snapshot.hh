// The full state at one record, which the processes exchange as a checkpoint in a memory file.
#pragma once

#include <cstdint>

#include "protocol/ids.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"
#include "store/state/system_state.hh"
#include "store/tree/tree.hh"

namespace vxs::daemon::history {

struct Snapshot {
  store::Tree tree;
  Seq seq = 0;
  std::int64_t time_us = 0;
  store::SystemState system{};
};

/// Returns a new memory file that holds `snapshot`. May be called on any thread.
[[nodiscard]] Result<Descriptor> create_snapshot_file(const Snapshot& snapshot);
/// Replaces the contents of `file` with `snapshot`.
[[nodiscard]] Result<void> write_snapshot(const Descriptor& file, const Snapshot& snapshot);
/// Reads `file` and verifies its checksums and structure. `stats` and `perms` must outlive the
/// result. Errors: kIo, kDamaged, kRejected.
[[nodiscard]] Result<Snapshot> read_snapshot(const Descriptor& file, store::TreeStats& stats,
                                             store::PermTable& perms);

}  // namespace vxs::daemon::history
