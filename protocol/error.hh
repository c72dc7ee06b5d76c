// The error codes of ERROR replies (conformance B0.4).
#pragma once

#include <cstdint>
#include <string_view>

namespace vxs::protocol {

/// Exactly the errors listed in Xen's xs_wire.h. Core functions return one of these on failure and
/// never read the global errno (G7).
enum class ErrorCode : std::uint8_t {
  kInval,
  kAcces,
  kExist,
  kIsdir,
  kNoent,
  kNomem,
  kNospc,
  kIo,
  kNotempty,
  kNosys,
  kRofs,
  kBusy,
  kAgain,
  kIsconn,
  k2big,
  kPerm,
};

/// Returns the name used on the wire, such as "EINVAL", without a terminating NUL.
[[nodiscard]] std::string_view error_name(ErrorCode error) noexcept;

/// Converts a host errno value (ENOSPC, EIO, ...) to the error of the same name. Returns kInval if
/// xs_wire.h has no such error.
[[nodiscard]] ErrorCode error_from_errno(int host_errno) noexcept;

}  // namespace vxs::protocol
