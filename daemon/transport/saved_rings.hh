// The slots of rings as bytes: what an orderly end leaves in its checkpoint (docs/journal.md,
// section 15). The supervisor ends with the daemon then, and the session area with it; sockets end
// too, but guests stay.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/session/session_area.hh"

namespace vxs::daemon {

struct SavedRings {
  std::string bytes;
  /// Rings that did not fit: the guests' largest ones, so that no guest can displace another or
  /// dom0.
  std::size_t left_out = 0;
  /// Guests' rings that were saved without their unread events, largest first, to make room.
  std::size_t lost_events = 0;
};
/// Returns the published part of each ring's slot, in at most `most` bytes. Rings must be at rest.
[[nodiscard]] SavedRings save_rings(const SessionArea& area, std::size_t most);

/// Opens slots with the same contents in an area that has none; how many. Nothing: `bytes` are no
/// such thing, and the area has no slots. Where it has no room for all, the rest has none.
[[nodiscard]] std::optional<std::size_t> restore_rings(std::string_view bytes, SessionArea& area);

}  // namespace vxs::daemon
