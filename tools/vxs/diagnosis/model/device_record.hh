// The state machine of one split device: replays the changes to its frontend and backend, and
// derives which component must act next. The states are those of Xen's io/xenbus.h; the transitions
// follow Linux's xenbus drivers, QEMU's xen-bus and the Windows PV drivers.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/instance_history.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"

namespace vxs::diagnosis {

/// The value of a `state` node. The named Xenbus states have their numeric values.
enum class Xenbus : std::uint8_t {
  kAbsent,
  kInitialising,
  kInitWait,
  kInitialised,
  kConnected,
  kClosing,
  kClosed,
  kReconfiguring,
  kReconfigured,
  kInvalid,
  kOmitted,  ///< The history has a placeholder instead of the value.
};

[[nodiscard]] constexpr bool is_closing(Xenbus state) noexcept {
  return state == Xenbus::kClosing || state == Xenbus::kClosed;
}
/// True if a driver has claimed the endpoint and has not closed it.
[[nodiscard]] constexpr bool is_active(Xenbus state) noexcept {
  return state >= Xenbus::kInitWait && state <= Xenbus::kConnected;
}

struct DeviceState {
  Xenbus frontend = Xenbus::kAbsent, backend = Xenbus::kAbsent;
  bool script_succeeded = false;
  bool has_disk = false;       ///< The backend has a `physical-device` node.
  bool was_connected = false;  ///< Both sides have been Connected, now or earlier.
  bool is_detaching = false;   ///< The toolstack has requested the removal of the device.
  bool is_disabled = false;    ///< The toolstack has set the frontend's `disconnect` node.
  bool is_withdrawn = false;   ///< The backend removed `hotplug-status` while it was in use.

  [[nodiscard]] bool is_connected() const noexcept {
    return frontend == Xenbus::kConnected && backend == Xenbus::kConnected;
  }
  [[nodiscard]] bool is_removed() const noexcept {
    return is_detaching && frontend == Xenbus::kAbsent && backend == Xenbus::kAbsent;
  }
};

struct DeviceStep : Step {
  /// The component that changed state or reported the error.
  Component component = Component::kToolstack;
  DeviceState state;  ///< After the step.
};

/// The last permissions that were set on a node.
struct NodePermissions {
  std::vector<protocol::PermEntry> entries;  ///< Empty if unknown.
  Stamp set_at;
};

/// One attachment of a device, from the creation of its nodes to their removal.
struct DeviceRecord {
  std::string device_class, id;  ///< As in the frontend path.
  std::string backend_class;     ///< May differ: "qdisk" for a vbd that QEMU serves.
  DomId backend_domid = 0;
  Stamp created_at;
  /// Whether the toolstack's link from the frontend to the backend was seen. If not, the device may
  /// have nodes that the history does not show.
  bool is_linked = false;
  bool is_hotplugged = false;
  bool is_cdrom = false;
  bool is_offline = false;       ///< The backend's `online` node is 0.
  bool has_udev_script = false;  ///< As under xenopsd, a script runs even without a `script` node.
  bool was_status_cleared = false;           ///< `hotplug-status` was removed during the detach.
  bool replaced_orphan = false;              ///< The backend directory already existed.
  std::string script, params, backend_type;  ///< The backend's `script`, `params` and `type`.
  NodePermissions frontend_permissions, frontend_state_permissions, backend_state_permissions;
  std::optional<Stamp> script_succeeded_at;  ///< Set even if the device was being detached.
  std::optional<Stamp> connected_at;         ///< When both sides first reached Connected.
  std::optional<Stamp> detach_requested_at;
  std::optional<Stamp> backend_removed_at;
  DeviceState state;
  /// Oldest first. If there are too many, the middle ones are dropped.
  std::vector<DeviceStep> steps;

  /// Applies a change to one of the device's nodes.
  void apply(const NodeRole& role, const NodeChange& change, const Stamp& stamp);
  /// Applies the removal of the frontend or backend directory, or of one of its ancestors.
  void remove_endpoint(Component side, const Stamp& stamp);

  /// Applies the guest's removal of its own `state` node, which the backend treats as closing.
  void invalidate_frontend(const Stamp& stamp);
  /// Applies the removal of the backend's `hotplug-status` node.
  void remove_hotplug_status(const Stamp& stamp);

  /// Whether the backend has responded to a frontend that, according to the history, has not acted.
  [[nodiscard]] bool lacks_frontend_steps(const DeviceState& at) const;
  /// Returns the component that must act after the last of `history`, which is a non-empty prefix
  /// of `steps`. Returns nullopt if the device is connected or removed.
  [[nodiscard]] std::optional<Wait> wait_after(std::span<const DeviceStep> history) const;
  /// Returns the steps with a sequence number below `seq`.
  [[nodiscard]] std::span<const DeviceStep> steps_before(Seq seq) const;

  [[nodiscard]] std::string name() const;  ///< For example "vif0" or "xvda".
  [[nodiscard]] bool is_served_by_qemu() const;
};

}  // namespace vxs::diagnosis
