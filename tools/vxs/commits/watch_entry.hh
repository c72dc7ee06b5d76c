// A change to a client's watches, as an entry of `vxs log` and `vxs show`.
#pragma once

#include <string>

#include "store/history/reader/watches.hh"
#include "tools/vxs/commits/matching_watches.hh"

namespace vxs::tools {

struct WatchEntry {
  reader::WatchChange change;
  std::string author{}, client{};  ///< As commit_author() and commit_client() return them.

  [[nodiscard]] static WatchEntry create(reader::WatchChange change, WatchFormatter& formatter);

  /// Returns "watch /a" or "unwatch /a and 2 more (disconnected)".
  [[nodiscard]] std::string describe() const;
  /// Returns a "watch_change" object and a newline.
  [[nodiscard]] std::string json() const;
};

/// Prints the change to watches in record `seq`. Returns false if there is none. Errors: kIo,
/// kDamaged.
[[nodiscard]] Result<bool> print_watch_details(Context& context,
                                               const reader::Repository& repository, Seq seq);

}  // namespace vxs::tools
