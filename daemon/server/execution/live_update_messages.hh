// Live-update reply texts that are shared between files.
#pragma once

namespace vxs::daemon {

/// The reply of C xenstored (4.21 and later) if it cannot write the requested state stream version.
/// vxenstored also uses it if the new binary cannot read that version (H4).
inline constexpr const char* kVersionNotSupported = "Migration stream version not supported.";

}  // namespace vxs::daemon
