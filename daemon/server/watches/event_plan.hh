// Decides which watch events a guest's commit generates, before it generates any.
//
// A commit can change a thousand paths, and each colluding guest can have hundreds of watches on
// their ancestors, so the exact events can number millions. The plan counts them without listing
// them. Watchers keep their exact events while a budget for the whole commit lasts. Every other
// watch gets one event, for the deepest common ancestor of the paths that it would have reported.
// That path is within the watch's own path and depth, and is a prefix of a path that the watcher
// may read.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "daemon/server/connection/connection.hh"
#include "daemon/server/watches/watch_index.hh"

namespace vxs::daemon {

/// Limits the events of the watches that one commit fires repeatedly. Privileged watchers and the
/// author are served first, and then the watchers that need the least. One guest's watches
/// therefore cannot use up the budget of a more modest client.
struct EventBudget {
  std::size_t bytes = 0;  ///< paths and tokens, plus a fixed cost for each event
  ConnectionId author = 0;
};

struct EventPlan {
  struct Event {
    std::size_t position;  ///< that of the first changed path that the event stands for
    Connection* watcher;
    const store::Watch* watch;
    std::string_view path;  ///< absolute; points into a changed path
  };
  /// A watcher that did not fit into the budget.
  struct Coalesced {
    Connection* watcher;
    Outbox::CoalesceResult result;
  };
  std::vector<Event> events;  ///< by position, and then in the order of D10
  std::vector<Coalesced> coalesced;
};

/// Returns whether an unprivileged watcher may receive an event for the path at `position` (D8).
using MayRead = std::function<bool(const Connection& watcher, std::size_t position)>;

/// Plans the events of the watches on `paths` and their ancestors. `paths` are absolute, and in the
/// order in which they fire. Calls `may_read` at most twice for each watcher and path.
[[nodiscard]] EventPlan plan_events(std::span<const std::string_view> paths,
                                    const WatchIndex& index, const Connections& connections,
                                    const MayRead& may_read, EventBudget budget);

}  // namespace vxs::daemon
