// Converts a connection's buffered data between the state stream and a session slot.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/session/session_slot.hh"
#include "store/migration/live_connection.hh"

namespace vxs::swap {

/// Copies a connection's unprocessed input and unsent output into a newly opened slot. The output
/// may start in the middle of a frame. Open transactions are not carried over, and new transaction
/// IDs start at `next_tx`. Returns false if the data does not fit in the slot or memory is
/// exhausted. The input of a client that respects the protocol limits always fits.
[[nodiscard]] bool fill_slot(const store::migration::LiveConnection& from, TxId next_tx,
                             daemon::SessionSlot& slot);

/// The inverse of fill_slot(). Returns the published contents of a slot, without a descriptor or
/// port.
[[nodiscard]] store::migration::LiveConnection read_slot(const daemon::SessionSlot& slot);

/// Returns true if the slot has an incompletely sent reply that exceeds the protocol's maximum
/// payload (see --large-directory-replies). The state stream cannot represent the unsent length of
/// such a reply, and C xenstored does not accept it.
[[nodiscard]] bool has_oversized_reply(const daemon::SessionSlot& slot);

/// Synthesises the start of a partially sent frame, of which only the tail `rest` is known. Returns
/// 1 to 16 bytes that form a valid frame when prepended to `rest`. Requires 0 < rest.size() < 4112.
[[nodiscard]] std::string synthesise_frame_prefix(std::string_view rest);

}  // namespace vxs::swap
