// The pool's latest forced releases. etcd and every host keep the list, so that the restore of an
// older backup cannot make a released image valid again. These functions do no I/O.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>

namespace vxs::replication {

/// One run of `vxs pool release`.
struct ForcedRelease {
  static constexpr const char* kAllDisks = "*";

  std::uint64_t number = 0;   ///< orders the list
  std::string generation_id;  ///< the generation in which it ran
  std::string host, disk;

  [[nodiscard]] bool covers(const std::string& other) const {
    return disk == kAllDisks || disk == other;
  }
  friend auto operator<=>(const ForcedRelease&, const ForcedRelease&) = default;
};
using ReleaseList = std::set<ForcedRelease>;
inline constexpr std::size_t kMaxListedReleases = 100;

/// Returns up to kMaxListedReleases elements of both lists. It drops the oldest releases of the
/// hosts that have the most.
[[nodiscard]] ReleaseList merge_releases(ReleaseList list, const ReleaseList& other);

/// The text has one line per release. The parser skips malformed lines.
[[nodiscard]] std::string format_releases(const ReleaseList& list);
[[nodiscard]] ReleaseList parse_releases(std::string_view text);

}  // namespace vxs::replication
