// The node in which `vxs pool release` leaves the records that queries of the history read.
#pragma once

namespace vxs::client {

/// `release` writes one value for each lock, with the field " uuid=UUID ". Each overwrites the
/// previous one, so only the history grows.
inline constexpr const char* kReleaseNode = "/tool/vxenstored/forced-release";

}  // namespace vxs::client
