// The first half of a fetch: removes everything from a copy that contradicts a manifest.
//
// Invariants:
// - Only an original, or the more recent of two conflicting copies, can make a copy forget a
//   deletion or a rule. Any other source only adds to them.
// - Diverged commits are kept as an earlier copy, except as CopyOptions::is_ha_store describes.
// - A new rule is recorded only after the epochs that the original has not scanned are redacted.
#pragma once

#include <cstdint>

#include "replication/copies/worker/source.hh"

namespace vxs::replication::copy_worker {

enum class SourceStatus : std::uint8_t {
  kCurrent,   ///< The source has all changes that the copy has.
  kBehind,    ///< It is an older copy, which may still fill holes.
  kUnusable,  ///< It is a copy from before a redaction, or of a replaced history.
};

/// Applies the source's deletions, rules and missing periods, and rewinds or sets aside commits
/// that have diverged. Afterwards, Progress::sizes lists the epochs that may be fetched.
[[nodiscard]] Result<SourceStatus> reconcile(Copy& copy, Source& source, bool is_ha_store);

}  // namespace vxs::replication::copy_worker
