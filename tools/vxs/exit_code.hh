// Exit codes of vxs, as documented in vxs(1).
#pragma once

namespace vxs::tools {

inline constexpr int kExitOk = 0;
inline constexpr int kExitFinding = 1;     ///< Nothing was found, or a check found a problem.
inline constexpr int kExitUsage = 2;       ///< The command line is invalid.
inline constexpr int kExitUnreadable = 3;  ///< The state or the history cannot be read.

}  // namespace vxs::tools
