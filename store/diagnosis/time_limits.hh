// How long toolstack and drivers wait for each other at a VM's start, in µs. Xen's toolstack libxl:
// tools/libs/light/libxl_internal.h; guests: Linux' drivers/xen/xenbus/xenbus_probe_frontend.c.
#pragma once

#include <cstdint>

namespace vxs::diagnosis {

inline constexpr std::int64_t kSecond = 1'000'000;
/// libxl, for a back-end in dom0's kernel to be in InitWait (LIBXL_INIT_TIMEOUT).
inline constexpr std::int64_t kBackendLimit = 10 * kSecond;
/// libxl, for QEMU (LIBXL_DEVICE_MODEL_START_TIMEOUT).
inline constexpr std::int64_t kDeviceModelLimit = 60 * kSecond;
/// libxl, for a hotplug script, which it kills then (LIBXL_HOTPLUG_TIMEOUT).
inline constexpr std::int64_t kHotplugLimit = 40 * kSecond;
/// A Linux guest at boot, for devices that it needs.
inline constexpr std::int64_t kGuestLimit = 300 * kSecond;
/// A toolstack that has done nothing for so long after a limit is gone.
inline constexpr std::int64_t kGrace = 5 * kSecond;
/// A guest closes its devices at most so long before it is shut down.
inline constexpr std::int64_t kShutdownTakes = 60 * kSecond;

}  // namespace vxs::diagnosis
