// A connection as the state stream has it, and as a slot of the session area has it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/session/session_slot.hh"
#include "store/migration/live_connection.hh"

namespace vxs::swap {

/// Puts what is on its way into a slot that was just opened: input that was not handled, output
/// that was not sent, from the middle of a frame if one was sent in part. Its transactions ended
/// with the daemon before; ids begin at `next_tx`. False: more than a slot holds (the input of a
/// client that keeps the limits of the protocol always fits), or no memory.
[[nodiscard]] bool fill_slot(const store::migration::LiveConnection& from, TxId next_tx,
                             daemon::SessionSlot& slot);

/// The other way: what is published in a slot. It names no descriptor and no port.
[[nodiscard]] store::migration::LiveConnection read_slot(const daemon::SessionSlot& slot);

/// A reply that was not sent whole is longer than the protocol allows (large-directory-replies).
/// The stream cannot say how much of it is missing, and no C daemon takes it.
[[nodiscard]] bool owes_long_reply(const daemon::SessionSlot& slot);

/// `rest` is the end of a frame whose beginning was sent and is unknown. Returns 1 to 16 bytes that
/// make a frame together with it. REQUIRES: 0 < rest.size() < 4112.
[[nodiscard]] std::string missing_front(std::string_view rest);

}  // namespace vxs::swap
