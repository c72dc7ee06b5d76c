// Why a VM did not start, or has no network: rules over what its toolstack, its drivers and the
// hotplug scripts wrote to Xenstore. Pure: no clock, no repository. README.md has the rules.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/diagnosis/life.hh"
#include "store/history/device_name.hh"

namespace vxs::diagnosis {

/// In the order in which a start goes through them: of two failures at one time the first counts.
enum class Cause : std::uint8_t {
  kLeftOver,         ///< nodes of an earlier life of the domid were in the way
  kToolstackGaveUp,  ///< it removed the VM before there was a device that failed
  kToolstackDied,    ///< it stopped in the middle, and what it had made stays
  kBackendAbsent,    ///< no driver took the back-end
  kBackendError,     ///< the back-end's driver says what is wrong
  kHotplugError,     ///< the hotplug script says what is wrong
  kNoImage,          ///< the script found no disk
  kHotplugHung,      ///< the script did not end
  kNoPermission,     ///< the guest may not use its own front-end
  kFrontendStuck,    ///< the front-end is in a state in which no driver begins
  kFrontendError,    ///< the guest's driver says what is wrong
  kGuestCrashed,     ///< before the device was connected
  kGuestStopped,     ///< likewise, by itself and in order
  kFrontendSilent,   ///< the guest's driver never answered, or no more
  kBackendSilent,    ///< the back-end did not answer the guest's driver
  kDisconnected,     ///< it was connected, and the VM runs on without it
};
/// "hotplug-error": a stable name for programs.
[[nodiscard]] std::string_view cause_name(Cause cause) noexcept;

struct Finding {
  Cause cause = Cause::kFrontendSilent;
  std::string device;        ///< "vif0"; "": the VM as a whole
  std::string text;          ///< a sentence without a full stop; any bytes
  std::int64_t time_us = 0;  ///< when it had failed; of a silence: when patience ended, or the life
  std::int64_t since_us = 0;  ///< of a silence: when the waiting began
  /// The time at which the waiting side will give up. Nothing: the waiting is over.
  std::optional<std::int64_t> patience_us{};
};

/// The step with which the toolstack takes a device away.
inline constexpr std::string_view kRemoved = "removed";

/// What a device went through: "frontend Connected", "hotplug error".
struct Step {
  Mark mark;
  std::int64_t took_us = 0;  ///< since the step before; 0 for the first
  std::string what;
};

struct Device {
  enum class Outcome : std::uint8_t {
    kConnected,
    kRemoved,    ///< was connected, and the toolstack took it away
    kNotNeeded,  ///< the guest has no driver for it, and starts without
    kFailed,
  };
  std::string device_class, id;  ///< "vif", "0"
  Outcome outcome = Outcome::kFailed;
  std::vector<Step> steps;  ///< of the last attempt; those in the middle are missing if very many
  std::optional<std::int64_t> connected_us;  ///< from its first node to both ends Connected
  [[nodiscard]] std::string name() const { return store::device_name(device_class, id); }
};

struct Diagnosis {
  std::vector<Device> devices;   ///< in the order in which they were added
  std::optional<Finding> cause;  ///< nothing: the VM started, and has all it needs
};

[[nodiscard]] Diagnosis diagnose(const Life& life);

}  // namespace vxs::diagnosis
