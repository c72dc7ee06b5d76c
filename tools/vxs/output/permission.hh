// Permission errors. Every layer below vxs reports a failed system call as "<context>: <strerror>",
// so these errors are recognised in one place, by their text.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace vxs::tools {

/// True if `message` reports EACCES or EPERM.
[[nodiscard]] bool is_permission_error(std::string_view message);

/// Rewords EACCES and EPERM as "permission denied; run as root", unless this process is root.
[[nodiscard]] std::string with_permission_hint(std::string message);

/// Returns an error message if this user lacks permission to read `path`. Other failures, such as a
/// missing file, are ignored.
[[nodiscard]] std::optional<std::string> read_permission_error(const std::string& path);

}  // namespace vxs::tools
