#include "store/diagnosis/device_record.hh"

#include <algorithm>

#include "store/history/xen_path.hh"

namespace vxs::diagnosis {
namespace {

using store::parse_xen_path;
using store::XenPath;

// A guest may write states as often as it likes.
constexpr std::size_t kMostSteps = 64;
constexpr std::size_t kMostDevices = 512;

std::string joined(std::string_view device_class, std::string_view id) {
  return std::string(device_class) + '/' + std::string(id);
}

void add_step(DeviceRecord& device, const Mark& mark, std::string what) {
  Step step{mark, 0, std::move(what)};
  if (!device.steps.empty()) step.took_us = mark.time_us - device.steps.back().mark.time_us;
  // The first steps say how it began and the last ones how it ended.
  if (device.steps.size() == kMostSteps) {
    device.steps.erase(device.steps.begin() + kMostSteps / 2);
  }
  device.steps.push_back(std::move(step));
}

std::string state_text(std::string_view state) {
  const std::string_view name = store::xenbus_state(state);
  return name.empty() ? "invalid state \"" + std::string(state) + '"' : std::string(name);
}

/// Another attempt to connect the same device, after it was removed.
void start_over(DeviceRecord& device, const Mark& mark) {
  device.made = mark;
  device.connected.reset();
  device.lost.reset();
  device.ended.reset();
  for (End* const end : {&device.front, &device.back}) {
    end->error.reset();
    end->has_replaced = false;
  }
  device.steps.clear();
}

void begin_end(DeviceRecord& device, const Mark& mark) {
  if (device.ended) return;
  device.ended = mark;
  add_step(device, mark, std::string(kRemoved));
}

void note_permissions(End& end, std::vector<protocol::PermEntry>& known, const NodeChange& change) {
  if (change.permissions.empty()) return;
  if (change.is_new) {
    end.permissions_changed.reset();
  } else if (!known.empty() && known != change.permissions) {
    end.permissions_changed = change.mark;
  }
  known = change.permissions;
}

void check_connection(DeviceRecord& device, const Mark& mark) {
  const bool is_connected = device.front.state == "4" && device.back.state == "4";
  if (is_connected) {
    if (!device.connected) device.connected = mark;
    device.lost.reset();
  } else if (device.connected && !device.lost) {
    device.lost = mark;
  }
}

/// What an earlier life left.
void keep_state(End& end, const NodeChange& change) {
  end.exists = end.is_left_over = true;
  end.state = change.value.value_or("");
  end.entered = change.mark;
  end.state_permissions = change.permissions;
}

void remove_state(DeviceRecord& device, End& end, const Mark& mark) {
  if (end.is_left_over) {
    end.state.clear();  // cleaned up, though late
  } else if (end.exists) {
    begin_end(device, mark);
  }
  end.exists = end.is_left_over = false;
}

/// The end was made, or somebody wrote its state.
void set_state(DeviceRecord& device, bool is_front, const NodeChange& change) {
  End& end = is_front ? device.front : device.back;
  const std::string& state = *change.value;
  if (change.is_new) {
    const bool is_next = device.ended || (end.exists && !end.is_left_over);
    if (device.made.seq == 0 || (is_next && device.made.seq != change.mark.seq)) {
      start_over(device, change.mark);
    }
    end.was_ready = false;
  }
  note_permissions(end, end.state_permissions, change);
  const bool is_same = !change.is_new && end.state == state;
  if (device.ended || is_same) return;
  if (device.made.seq == 0) device.made = change.mark;
  end.has_replaced = end.has_replaced || end.is_left_over;
  end.is_left_over = false;
  end.exists = true;
  end.state = state;
  end.entered = change.mark;
  end.was_ready = end.was_ready || state == "2" || state == "3" || state == "4";
  const std::string what = (is_front ? "frontend " : "backend ") + state_text(state);
  // Toolstacks make both ends at once: one line tells it.
  const bool is_second = change.is_new && state == "1" && !device.steps.empty() &&
                         device.steps.back().mark.seq == change.mark.seq;
  if (!is_second) add_step(device, change.mark, what);
  if (is_second && is_front) device.steps.back().what = what;
  check_connection(device, change.mark);
}

/// What the hotplug script says: "hotplug-status", and "hotplug-error" with the reason.
void note_hotplug(DeviceRecord& device, std::string_view key, const NodeChange& change) {
  const bool is_status = key == "hotplug-status";
  if (is_status) device.hotplug.reset();
  if (!change.value || change.value->empty()) return;
  device.hotplug = change.mark;
  if (is_status && !device.ended) {
    add_step(device, change.mark, "hotplug " + *change.value);
  }
}

void set_key(DeviceRecord& device, std::string_view key, const NodeChange& change,
             bool is_left_over) {
  if (device.ended && !change.value) return;  // what is removed with it was true until then
  if (change.value) {
    device.keys.insert_or_assign(std::string(key), *change.value);
  } else if (const auto found = device.keys.find(key); found != device.keys.end()) {
    device.keys.erase(found);
  }
  if (is_left_over) return;
  if (key == "online" && change.value == "0") begin_end(device, change.mark);
  if (key == "hotplug-status" || key == "hotplug-error") note_hotplug(device, key, change);
}

}  // namespace

std::string_view DeviceRecord::key(std::string_view name) const {
  const auto found = keys.find(name);
  return found == keys.end() ? std::string_view() : found->second;
}

DeviceTable::DeviceTable(const Life& life) : domid_(life.domid) {
  for (const NodeChange& change : life.left_over) note_pair(change);
  for (const NodeChange& change : life.changes) note_pair(change);
  for (const NodeChange& change : life.left_over) apply(change, true);
  for (const NodeChange& change : life.changes) apply(change, false);
  // What an earlier life left and nobody used again is no device of this one.
  std::erase_if(devices_, [](const DeviceRecord& device) { return device.made.seq == 0; });
  std::ranges::stable_sort(devices_, {}, [](const DeviceRecord& each) { return each.made.seq; });
}

/// A back-end may have another class than its front-end: "qdisk" serves a "vbd".
void DeviceTable::note_pair(const NodeChange& change) {
  if (!change.value || !change.path.ends_with("/frontend")) return;
  const XenPath back = parse_xen_path(change.path);
  if (back.side != XenPath::Side::kBack || back.domid != domid_ || back.rest != "frontend") return;
  // Toolstacks make pairs. A guest that makes one by itself serves nobody.
  if (back.keeper != 0 && change.mark.by.domid == back.keeper) return;
  const XenPath front = parse_xen_path(*change.value);
  // The first console has no handshake, and its front-end is no device.
  const bool is_device = front.side == XenPath::Side::kFront;
  // History shows only the beginning of a long path. Both ends have the same number.
  const bool is_cut = change.value->ends_with("…");
  if (is_cut && !is_device) return;
  const std::string_view id = is_cut ? back.device : front.device;
  pairs_[{back.keeper, joined(back.device_class, back.device)}] =
      is_device ? std::pair(std::string(front.device_class), std::string(id))
                : std::pair<std::string, std::string>();
}

DeviceRecord* DeviceTable::find(DomId keeper, bool is_front, std::string_view device_class,
                                std::string_view id, bool may_add) {
  std::string name(device_class);
  std::string number(id);
  if (!is_front) {
    const auto pair = pairs_.find(std::pair(keeper, joined(device_class, id)));
    if (pair != pairs_.end()) std::tie(name, number) = pair->second;
  }
  if (name.empty() || (name == "console" && number == "0")) return nullptr;
  const auto found = std::ranges::find_if(devices_, [&](const DeviceRecord& each) {
    return each.device_class == name && each.id == number;
  });
  if (found != devices_.end()) return &*found;
  if (!may_add || devices_.size() == kMostDevices) return nullptr;
  DeviceRecord& device = devices_.emplace_back();
  device.device_class = name;
  device.id = number;
  return &device;
}

void DeviceTable::apply(const NodeChange& change, bool is_left_over) {
  const XenPath path = parse_xen_path(change.path);
  if (path.side != XenPath::Side::kFront && path.side != XenPath::Side::kBack) {
    if (!is_left_over) apply_error(change);
    return;
  }
  if (path.domid != domid_) return;
  const bool is_front = path.side == XenPath::Side::kFront;
  // A guest may make directories in its home, but no devices.
  const bool by_guest = is_front && domid_ != 0 && change.mark.by.domid == domid_;
  DeviceRecord* const device =
      find(path.keeper, is_front, path.device_class, path.device, !by_guest);
  if (device == nullptr) return;
  if (!is_front) device->back_class = path.device_class;
  End& end = is_front ? device->front : device->back;
  if (path.rest.empty()) {
    if (!change.value && end.exists && !end.is_left_over) begin_end(*device, change.mark);
    if (change.is_new && !is_front) {
      device->keys.clear();
      device->hotplug.reset();
    }
    note_permissions(end, end.directory_permissions, change);
  } else if (path.rest != "state") {
    // A toolstack that stops here has made only this.
    const bool is_begun = (path.rest == "backend" || path.rest == "frontend") && change.value;
    if (is_begun && !is_left_over && device->made.seq == 0) device->made = change.mark;
    if (!is_front) set_key(*device, path.rest, change, is_left_over);
  } else if (!change.value) {
    remove_state(*device, end, change.mark);
  } else if (is_left_over) {
    keep_state(end, change);
  } else {
    set_state(*device, is_front, change);
  }
  if (path.rest == "device-type" && change.value) device->is_cdrom = *change.value == "cdrom";
}

/// Drivers report to "error/" and the name of their node, below the home of their domain.
void DeviceTable::apply_error(const NodeChange& change) {
  constexpr std::string_view kNode = "error/";
  constexpr std::string_view kValue = "/error";
  const XenPath path = parse_xen_path(change.path);
  if (!change.value || !path.rest.starts_with(kNode) || !path.rest.ends_with(kValue)) return;
  if (path.rest.size() <= kNode.size() + kValue.size()) return;
  std::string node = "/local/domain/" + std::to_string(path.keeper) + '/';
  node += path.rest.substr(kNode.size(), path.rest.size() - kNode.size() - kValue.size());
  const XenPath end = parse_xen_path(node);
  const bool is_front = end.side == XenPath::Side::kFront;
  if ((!is_front && end.side != XenPath::Side::kBack) || end.domid != domid_) return;
  // Each guest may write errors below its own home, also of devices that it does not serve.
  const auto pair = std::pair(end.keeper, joined(end.device_class, end.device));
  if (!is_front && !pairs_.contains(pair)) return;
  DeviceRecord* const device = find(end.keeper, is_front, end.device_class, end.device, false);
  if (device == nullptr || device->ended) return;
  End& side = is_front ? device->front : device->back;
  if (side.error) return;  // what follows from the first one
  side.error = change.mark;
  side.error_text = *change.value;
  add_step(*device, change.mark,
           (is_front ? "frontend error: " : "backend error: ") + *change.value);
}

}  // namespace vxs::diagnosis
