// Reconstructs the frontend and backend state of each of a VM's devices from the recorded changes.
// The diagnosis rules take these records as input.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tools/vxs/diagnosis/rules/findings.hh"
#include "tools/vxs/diagnosis/rules/instance_history.hh"

namespace vxs::diagnosis {

/// The state of a frontend or backend directory.
struct Endpoint {
  bool exists = false;
  bool is_orphaned = false;      ///< The state node was left behind by an earlier domain instance.
  bool replaced_orphan = false;  ///< The state node replaced an orphaned one.
  bool was_ready = false;        ///< Reached InitWait, Initialised or Connected in this attempt.
  std::string state;             ///< Value of the state node, such as "4".
  Stamp state_entered_at;        ///< When the current state was entered.
  /// Permissions of the directory and of its state node; empty if unknown.
  std::vector<protocol::PermEntry> directory_permissions, state_permissions;
  /// The last permission change after the nodes were created.
  std::optional<Stamp> permissions_changed_at;
  std::optional<Stamp> error_at;  ///< When the driver first reported an error.
  std::string error_text;         ///< For example "2 reading script".
};

/// The most recent attempt to connect one device.
struct DeviceRecord {
  std::string device_class, id;  ///< As they appear in the frontend path.
  /// The backend's class, which may differ: "qdisk" for a vbd that QEMU serves.
  std::string backend_class;
  /// Creation of the first node of this attempt. `seq` is 0 if this instance has created none.
  Stamp created_at;
  Endpoint frontend, backend;
  /// The backend's nodes other than `state`, by relative path.
  std::map<std::string, std::string, std::less<>> backend_nodes;
  bool is_cdrom = false;
  std::optional<Stamp>
      hotplug_reported_at;  ///< When the hotplug script last reported a status or an error.
  std::optional<Stamp> connected_at;     ///< When both sides first reached Connected.
  std::optional<Stamp> disconnected_at;  ///< When either side left Connected.
  std::optional<Stamp> removed_at;       ///< When the toolstack started to remove the device.
  std::vector<Step> steps;

  [[nodiscard]] std::string name() const { return store::device_name(device_class, id); }
  /// Returns the value of a backend node, or "" if the node does not exist.
  [[nodiscard]] std::string_view backend_value(std::string_view name) const;
};

/// Builds a DeviceRecord for each device of a domain instance by replaying its changes.
class DeviceTable {
 public:
  explicit DeviceTable(const InstanceHistory& instance);
  /// Returns the devices in the order in which they were added.
  [[nodiscard]] const std::vector<DeviceRecord>& devices() const noexcept { return devices_; }

 private:
  void record_pair(const NodeChange& change);
  /// Returns the record of the device that a frontend or backend belongs to. Adds a record if there
  /// is none and `may_add` is set. Returns null for the primary console, or if no record exists and
  /// none can be added.
  DeviceRecord* find(DomId host_domid, bool is_frontend, std::string_view device_class,
                     std::string_view id, bool may_add);
  void apply(const NodeChange& change, bool is_orphaned);
  void apply_error(const NodeChange& change);

  DomId domid_;
  /// Maps a backend's domid and "class/id" to the class and ID of its frontend.
  std::map<std::pair<DomId, std::string>, std::pair<std::string, std::string>, std::less<>>
      frontend_by_backend_;
  std::vector<DeviceRecord> devices_;
};

}  // namespace vxs::diagnosis
