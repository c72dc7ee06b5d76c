// The parts of a diagnosis: failures, and the handshake of each device.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/format/device_name.hh"
#include "tools/vxs/diagnosis/rules/instance_history.hh"

namespace vxs::diagnosis {

/// Failure causes, in start-up order. If two failures have the same time, the earlier enumerator
/// wins.
enum class Cause : std::uint8_t {
  kOrphanedNodes,     ///< Nodes of an earlier instance of the domid still existed.
  kToolstackAborted,  ///< The toolstack removed the VM before any device failed.
  kToolstackExited,   ///< The toolstack exited or hung during setup and did not clean up.
  kBackendMissing,    ///< No driver claimed the backend.
  kBackendError,      ///< The backend driver reported an error or closed.
  kHotplugError,      ///< The hotplug script reported an error.
  kImageMissing,      ///< The hotplug script found no disk.
  kHotplugTimeout,    ///< The hotplug script did not finish.
  kPermissionDenied,  ///< The guest cannot access its frontend or the backend's state.
  kFrontendStuck,     ///< The frontend is in a state from which no driver starts.
  kFrontendError,     ///< The frontend driver reported an error.
  kGuestCrashed,      ///< The guest crashed before the device connected.
  kGuestShutdown,     ///< The guest shut down cleanly before the device connected.
  kFrontendTimeout,   ///< The frontend driver never responded, or stalled.
  kBackendTimeout,    ///< The backend did not respond to the frontend driver.
  kDisconnected,      ///< The device connected, then closed while the VM was running.
};

/// One failure. Times are microseconds since 1970.
struct Finding {
  Cause cause = Cause::kFrontendTimeout;
  std::string device;  ///< For example "vif0"; empty if the failure affects the whole VM.
  std::string text;    ///< Explanation without a final full stop. Not escaped.
  /// Time of the failure. For a timeout, this is the deadline or the end of the observed period,
  /// whichever is earlier.
  std::int64_t time_us = 0;
  std::int64_t since_us = 0;  ///< For a timeout, when the wait started; otherwise `time_us`.
  /// When the waiting side will time out; nullopt if it is no longer waiting.
  std::optional<std::int64_t> deadline_us{};
};

/// Description of the step in which the toolstack removes a device.
inline constexpr std::string_view kRemoved = "removed";

/// One step of a device's handshake, such as "frontend Connected" or "hotplug error".
struct Step {
  Stamp stamp;
  std::int64_t duration_us = 0;  ///< Time since the previous step; 0 for the first.
  std::string description;
};

struct Device {
  enum class Outcome : std::uint8_t {
    kConnected,
    kRemoved,    ///< Connected, then removed by the toolstack.
    kNotNeeded,  ///< Optional, and not claimed by a guest driver.
    kFailed,
  };
  std::string device_class, id;  ///< For example "vif" and "0".
  Outcome outcome = Outcome::kFailed;
  /// Steps of the last attempt. If there are too many, the middle ones are dropped.
  std::vector<Step> steps;
  /// Time from the creation of the first node until both sides were Connected.
  std::optional<std::int64_t> connect_duration_us;
  [[nodiscard]] std::string name() const { return store::device_name(device_class, id); }
};

}  // namespace vxs::diagnosis
