#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "protocol/ids.hh"
#include "store/state/record.hh"

namespace vxs::store {

/// Checkpoint contents other than the tree and the system state.
struct CheckpointMeta {
  Seq seq = 0;
  std::int64_t time_us = 0;
  std::string boot_id;
  std::uint64_t start_count = 0;
  ConnectionId last_connection = 0;
  bool clean_shutdown = false;
  bool is_imported = false;  ///< The state came from another daemon and has no records.
  HistoryMark history{};     ///< History state of the run that wrote the checkpoint.
  /// In-flight data of the guests' rings, saved at a clean shutdown. Opaque to the journal; the
  /// encoding is in daemon/transport/saved_rings.hh. REQUIRES: at most kMaxRingsBytes.
  std::string rings{};
};
/// Maximum size of CheckpointMeta::rings, which must fit in one block.
inline constexpr std::size_t kMaxRingsBytes = std::size_t{32} << 20;

}  // namespace vxs::store
