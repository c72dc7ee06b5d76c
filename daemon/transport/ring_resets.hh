// Tracks the ring resets in the journal records that are replayed at start-up. The previous process
// may have crashed after writing such a record but before resetting the ring page.
#pragma once

#include <map>

#include "protocol/ids.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Maps each ring connection to its most recent reset. Not thread-safe.
class RingResets {
 public:
  /// Processes one replayed record; intended for store::ReplayHook. A ring is reset when its domain
  /// is introduced (F2), when it reconnects (A20), and when it is reintroduced (F3).
  void add(const store::ReplayedRecord& replayed);
  /// Removes and returns the sequence number of the connection's most recent reset, or 0 if none.
  [[nodiscard]] Seq take(ConnectionId connection);

 private:
  std::map<ConnectionId, Seq> latest_;
};

}  // namespace vxs::daemon
