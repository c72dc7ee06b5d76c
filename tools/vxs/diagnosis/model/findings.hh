// The vocabulary of a diagnosis: phases, components, causes and findings. vxs-json(5) documents the
// names of the enumerators.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/vxs/diagnosis/model/instance_history.hh"

namespace vxs::diagnosis {

/// In order of increasing severity.
enum class Verdict : std::uint8_t { kHealthy, kInProgress, kUnknown, kFailed };

/// A participant in a VM's life cycle.
enum class Component : std::uint8_t {
  kToolstack,
  kDeviceModel,
  kBackend,
  kHotplugScript,
  kGuest,
  kFrontend,
};

enum class Phase : std::uint8_t {
  // The start of a VM or device, in order.
  kCreation,
  kDeviceModel,
  kBackend,
  kHotplugScript,
  kGuestBoot,
  kFrontend,
  // Devices only.
  kConnected,
  kReconfigure,
  kReconnect,
  kUnplug,
  kRemoved,
  // VMs only.
  kRunning,
  kShutdown,
  kSuspend,
  kSuspended,
  kMigration,
  kCrashed,
  kStopped,
};

enum class Cause : std::uint8_t {
  kWaiting,            ///< Nothing has failed yet.
  kHistoryIncomplete,  ///< The evidence is in a gap, was omitted, or is not in the ingested input.
  kOrphanedNodes,      ///< Nodes of an earlier instance of the domid still existed.
  kToolstackAborted,   ///< The toolstack gave up for a reason that Xenstore does not show.
  kToolstackExited,    ///< The toolstack exited or hung and did not clean up.
  kMigrationFailed,    ///< The destination domain was destroyed before it took over.
  kDeviceModelFailed,  ///< QEMU or its stub domain did not start, or was lost.
  kConsoleMissing,     ///< xenconsoled did not open the console.
  kBackendDomainLost,  ///< The driver domain shut down or was destroyed.
  kQuotaExceeded,      ///< The daemon refused a request because of a quota.
  kPermissionDenied,   ///< A domain cannot access a node that it needs.
  kBackendMissing,     ///< No driver claimed the backend.
  kBackendError,       ///< The backend driver reported an error or closed.
  kBackendTimeout,     ///< The backend did not respond to the frontend.
  kHotplugError,       ///< The hotplug script reported an error.
  kHotplugSilent,      ///< The hotplug script exited without a report, or was never run.
  kHotplugTimeout,     ///< The hotplug script probably hung.
  kImageMissing,       ///< The hotplug script found no disk.
  kGuestSilent,        ///< The guest is paused, is in its boot loader, or hangs early.
  kGuestCrashed,
  kCrashLoop,
  kGuestShutdown,    ///< The guest shut down by itself before its devices connected.
  kFrontendError,    ///< The frontend driver reported an error.
  kFrontendStuck,    ///< The frontend driver closed the device without ever connecting it.
  kFrontendTimeout,  ///< The frontend driver never responded, or stalled.
  kDisconnected,     ///< A connected device was closed, withdrawn or disabled.
  kUnplugRefused,    ///< The guest refused to release the device.
  kUnplugTimeout,    ///< A driver did not close the device in time.
  kNodesRemoved,     ///< The domain path was removed, but the domain was not released.
  kDiskShared,       ///< Another live domain can write to the same disk.
  kDuplicateMac,     ///< Another live VM has the same MAC address on the same bridge.
  kDuplicateUuid,    ///< Another live VM has the same UUID.
  kShutdownIgnored,  ///< The guest did not acknowledge a request in `control/shutdown`.
  kShutdownStalled,  ///< The guest acknowledged the request but is still running.
  kRingDisabled,     ///< The daemon has stopped serving the guest's ring.
};

// These return the stable, machine-readable names, such as "hotplug_error".
[[nodiscard]] std::string_view name_of(Verdict verdict) noexcept;
[[nodiscard]] std::string_view name_of(Component component) noexcept;
[[nodiscard]] std::string_view name_of(Phase phase) noexcept;
[[nodiscard]] std::string_view name_of(Cause cause) noexcept;

/// A recorded fact, such as "frontend" "Connected" or "guest" "crashed". Not escaped.
struct Step {
  Stamp stamp;
  std::string_view subject;  ///< A literal of at most eight characters.
  std::string text;
  bool is_error = false;
};

/// The component that must act next.
struct Wait {
  Phase phase = Phase::kCreation;
  Component component = Component::kToolstack;
  std::string_view action;  ///< A literal such as "claim the device".
  Stamp since{};
};

/// A failure or a wait. The texts are not escaped and have no final full stop.
struct Finding {
  Cause cause = Cause::kWaiting;
  Verdict verdict = Verdict::kFailed;
  std::string device{};    ///< For example "vif0"; empty if the finding concerns the whole VM.
  std::string headline{};  ///< The effect, to follow the VM's name: "failed to start".
  std::string message{};   ///< The cause.
  std::string hint{};      ///< The next thing to check. May be empty.
  /// The error or, if the finding is based on a silence, the start of the wait.
  Stamp at{};
  bool is_silence = false;
  std::vector<Step> evidence{};
};

}  // namespace vxs::diagnosis
