// Judges one attachment of a device. README.md describes the rules and their order.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "tools/vxs/diagnosis/model/device_record.hh"
#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::diagnosis {

enum class Outcome : std::uint8_t {
  kConnected,
  kWaiting,
  kFailed,
  kNotReached,  ///< The VM stopped, or failed for another reason, before the device connected.
  kRemoved,     ///< Detached while the VM was running.
  kNotNeeded,   ///< Unused by a guest that can run without it.
  kUnknown,
};
[[nodiscard]] std::string_view name_of(Outcome outcome) noexcept;

struct DeviceAssessment {
  Outcome outcome = Outcome::kNotReached;
  /// The component that must act next. Set only while the device and the VM exist.
  std::optional<Wait> wait{};
  std::optional<Finding> finding{};  ///< The current problem or wait.
  /// Why the device did not connect or lost its connection, even if it has been detached since.
  std::optional<Finding> connection_finding{};
  std::optional<Finding> past_removal_failure{};  ///< To be shown as a note.
};

/// `device` must be an element of `vm.devices`.
[[nodiscard]] DeviceAssessment assess_device(const Lifecycle& vm, const DeviceRecord& device);

struct RemovalFailure {
  Finding finding;
  bool is_past = false;  ///< It no longer determines the verdict.
};
/// Judges the whole removal of a device, including its steps after the cutoff.
[[nodiscard]] std::optional<RemovalFailure> find_removal_failure(const Lifecycle& vm,
                                                                 const DeviceRecord& device);

/// Returns the error behind the device's last interruption, if it has connected since.
[[nodiscard]] std::optional<Finding> find_resolved_failure(const Lifecycle& vm,
                                                           const DeviceRecord& device);

}  // namespace vxs::diagnosis
