// Identifies this build.
#pragma once

#include <string_view>

namespace vxs {

/// Returns the release and the commit that this program was built from, such as
/// "0.2.0+g931cefc3a1b2". ".dirty" is appended if the checkout had uncommitted changes. The commit
/// is omitted if it is unknown.
[[nodiscard]] std::string_view version() noexcept;

/// Every program also has its version, with a terminating NUL, in an ELF note of this name.
inline constexpr char kVersionNoteName[] = "vxs-version";

}  // namespace vxs
