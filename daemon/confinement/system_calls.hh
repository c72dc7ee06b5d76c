// The seccomp allow-lists.
#pragma once

#include <cstdint>

namespace vxs::confinement {

enum class Role : std::uint8_t { kDaemon, kHistoryWriter, kHistoryReader };

/// Makes every system call that `role` does not need fail with ENOSYS. Unlike EPERM, that error
/// makes a newer C library fall back to an older call. Requires no_new_privs. Returns false, and
/// changes nothing, if the kernel or the architecture is not supported.
[[nodiscard]] bool restrict_system_calls(Role role);

/// Makes a getrandom() that may block fail with ENOSYS, so that libraries use their fallback for
/// old kernels. Does nothing if seccomp is unavailable.
void reject_blocking_getrandom();

}  // namespace vxs::confinement
