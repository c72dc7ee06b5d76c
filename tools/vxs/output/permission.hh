// Permission errors, which are recognised by Error::code.
#pragma once

#include <optional>
#include <string>

#include "store/base/result.hh"

namespace vxs::tools {

/// True if `error` is EACCES or EPERM.
[[nodiscard]] bool is_permission_error(const Error& error);

/// Gives a permission error the hint "run as root", unless this process is root.
[[nodiscard]] Error with_permission_hint(Error error);

/// Returns an error if this user lacks permission to read `path`. Other failures, such as a
/// missing file, are ignored.
[[nodiscard]] std::optional<Error> read_permission_error(const std::string& path);

}  // namespace vxs::tools
