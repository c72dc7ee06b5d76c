// Serialisation of ring slots for the checkpoint written at a clean shutdown
// (docs/internals/journal-format.md, section 15). The supervisor exits with the daemon in that
// case, so the session area and all socket connections are lost, but guests keep running.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/session/session_area.hh"

namespace vxs::daemon {

struct SavedRings {
  std::string bytes;
  /// Number of rings omitted because they did not fit. The largest guest rings are omitted first,
  /// so that a guest cannot displace dom0 or another guest.
  std::size_t omitted = 0;
  /// Number of guest rings saved without their unread events to make space, largest first.
  std::size_t lost_events = 0;
};
/// Serialises the published state of every ring slot into at most `max_bytes` bytes. The rings must
/// be quiescent.
[[nodiscard]] SavedRings save_rings(const SessionArea& area, std::size_t max_bytes);

/// Recreates the saved slots in `area`, which must be empty, and returns how many were restored.
/// Rings for which the area has no capacity are skipped. If `bytes` is malformed, returns nullopt
/// and leaves the area empty.
[[nodiscard]] std::optional<std::size_t> restore_rings(std::string_view bytes, SessionArea& area);

}  // namespace vxs::daemon
