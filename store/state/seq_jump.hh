// The jump in sequence numbers that follows the loss of the journal (docs/reference/git-format.md,
// "Order and sequence numbers").
#pragma once

#include <cstdint>

#include "protocol/ids.hh"

namespace vxs::store {

/// The number of sequence numbers to skip past the end of the history when later records may have
/// been lost, so that their numbers are not reused.
inline constexpr Seq kSeqJump = Seq{1} << 32U;

struct SeqDistance {
  std::uint64_t records = 0;  ///< Without the skipped numbers.
  bool has_jump = false;      ///< If set, an unknown number of further records may have been lost.
};

/// Counts the records after `older`, up to and including `newer`.
[[nodiscard]] constexpr SeqDistance seq_distance(Seq older, Seq newer) noexcept {
  if (newer <= older) return {};
  // A jump can start slightly before `older`. Only `newer` itself is then known to exist.
  const Seq rest = (newer - older) % kSeqJump;
  return {.records = rest == 0 || rest >= kSeqJump / 2 ? 1 : rest,
          .has_jump = newer - older >= kSeqJump / 2};
}

}  // namespace vxs::store
