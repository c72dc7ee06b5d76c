// Replays the history of a domain instance into the milestones of its life cycle. This file records
// what happened; the rules in device_rules.hh and vm_rules.hh judge it.
//
// libxl (libxl_create.c) starts a VM in this order: create the domain path, build and introduce the
// domain, add the disks, add the console, start the device model, add the other devices, wait for
// the console, unpause. It waits for each backend and hotplug script, and destroys the domain if
// one fails. xenopsd adds the devices in parallel, and udev runs its scripts. Xenstore does not
// show the unpause, so the first sign of a running guest is its first write.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "store/history/format/op.hh"
#include "store/history/format/refusal.hh"
#include "tools/vxs/diagnosis/model/device_record.hh"
#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/instance_history.hh"

namespace vxs::diagnosis {

/// A request that the toolstack wrote to `control/shutdown`.
struct ControlRequest {
  std::string command;  ///< "poweroff", "reboot", "halt" or "suspend".
  Stamp requested_at;
  std::optional<Stamp> acknowledged_at{};  ///< The guest cleared the node.
  std::optional<Stamp> withdrawn_at{};     ///< The toolstack cleared the node.
  std::optional<Stamp> shut_down_at{};
  std::optional<Stamp> resumed_at{};
};

struct DeviceModel {
  DomId domid = 0;  ///< The stub domain, or 0 for a process in dom0.
  std::optional<Stamp> started_at, running_at;
};

/// The end of a driver domain or stub domain.
struct DomainLoss {
  Stamp at;
  std::optional<ShutdownReason> reason{};  ///< Not set if the domain was destroyed.
  bool is_alive = false;                   ///< Only its domain path was removed.
};

struct RefusedRequest : store::Refusal {
  Stamp stamp;  ///< The actor is the domain that made the request.
};

/// A period for which changes may be missing.
struct Gap {
  std::int64_t since_us = 0;
  Stamp until;
  bool has_expired = false;  ///< The changes were recorded, but have expired.
};

/// The end of the period in which components could make progress.
struct Cutoff {
  enum class Kind : std::uint8_t {
    kOpen,          ///< The period lasts until the end of the history.
    kGuestStopped,  ///< The guest shut down, crashed or suspended.
    kAborted,       ///< The toolstack undid its own work.
    kRemoved,       ///< The domain or device was removed on request, or by a host reboot.
    kUnknown,       ///< It disappeared during a gap.
  };
  Kind kind = Kind::kOpen;
  Stamp at;  ///< For kOpen, the end of the history, with the highest possible sequence number.
};

struct Lifecycle {
  enum class Toolstack : std::uint8_t { kXl, kLibvirt, kXenopsd };

  DomId domid = 0;
  Incarnation incarnation = 0;
  std::string name;  ///< The last name; empty if the domain had none.
  std::string first_name;
  std::string uuid;  ///< Empty if unknown.
  bool is_hvm = false;
  Toolstack toolstack = Toolstack::kXl;
  bool has_libxl_type = false;  ///< libxl records the type when it creates the domain path.

  // The start.
  Stamp created_at;                     ///< Its actor is the toolstack, unless it is inferred.
  std::optional<Stamp> boot_loader_at;  ///< A boot loader such as pygrub was started in dom0.
  std::optional<Stamp> built_at;
  std::optional<Stamp> console_added_at;
  bool awaits_console = false;  ///< `console/tty` exists, and xenconsoled has not filled it in.
  DeviceModel device_model;
  /// xenopsd writes `action-request` when it creates a domain, and removes it after the last step
  /// of a start, resume or incoming migration. An inferred mark may be a later request instead.
  std::optional<Stamp> start_marked_at, start_completed_at;
  std::optional<Stamp> action_requested_at;  ///< `action-request` was written after the start.
  std::optional<Stamp> guest_started_at;     ///< The first recorded sign that the guest ran.
  std::optional<Stamp> guest_agent_at;       ///< A sign that its user space ran.
  bool has_guest_kernel = false;  ///< The guest has announced a feature that boot loaders lack.
  /// The previous instance was saved, and this one shows no sign of a new boot.
  bool seems_restored = false;

  // Migration.
  bool awaits_migration = false;  ///< Paused until it takes over from the source.
  std::optional<Stamp> migrated_in_at, migrated_out_at;

  // The end.
  NodePermissions shutdown_permissions;           ///< Of `control/shutdown`.
  std::vector<ControlRequest> requests;           ///< The newest ones, oldest first.
  std::optional<Stamp> shut_down_at;              ///< Reset when the domain is resumed.
  std::optional<ShutdownReason> shutdown_reason;  ///< Set with `shut_down_at`.
  std::string shutdown_word;                      ///< The recorded word, for display.
  /// The source has no reason for the shutdown, and the guest behaved as if it had crashed.
  bool is_crash_inferred = false;
  std::optional<Stamp> teardown_at;  ///< The first step of the domain's destruction.
  std::optional<Stamp> ended_at;     ///< The domain was released, or its path was removed.
  std::optional<Stamp> removed_at;   ///< The domain path was removed.
  bool ended_by_host_reboot = false;
  /// The domain is known to have existed after `removed_at`. Only its release then ends it.
  bool has_outlived_nodes = false;
  Cutoff cutoff;

  /// Every attachment, oldest first, up to a limit. A device that was reattached occurs repeatedly.
  std::vector<DeviceRecord> devices;
  std::map<DomId, DomainLoss> lost_domains;
  /// The newest denials and quota hits of each domain, and its omissions, oldest first.
  std::vector<RefusedRequest> refusals, omissions;
  std::uint64_t omitted_refusals = 0;  ///< A lower bound, for the VM and the domains that serve it.
  std::vector<Gap> gaps;
  std::vector<Step> steps;  ///< The milestones of the VM, as evidence.

  // Copied from InstanceHistory.
  std::map<DomId, std::string> domain_labels;
  std::map<DomId, DomainAnchor> anchors;
  std::optional<EarlierRun> previous_run;
  std::vector<EarlierRun> short_runs;
  std::vector<SharedDisk> shared_disks;
  std::vector<Duplicate> duplicates;
  std::int64_t until_us = 0;
  bool has_times = true, has_shutdown_events = true, is_partial = false, has_expired_start = false;
  bool is_filtered = false;
  std::string scope;

  [[nodiscard]] bool has_crashed() const;
  /// Whether the guest stopped while a request in `control/shutdown` was open.
  [[nodiscard]] bool has_stopped_on_request() const {
    return !requests.empty() && requests.back().shut_down_at && !requests.back().resumed_at;
  }
  /// Whether the guest crashed, or stopped without a request, soon after its start.
  [[nodiscard]] bool is_short_run() const;
  /// Whether the history shows the beginning of a start by xenopsd, but not its completion.
  [[nodiscard]] bool is_start_unfinished() const {
    return start_marked_at && !start_marked_at->is_inferred && !start_completed_at;
  }
  /// Whether the toolstack is known to be a command that only creates this VM.
  [[nodiscard]] bool is_created_by_command() const {
    return created_at.actor.name.starts_with("xl[");
  }
  /// Returns "netvm (dom1)", or "dom1" if the name is unknown.
  [[nodiscard]] std::string label_of(DomId domain) const;
  /// Names this instance, or a domain that serves it, in a suggested command: "dom7@161". Advice
  /// must not use a name or a bare domid, because both are reused.
  [[nodiscard]] std::string operand_of(DomId domain) const;
  /// Whether advice may name `domain` in a command for the running host, such as xl.
  [[nodiscard]] bool exists_now(DomId domain) const;
  /// Returns the last step that the toolstack, a backend or a script took to start the VM.
  [[nodiscard]] Stamp last_setup_step() const;
  /// Returns the last step that the guest took to connect a device, or `guest_started_at`.
  [[nodiscard]] std::optional<Stamp> last_guest_step() const;
  /// Whether a change follows the guest's shutdown or the first step of the teardown.
  [[nodiscard]] bool is_after_stop(const Stamp& stamp) const;
  /// Returns false if the device was attached again later.
  [[nodiscard]] bool is_current(const DeviceRecord& device) const;
};

/// xl marks both sides of a migration with a suffix of the name.
[[nodiscard]] Migration migration_of_name(std::string_view name) noexcept;

[[nodiscard]] Lifecycle replay(const InstanceHistory& history);

}  // namespace vxs::diagnosis
