// Identifies this build.
#pragma once

#include <cstring>
#include <string>
#include <string_view>

#include "store/base/result.hh"

namespace vxs {

/// Returns the release and the commit that this program was built from, such as
/// "0.2.0+g931cefc3a1b2". ".dirty" is appended if the checkout had uncommitted changes. The commit
/// is omitted if it is unknown.
[[nodiscard]] std::string_view version() noexcept;

/// The oldest release that this one can update, manage or share a pool with.
inline constexpr char kPreviousRelease[] = "0.6.0";

/// Fails with kRejected if `other`, the version() of a daemon, predates kPreviousRelease. An empty
/// version is unknown, and passes.
[[nodiscard]] inline Result<void> check_supported_version(const std::string& other) {
  if (other.empty() || ::strverscmp(other.c_str(), kPreviousRelease) >= 0) return {};
  const std::string previous = kPreviousRelease;
  return rejected("the running vxenstored is older than " + previous + ", and is not supported",
                  "install " + previous + " and run 'vxenstored-enable' first");
}

/// Every program also has its version, with a terminating NUL, in an ELF note of this name.
inline constexpr char kVersionNoteName[] = "vxs-version";

}  // namespace vxs
