// The first half of a fetch: removes everything from a copy that contradicts a manifest.
#pragma once

#include <cstdint>

#include "replication/copies/worker/source.hh"

namespace vxs::store::copies {

/// The policies of replication::CopyOptions.
struct FollowPolicy {
  bool converges = false;
  Rules required_rules{};
};

enum class Standing : std::uint8_t {
  kCurrent,  ///< The source has all changes that the copy has.
  kBehind,   ///< It is an older copy, which may still fill holes.
  kUseless,  ///< It is a copy from before a redaction, or of a replaced history.
};

/// Applies the source's deletions, rules and missing periods, and rewinds or sets aside commits
/// that have diverged. Afterwards, Progress::sizes lists the epochs that may be fetched.
[[nodiscard]] Result<Standing> reconcile(Copy& copy, Source& source, const FollowPolicy& policy);

}  // namespace vxs::store::copies
