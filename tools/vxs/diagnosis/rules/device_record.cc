#include "tools/vxs/diagnosis/rules/device_record.hh"

#include <algorithm>

#include "store/history/format/xen_path.hh"

namespace vxs::diagnosis {
namespace {

using store::parse_xen_path;
using store::XenPath;

// These limits bound memory use, because a guest can write state nodes arbitrarily often.
constexpr std::size_t kMaxSteps = 64;
constexpr std::size_t kMaxDevices = 512;

std::string device_key(std::string_view device_class, std::string_view id) {
  return std::string(device_class) + '/' + std::string(id);
}

void add_step(DeviceRecord& device, const Stamp& stamp, std::string description) {
  Step step{stamp, 0, std::move(description)};
  if (!device.steps.empty()) step.duration_us = stamp.time_us - device.steps.back().stamp.time_us;
  // Drop a step from the middle: the first and last steps are the most informative.
  if (device.steps.size() == kMaxSteps) {
    device.steps.erase(device.steps.begin() + kMaxSteps / 2);
  }
  device.steps.push_back(std::move(step));
}

std::string state_text(std::string_view state) {
  const std::string_view name = store::xenbus_state(state);
  return name.empty() ? "invalid state \"" + std::string(state) + '"' : std::string(name);
}

/// Starts a new connection attempt, discarding the results of the previous one.
void start_attempt(DeviceRecord& device, const Stamp& stamp) {
  device.created_at = stamp;
  device.connected_at.reset();
  device.disconnected_at.reset();
  device.removed_at.reset();
  for (Endpoint* const endpoint : {&device.frontend, &device.backend}) {
    endpoint->error_at.reset();
    endpoint->replaced_orphan = false;
  }
  device.steps.clear();
}

void start_removal(DeviceRecord& device, const Stamp& stamp) {
  if (device.removed_at) return;
  device.removed_at = stamp;
  add_step(device, stamp, std::string(kRemoved));
}

void record_permissions(const DeviceRecord& device, Endpoint& endpoint,
                        std::vector<protocol::PermEntry>& current, const NodeChange& change) {
  // The daemon removes a destroyed domain from all permissions, which explains no earlier failure.
  const bool is_teardown = change.stamp.actor.is_daemon || device.removed_at;
  if (change.permissions.empty() || (is_teardown && !change.is_new)) return;
  if (change.is_new) {
    endpoint.permissions_changed_at.reset();
  } else if (!current.empty() && current != change.permissions) {
    endpoint.permissions_changed_at = change.stamp;
  }
  current = change.permissions;
}

// Updates `connected_at` and `disconnected_at` after either side has changed state.
void check_connection(DeviceRecord& device, const Stamp& stamp) {
  const bool is_connected = device.frontend.state == "4" && device.backend.state == "4";
  if (is_connected) {
    if (!device.connected_at) device.connected_at = stamp;
    device.disconnected_at.reset();
  } else if (device.connected_at && !device.disconnected_at) {
    device.disconnected_at = stamp;
  }
}

/// Loads a state node that an earlier domain instance left behind.
void load_orphaned_state(Endpoint& endpoint, const NodeChange& change) {
  endpoint.exists = endpoint.is_orphaned = true;
  endpoint.state = change.value.value_or("");
  endpoint.state_entered_at = change.stamp;
  endpoint.state_permissions = change.permissions;
}

void remove_state(DeviceRecord& device, Endpoint& endpoint, const Stamp& stamp) {
  if (endpoint.is_orphaned) {
    endpoint.state.clear();  // The orphaned node was cleaned up late.
  } else if (endpoint.exists) {
    start_removal(device, stamp);
  }
  endpoint.exists = endpoint.is_orphaned = false;
}

/// Handles the creation or modification of a state node.
void set_state(DeviceRecord& device, bool is_frontend, const NodeChange& change) {
  Endpoint& endpoint = is_frontend ? device.frontend : device.backend;
  const std::string& state = *change.value;
  if (change.is_new) {
    const bool is_new_attempt = device.removed_at || (endpoint.exists && !endpoint.is_orphaned);
    if (device.created_at.seq == 0 ||
        (is_new_attempt && device.created_at.seq != change.stamp.seq)) {
      start_attempt(device, change.stamp);
    }
    endpoint.was_ready = false;
  }
  record_permissions(device, endpoint, endpoint.state_permissions, change);
  const bool is_unchanged = !change.is_new && endpoint.state == state;
  if (device.removed_at || is_unchanged) return;
  if (device.created_at.seq == 0) device.created_at = change.stamp;
  endpoint.replaced_orphan = endpoint.replaced_orphan || endpoint.is_orphaned;
  endpoint.is_orphaned = false;
  endpoint.exists = true;
  endpoint.state = state;
  endpoint.state_entered_at = change.stamp;
  endpoint.was_ready = endpoint.was_ready || state == "2" || state == "3" || state == "4";
  const std::string description = (is_frontend ? "frontend " : "backend ") + state_text(state);
  // Toolstacks create the frontend and backend together, so report both as one step.
  const bool is_second_side = change.is_new && state == "1" && !device.steps.empty() &&
                              device.steps.back().stamp.seq == change.stamp.seq;
  if (!is_second_side) add_step(device, change.stamp, description);
  if (is_second_side && is_frontend) device.steps.back().description = description;
  check_connection(device, change.stamp);
}

/// Records the hotplug script's result: "hotplug-status", or "hotplug-error" with the reason.
void record_hotplug(DeviceRecord& device, std::string_view key, const NodeChange& change) {
  const bool is_status = key == "hotplug-status";
  if (is_status) device.hotplug_reported_at.reset();
  if (!change.value || change.value->empty()) return;
  device.hotplug_reported_at = change.stamp;
  if (is_status && !device.removed_at) {
    add_step(device, change.stamp, "hotplug " + *change.value);
  }
}

void set_backend_node(DeviceRecord& device, std::string_view key, const NodeChange& change,
                      bool is_orphaned) {
  // Keep the last known values while the device is being removed.
  if (device.removed_at && !change.value) return;
  if (change.value) {
    device.backend_nodes.insert_or_assign(std::string(key), *change.value);
  } else if (const auto found = device.backend_nodes.find(key);
             found != device.backend_nodes.end()) {
    device.backend_nodes.erase(found);
  }
  if (is_orphaned) return;
  if (key == "online" && change.value == "0") start_removal(device, change.stamp);
  if (key == "hotplug-status" || key == "hotplug-error") record_hotplug(device, key, change);
}

}  // namespace

std::string_view DeviceRecord::backend_value(std::string_view name) const {
  const auto found = backend_nodes.find(name);
  return found == backend_nodes.end() ? std::string_view() : found->second;
}

DeviceTable::DeviceTable(const InstanceHistory& instance) : domid_(instance.domid) {
  for (const NodeChange& change : instance.orphaned_nodes) record_pair(change);
  for (const NodeChange& change : instance.changes) record_pair(change);
  for (const NodeChange& change : instance.orphaned_nodes) apply(change, true);
  for (const NodeChange& change : instance.changes) apply(change, false);
  // Drop orphaned devices that this instance never reused.
  std::erase_if(devices_, [](const DeviceRecord& device) { return device.created_at.seq == 0; });
  std::ranges::stable_sort(devices_, {},
                           [](const DeviceRecord& record) { return record.created_at.seq; });
}

/// Records which frontend a backend belongs to. Their classes may differ: a "qdisk" backend serves
/// a "vbd" frontend.
void DeviceTable::record_pair(const NodeChange& change) {
  if (!change.value || !change.path.ends_with("/frontend")) return;
  const XenPath backend = parse_xen_path(change.path);
  if (backend.side != XenPath::Side::kBackend || backend.domid != domid_ ||
      backend.subpath != "frontend")
    return;
  // Only toolstacks pair devices. Ignore a backend that a guest created under its own domain path.
  if (backend.host_domid != 0 && change.stamp.actor.domid == backend.host_domid) return;
  const XenPath frontend = parse_xen_path(*change.value);
  // The primary console has no handshake, and its frontend is not under `device/`.
  const bool is_device = frontend.side == XenPath::Side::kFrontend;
  // The history truncates long values, so the frontend path may be incomplete. In that case use the
  // backend's device ID, which is the same as the frontend's device ID.
  const bool is_truncated = change.value->ends_with("…");
  if (is_truncated && !is_device) return;
  const std::string_view id = is_truncated ? backend.device : frontend.device;
  frontend_by_backend_[{backend.host_domid, device_key(backend.device_class, backend.device)}] =
      is_device ? std::pair(std::string(frontend.device_class), std::string(id))
                : std::pair<std::string, std::string>();
}

DeviceRecord* DeviceTable::find(DomId host_domid, bool is_frontend, std::string_view device_class,
                                std::string_view id, bool may_add) {
  std::string name(device_class);
  std::string number(id);
  if (!is_frontend) {
    const auto pair =
        frontend_by_backend_.find(std::pair(host_domid, device_key(device_class, id)));
    if (pair != frontend_by_backend_.end()) std::tie(name, number) = pair->second;
  }
  if (name.empty() || (name == "console" && number == "0")) return nullptr;
  const auto found = std::ranges::find_if(devices_, [&](const DeviceRecord& record) {
    return record.device_class == name && record.id == number;
  });
  if (found != devices_.end()) return &*found;
  if (!may_add || devices_.size() == kMaxDevices) return nullptr;
  DeviceRecord& device = devices_.emplace_back();
  device.device_class = name;
  device.id = number;
  return &device;
}

void DeviceTable::apply(const NodeChange& change, bool is_orphaned) {
  const XenPath path = parse_xen_path(change.path);
  if (path.side != XenPath::Side::kFrontend && path.side != XenPath::Side::kBackend) {
    if (!is_orphaned) apply_error(change);
    return;
  }
  if (path.domid != domid_) return;
  const bool is_frontend = path.side == XenPath::Side::kFrontend;
  // A guest can create directories under its domain path, but they do not count as devices.
  const bool by_guest = is_frontend && domid_ != 0 && change.stamp.actor.domid == domid_;
  DeviceRecord* const device =
      find(path.host_domid, is_frontend, path.device_class, path.device, !by_guest);
  if (device == nullptr) return;
  if (!is_frontend) device->backend_class = path.device_class;
  Endpoint& endpoint = is_frontend ? device->frontend : device->backend;
  if (path.subpath.empty()) {
    if (!change.value && endpoint.exists && !endpoint.is_orphaned)
      start_removal(*device, change.stamp);
    if (change.is_new && !is_frontend) {
      device->backend_nodes.clear();
      device->hotplug_reported_at.reset();
    }
    record_permissions(*device, endpoint, endpoint.directory_permissions, change);
  } else if (path.subpath != "state") {
    // Count the link to the other side as the start of the device: the toolstack may exit before it
    // writes a state node.
    const bool is_peer_link =
        (path.subpath == "backend" || path.subpath == "frontend") && change.value;
    if (is_peer_link && !is_orphaned && device->created_at.seq == 0)
      device->created_at = change.stamp;
    if (!is_frontend) set_backend_node(*device, path.subpath, change, is_orphaned);
  } else if (!change.value) {
    remove_state(*device, endpoint, change.stamp);
  } else if (is_orphaned) {
    load_orphaned_state(endpoint, change);
  } else {
    set_state(*device, is_frontend, change);
  }
  if (path.subpath == "device-type" && change.value) device->is_cdrom = *change.value == "cdrom";
}

/// Records a driver error. Drivers write errors to "error/<device path>/error" under their own
/// domain path.
void DeviceTable::apply_error(const NodeChange& change) {
  constexpr std::string_view kPrefix = "error/";
  constexpr std::string_view kSuffix = "/error";
  const XenPath path = parse_xen_path(change.path);
  if (!change.value || !path.subpath.starts_with(kPrefix) || !path.subpath.ends_with(kSuffix))
    return;
  if (path.subpath.size() <= kPrefix.size() + kSuffix.size()) return;
  std::string node = "/local/domain/" + std::to_string(path.host_domid) + '/';
  node +=
      path.subpath.substr(kPrefix.size(), path.subpath.size() - kPrefix.size() - kSuffix.size());
  const XenPath endpoint = parse_xen_path(node);
  const bool is_frontend = endpoint.side == XenPath::Side::kFrontend;
  if ((!is_frontend && endpoint.side != XenPath::Side::kBackend) || endpoint.domid != domid_)
    return;
  // Any guest can write error nodes under its domain path, even for devices it does not serve.
  // Accept backend errors only from the real backend.
  const auto pair =
      std::pair(endpoint.host_domid, device_key(endpoint.device_class, endpoint.device));
  if (!is_frontend && !frontend_by_backend_.contains(pair)) return;
  DeviceRecord* const device =
      find(endpoint.host_domid, is_frontend, endpoint.device_class, endpoint.device, false);
  if (device == nullptr || device->removed_at) return;
  Endpoint& side = is_frontend ? device->frontend : device->backend;
  if (side.error_at) return;  // Later errors are consequences of the first.
  side.error_at = change.stamp;
  side.error_text = *change.value;
  add_step(*device, change.stamp,
           (is_frontend ? "frontend error: " : "backend error: ") + *change.value);
}

}  // namespace vxs::diagnosis
