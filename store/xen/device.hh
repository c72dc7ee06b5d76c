// Device names as Xen's tools spell them ("vif0", "xvda"), for output and for user input. Disk
// numbering follows xen-vbd-interface(7).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::xen {

/// Returns the name of the device at `device/<type>/<id>`: "vif0" for ("vif", "0"), "xvda" for
/// ("vbd", "51712"), "hdc" for ("qdisk", "5632"). A slash separates the two parts if the boundary
/// would be ambiguous: "vbd3/7", "vif/x". Guests choose both arguments; the result is not escaped.
[[nodiscard]] std::string device_name(std::string_view type, std::string_view id);

/// Returns the class of the frontends that a class of backends serves: "vbd" for "qdisk".
[[nodiscard]] std::string_view frontend_class(std::string_view backend_class) noexcept;

/// How well user input matches a device. Ordered: prefer the devices with the highest value.
enum class DeviceMatch : std::uint8_t {
  kNone,
  /// The same disk and partition number with another prefix. Linux guests call "hda" "xvda".
  kSameDiskNumber,
  kExact,
};

/// Matches `input` against a device of domain `domid`. Accepts
///   vif0, vif 0, vif/0, vbd 51712   type and ID
///   vif8.0, eth0                    the interface name in the backend domain and in the guest
///   xvda, hda, sda1, d0, d1p2       disk names
///   vif, 0                          a type or an ID alone, which may match several devices
[[nodiscard]] DeviceMatch match_device(std::string_view input, DomId domid, std::string_view type,
                                       std::string_view id);

}  // namespace vxs::xen
