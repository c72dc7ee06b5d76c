// Interprets Xenstore paths according to the conventions of Xen's toolstacks and drivers:
// identifies the VM, the device, and the side (frontend, backend or libxl's copy) that a path
// refers to.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::xen {

/// The views point into the parsed path.
struct Place {
  enum class Side : std::uint8_t { kNone, kFrontend, kBackend, kToolstack };
  std::optional<DomId> domid;             ///< the VM; for a backend, the frontend's domain
  DomId host_domid = 0;                   ///< N in /local/domain/N; 0 for paths under /libxl
  Side side = Side::kNone;                ///< kNone if the path is not part of a device
  std::string_view device_class, device;  ///< for example "vif" and "0"
  std::string_view subpath;               ///< relative to the device directory or domain path
};
[[nodiscard]] Place parse(std::string_view path) noexcept;

/// Returns the guests whose domids appear in `path`, in order. The backend of a driver domain has
/// two: that domain and the frontend's.
[[nodiscard]] std::vector<DomId> guests_in_path(std::string_view path);

/// Returns true if a write to this node asks a guest or its device model to act, as
/// control/shutdown does.
[[nodiscard]] bool is_command_node(std::string_view path) noexcept;

/// Returns the name of a Xenbus state (enum xenbus_state in Xen's io/xenbus.h), such as "Connected"
/// for "4". Returns "" unless the value is 1 to 8.
[[nodiscard]] std::string_view xenbus_state(std::string_view value) noexcept;

}  // namespace vxs::xen
