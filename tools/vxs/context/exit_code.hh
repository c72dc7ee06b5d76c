// Exit codes of vxs, as documented in vxs(1).
#pragma once

namespace vxs::tools {

inline constexpr int kExitOk = 0;
inline constexpr int kExitFailure = 1;      ///< No match, a failed check or a refused operation.
inline constexpr int kExitUsage = 2;        ///< The command line is invalid.
inline constexpr int kExitUnavailable = 3;  ///< The daemon, the history or a file is inaccessible.
inline constexpr int kExitInProgress = 4;   ///< `why`: nothing has failed, but the VM is waiting.
inline constexpr int kExitUnknown = 5;      ///< The source lacks what the answer depends on.

}  // namespace vxs::tools
