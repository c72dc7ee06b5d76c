// Applies the daemon's rules for firing watches (conformance D1..D19) to a recorded change.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/watch_log.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Returns true if `watch` covers a change to `path`, regardless of permissions (D1, D2, D18).
[[nodiscard]] bool watch_covers(const store::WatchEvent& watch, std::string_view path);
/// Returns true if `watch` is on `path` or on one of its descendants.
[[nodiscard]] bool watch_is_within(const store::WatchEvent& watch, std::string_view path);

/// Returns false for failed attempts, snapshots and other commits that cannot fire a watch.
[[nodiscard]] bool can_fire_watches(const reader::HistoryCommit& commit);

struct WatchMatch {
  store::WatchEvent watch;
  std::string first_path{};  ///< The first changed path that matched.
  std::size_t path_count = 0;
};
struct WatchMatches {
  std::vector<WatchMatch> matches;
  std::vector<WatchMatch> denied;  ///< They cover only changes that their client cannot read.
  std::vector<std::string> notes;  ///< The reasons why `matches` may be inexact.
};

/// Returns the watches that matched `commit`, which is on `main` or is one record of such a commit.
/// `events` are those that were in effect. REQUIRES: can_fire_watches(). Errors: kIo, kDamaged.
[[nodiscard]] Result<WatchMatches> match_watches(const reader::Repository& repository,
                                                 const reader::HistoryCommit& commit,
                                                 std::span<const store::WatchEvent> events);

}  // namespace vxs::tools
