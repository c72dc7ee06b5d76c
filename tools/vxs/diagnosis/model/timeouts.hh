// How long each component may take, in microseconds.
#pragma once

#include <cstdint>

namespace vxs::diagnosis {

inline constexpr std::int64_t kSecond = 1'000'000;
inline constexpr std::int64_t kMinute = 60 * kSecond;

// The timeouts of libxl, from Xen's tools/libs/light/libxl_internal.h.

/// For a backend to reach InitWait, and for the console (LIBXL_INIT_TIMEOUT).
inline constexpr std::int64_t kInitTimeout = 10 * kSecond;
/// For a backend to reach Closed (LIBXL_DESTROY_TIMEOUT).
inline constexpr std::int64_t kCloseTimeout = 10 * kSecond;
/// LIBXL_HOTPLUG_TIMEOUT
inline constexpr std::int64_t kHotplugScriptTimeout = 40 * kSecond;
/// LIBXL_DEVICE_MODEL_START_TIMEOUT
inline constexpr std::int64_t kDeviceModelTimeout = 60 * kSecond;
/// LIBXL_STUBDOM_START_TIMEOUT
inline constexpr std::int64_t kStubDomainTimeout = 30 * kSecond;
/// A timeout is taken to have expired this much earlier, because some logs have whole seconds, and
/// because libxl starts its timer slightly before the change that the history shows.
inline constexpr std::int64_t kTimeoutTolerance = 1'500'000;

// Nothing limits the following waits. The values are long enough for a heavily loaded host.

/// For a running component to react to a change: a driver to a new state, or the toolstack to the
/// completion of a step.
inline constexpr std::int64_t kReactionTime = 15 * kSecond;
/// For the toolstack to build a domain. This includes a boot loader or the transfer of its memory.
inline constexpr std::int64_t kBuildTime = 5 * kMinute;
/// For a guest to write its first node.
inline constexpr std::int64_t kBootTime = 5 * kMinute;
/// For a booting guest to load its next driver, and for an HVM guest to load its first.
inline constexpr std::int64_t kDriverLoadTime = 2 * kMinute;
/// For a guest to reopen a device that it closed, or to finish shutting down after closing it.
inline constexpr std::int64_t kReconnectTime = kMinute;
/// For a guest to acknowledge a request in `control/shutdown`.
inline constexpr std::int64_t kAcknowledgeTime = 30 * kSecond;
/// For a guest to shut down after acknowledging the request.
inline constexpr std::int64_t kShutdownTime = 5 * kMinute;
/// For the toolstack to remove all devices and nodes of a domain.
inline constexpr std::int64_t kTeardownTime = 90 * kSecond;
/// A crash is part of a loop if the VM had run for less than this.
inline constexpr std::int64_t kCrashLoopUptime = 10 * kMinute;
/// How long an operation that failed and was undone still determines the verdict.
inline constexpr std::int64_t kRecentTime = 60 * kMinute;

}  // namespace vxs::diagnosis
