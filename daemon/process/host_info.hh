// Queries about the host and the current process.
#pragma once

#include <string>

namespace vxs::daemon {

/// Returns the contents of /proc/sys/kernel/random/boot_id, or "unknown". Cached on first use.
[[nodiscard]] const std::string& boot_id();
/// Returns the result of gethostname(), or "localhost" if there is none.
[[nodiscard]] std::string host_name();
[[nodiscard]] int process_id();

}  // namespace vxs::daemon
