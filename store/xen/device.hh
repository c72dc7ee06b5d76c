// The classes of devices, and device names as Xen's tools spell them ("vif0", "xvda"), for output
// and for user input. Disk numbering follows xen-vbd-interface(7).
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::xen {

/// A class of backends.
struct DeviceClass {
  std::string_view backend;   ///< The directory below `backend`.
  std::string_view frontend;  ///< The directory below `device`.
  bool is_qemu = false;       ///< QEMU implements the backend.
  /// Completes "Check that ...", the advice for a backend that does not respond.
  std::string_view backend_requirement = "the backend driver is loaded";
  /// Set only in the row whose `backend` equals its `frontend`.
  std::string_view frontend_driver = "a driver for this device";
  bool has_handshake = true;  ///< False if a working device never becomes Connected.
};
inline constexpr auto kDeviceClasses = std::to_array<DeviceClass>({
    {"vif", "vif", false, "xen-netback is loaded", "xen-netfront"},
    {"vbd", "vbd", false, "xen-blkback is loaded", "xen-blkfront"},
    {"console", "console", true, "QEMU is running"},
    {"qdisk", "vbd", true, "QEMU is running and can open the image"},
    {"vbd3", "vbd", false, "tapdisk and tapback are running"},
    {"tap", "vbd"},
    {"tap2", "vbd"},
    {"qnic", "vif", true, "QEMU is running"},
    {"vusb", "vusb"},
    {"qusb", "vusb", true, "QEMU is running"},
    {"9pfs", "9pfs", true, "QEMU is running", "9pnet_xen"},
    {"xen_9pfs", "9pfs"},
    {"vfb", "vfb", true, "QEMU is running", "xen-fbfront"},
    {"vkbd", "vkbd", true, "QEMU is running", "xen-kbdfront"},
    {"vinput", "vkbd", false, "the configured backend for input devices is running"},
    {"pci", "pci", false, "xen-pciback is loaded", "xen-pcifront"},
    {"vscsi", "vscsi", false, "xen-scsiback is loaded", "xen-scsifront"},
    {.backend = "net-sriov-vf", .frontend = "net-sriov-vf", .has_handshake = false},
    {.backend = "virtio", .frontend = "virtio", .has_handshake = false},
    {.backend = "virtio_disk", .frontend = "virtio_disk", .has_handshake = false},
    {.backend = "vuart", .frontend = "vuart", .has_handshake = false},
    {"vdispl", "vdispl", false, "the display backend is running", "drm_xen_front"},
    {"vsnd", "vsnd", false, "the sound backend is running", "snd_xen_front"},
    {"vtpm", "vtpm", false, "the vTPM is running", "xen-tpmfront"},
    {"pvcalls", "pvcalls"},
    {"vcamera", "vcamera"},
});

/// A class without a row has the defaults, and the same name at both ends.
[[nodiscard]] DeviceClass find_device_class(std::string_view backend_class) noexcept;

/// Returns the name of the device at `device/<type>/<id>`: "vif0" for ("vif", "0"), "xvda" for
/// ("vbd", "51712"), "hdc" for ("qdisk", "5632"). A slash separates the two parts if the boundary
/// would be ambiguous: "vif/x". Both ends of a device have the same name. Guests choose both
/// arguments; the result is not escaped.
[[nodiscard]] std::string device_name(std::string_view type, std::string_view id);

/// Returns the class of the frontends that a class of backends serves: "vbd" for "qdisk".
[[nodiscard]] std::string_view frontend_class(std::string_view backend_class) noexcept;

/// Returns a disk's `params` without the format that libxl prepends for QEMU, such as "aio:".
[[nodiscard]] std::string_view disk_image(std::string_view params) noexcept;

/// How well user input matches a device. Ordered: prefer the devices with the highest value.
enum class DeviceMatch : std::uint8_t {
  kNone,
  /// The same disk and partition number with another prefix. Linux guests call "hda" "xvda".
  kSameDiskNumber,
  kExact,
};

/// Matches `input` against a device of domain `domid`. Accepts
///   vif0, vif 0, vif/0, vbd 51712   type and ID
///   qdisk 51712                     the same, with any backend type that serves the device
///   vif8.0, eth0                    the interface name in the backend domain and in the guest
///   xvda, hda, sda1, d0, d1p2       disk names
///   vif, 0                          a type or an ID alone, which may match several devices
[[nodiscard]] DeviceMatch match_device(std::string_view input, DomId domid, std::string_view type,
                                       std::string_view id);

/// enum xenbus_state in Xen's io/xenbus.h.
inline constexpr std::array<std::string_view, 9> kXenbusStates{
    "Unknown", "Initialising", "InitWait",      "Initialised", "Connected",
    "Closing", "Closed",       "Reconfiguring", "Reconfigured"};
/// Returns the name of a Xenbus state, such as "Connected" for "4". Returns "" unless the value is
/// 1 to 8.
[[nodiscard]] std::string_view xenbus_state(std::string_view value) noexcept;

}  // namespace vxs::xen
