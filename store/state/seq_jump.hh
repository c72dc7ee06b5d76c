// The jump in sequence numbers that follows the loss of the journal (docs/reference/git-format.md,
// "Order and sequence numbers").
#pragma once

#include "protocol/ids.hh"

namespace vxs::store {

/// The number of sequence numbers to skip past the end of the history when later records may have
/// been lost, so that their numbers are not reused.
inline constexpr Seq kSeqJump = Seq{1} << 32U;

}  // namespace vxs::store
