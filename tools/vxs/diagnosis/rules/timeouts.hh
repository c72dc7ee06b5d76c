// Timeouts that the toolstack and drivers apply while a VM starts, in microseconds. The values come
// from Xen's tools/libs/light/libxl_internal.h and Linux's
// drivers/xen/xenbus/xenbus_probe_frontend.c.
#pragma once

#include <cstdint>

namespace vxs::diagnosis {

inline constexpr std::int64_t kSecond = 1'000'000;
/// How long libxl waits for a kernel backend to reach InitWait (LIBXL_INIT_TIMEOUT).
inline constexpr std::int64_t kBackendInitTimeout = 10 * kSecond;
/// How long libxl waits for QEMU to start (LIBXL_DEVICE_MODEL_START_TIMEOUT).
inline constexpr std::int64_t kDeviceModelTimeout = 60 * kSecond;
/// How long libxl waits for a hotplug script before killing it (LIBXL_HOTPLUG_TIMEOUT).
inline constexpr std::int64_t kHotplugScriptTimeout = 40 * kSecond;
/// How long a booting Linux guest waits for essential devices.
inline constexpr std::int64_t kGuestDeviceTimeout = 300 * kSecond;
/// A toolstack that has not reacted this long after a timeout is assumed to have exited or hung.
inline constexpr std::int64_t kGracePeriod = 5 * kSecond;
/// Devices that a guest closes within this period before it shuts down count as part of the
/// shutdown.
inline constexpr std::int64_t kMaxShutdownDuration = 60 * kSecond;

}  // namespace vxs::diagnosis
