// Diagnoses a domain instance: its phase, the component that must act next, and what went wrong.
// The code reads neither the clock nor the repository. README.md describes the model.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "tools/vxs/diagnosis/model/device_rules.hh"
#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/instance_history.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"
#include "tools/vxs/diagnosis/model/operations.hh"

namespace vxs::diagnosis {

/// The last attachment of a device.
struct Device {
  DeviceRecord record;
  Outcome outcome = Outcome::kNotReached;
  Phase phase = Phase::kCreation;
  std::optional<Wait> wait;
  /// The time from its creation until both sides were Connected, in microseconds, if recorded.
  std::optional<std::int64_t> connect_duration_us;
  /// The last failure of any of its attachments that a detach or a reconnection has ended.
  std::optional<Finding> earlier_failure{};
};

/// The state of an instance at the end of its history.
enum class VmState : std::uint8_t {
  kUnknown,
  kNotStarted,
  kStarting,
  kMigratingIn,
  kMigrationFailed,  ///< The domain of an incoming migration was destroyed.
  kRunning,
  kShuttingDown,
  kMigratedOut,  ///< The domain may still exist.
  kShutDown,     ///< For any Lifecycle::shutdown_reason. The domain may still exist.
  kDestroyed,    ///< The guest had not shut down.
  kStopped,      ///< The domain is gone, and a log does not show whether the guest had shut down.
  kEndedByHostReboot,
};

struct Diagnosis {
  Lifecycle vm;
  Phase phase = Phase::kRunning;
  std::optional<Wait> wait;  ///< The component that must act next, if any.
  /// At most one for each device. The root cause comes first, and waits come last.
  std::vector<Finding> findings;
  std::vector<Device> devices;  ///< In the order in which they were added.
  std::vector<Operation> operations;
  /// Facts that caused no failure but may matter, such as a quota hit. Not escaped.
  std::vector<std::string> notes;
  /// The domains whose rings a finding or a note reports as still disabled.
  std::set<DomId> cut_off_domains{};
  bool is_restricted = false;  ///< restrict_to() has been called.

  /// Drops the other devices, and the findings and operations that do not affect these.
  void restrict_to(const std::set<std::string>& device_names);
  /// Adds the rings that are disabled now, unless they are known already. Their records may be
  /// omitted, expired, or older than the history or a dependent VM.
  void add_unrecorded_rings(const std::set<DomId>& cut_off);
  /// For a stub domain, drops the findings about devices that it closed cleanly. If `guest` is
  /// given and has not failed, the other failures become notes.
  void excuse_stub_domain(const Diagnosis* guest);

  [[nodiscard]] Verdict verdict() const;
  [[nodiscard]] VmState state() const;
  /// Returns the first finding unless it is only a wait, or else null.
  [[nodiscard]] const Finding* cause() const;
  /// Returns the verdict in words, to follow the VM's name: "is running; all devices connected".
  [[nodiscard]] std::string summary() const;
  /// Returns a short description such as "running", "crashed" or "destroyed by xl".
  [[nodiscard]] std::string describe_state() const;
  /// Summarises the instance for its successor. REQUIRES: it has stopped.
  [[nodiscard]] EarlierRun as_earlier_run() const;
};

/// `stub_findings` are the findings of the instance's stub domain, if it has one.
[[nodiscard]] Diagnosis diagnose(const InstanceHistory& history,
                                 std::span<const Finding> stub_findings = {});

}  // namespace vxs::diagnosis
