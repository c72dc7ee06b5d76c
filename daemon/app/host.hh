// The host's name and boot.
#pragma once

#include <string>

namespace vxs::daemon {

/// /proc/sys/kernel/random/boot_id, or "unknown". The first call reads it.
[[nodiscard]] const std::string& boot_id();
/// gethostname(), or "localhost".
[[nodiscard]] std::string host_name();
[[nodiscard]] int process_id();
/// False also if that is unknown.
[[nodiscard]] bool on_one_file_system(const std::string& path, const std::string& other);

}  // namespace vxs::daemon
