#include "store/history/format/xen_operation.hh"

#include <algorithm>
#include <initializer_list>
#include <vector>

#include "protocol/escape.hh"
#include "protocol/path_glob.hh"
#include "store/xen/device.hh"
#include "store/xen/place.hh"

namespace vxs::store {
namespace {

/// Nodes in one kind of per-VM directory.
struct NodePattern {
  xen::Area area;
  std::string_view glob;  ///< Matches xen::Place::subpath.
};

/// A change with its parsed path, in which all directories of one device have the same class.
struct PlacedChange {
  const FormattedChange* change;
  xen::Place place;

  [[nodiscard]] bool matches(const NodePattern& pattern) const {
    return place.area == pattern.area &&
           protocol::path_glob_matches(pattern.glob, place.subpath.empty() ? "/" : place.subpath);
  }
  [[nodiscard]] bool sets_value() const {
    return change->kind == ChangeKind::kCreate || change->kind == ChangeKind::kWrite;
  }
  [[nodiscard]] bool is_in_device() const { return place.side != xen::Side::kNone; }
  [[nodiscard]] bool is_in(const xen::Place& device) const {
    // xenopsd's private directory is named only after the VM's UUID.
    return is_in_device() && (!place.domid || place.domid == device.domid) &&
           place.device_class == device.device_class && place.device == device.device;
  }
};
using PlacedChanges = std::span<const PlacedChange>;

PlacedChange place_change(const FormattedChange& change) {
  xen::Place place = xen::parse(change.path);
  if (place.side == xen::Side::kBackend || place.side == xen::Side::kToolstack) {
    place.device_class = xen::frontend_class(place.device_class);
  } else if (place.side == xen::Side::kConsole) {
    // Only its backend identifies the creation or removal of the primary console.
    place.side = xen::Side::kFrontend;
    place.key = place.subpath;
  } else if (place.side != xen::Side::kFrontend) {
    place.side = xen::Side::kNone;  // An error report is not part of any operation.
  }
  return {&change, place};
}

std::string name_of_device(const xen::Place& device) {
  return escaped_device_name(device.device_class, device.device);
}

/// Matches the creation or removal of exactly one domain path.
std::optional<XenOperation> match_domain(PlacedChanges changes, ChangeKind kind, DomId actor) {
  std::optional<DomId> domid;
  for (const PlacedChange& each : changes) {
    if (each.change->kind != kind || each.place.area != xen::Area::kDomain ||
        !each.place.subpath.empty() || each.place.domid == actor) {
      continue;
    }
    if (domid && domid != each.place.domid) return std::nullopt;
    domid = each.place.domid;
  }
  if (!domid) return std::nullopt;
  return XenOperation{*domid, kind == ChangeKind::kCreate ? "create" : "remove"};
}

/// Returns true if changes[index] removes a directory that held `device`. libxl removes such
/// directories once they are empty, from the bottom up.
bool prunes_directory(PlacedChanges changes, std::size_t index, const xen::Place& device) {
  const PlacedChange& each = changes[index];
  if (each.change->kind != ChangeKind::kRemove) return false;
  const std::string_view path = each.change->path;
  const std::string_view previous = index == 0 ? "" : changes[index - 1].change->path;
  if (previous.substr(0, previous.rfind('/')) == path) return true;
  // QEMU and driver domains remove the device's own directory themselves.
  return each.place.domid == device.domid && !each.place.device_class.empty() &&
         each.place.device.empty();
}

/// Returns true if every explicit change belongs to one of `devices`, which must not be empty.
bool changes_only_devices(PlacedChanges changes, std::span<const xen::Place> devices) {
  for (std::size_t i = 0; i < changes.size(); ++i) {
    const auto contains = [&](const xen::Place& device) { return changes[i].is_in(device); };
    if (!changes[i].change->implicit && std::ranges::none_of(devices, contains) &&
        !prunes_directory(changes, i, devices.front())) {
      return false;
    }
  }
  return true;
}

/// Matches the creation or removal of up to eight devices of one VM.
std::optional<XenOperation> match_devices(PlacedChanges changes, ChangeKind kind) {
  constexpr std::size_t kMaxDevices = 8;
  constexpr std::size_t kMaxListed = 3;
  std::vector<xen::Place> devices;
  for (const PlacedChange& each : changes) {
    if (each.change->kind != kind || !each.is_in_device() || !each.place.domid ||
        !each.place.key.empty())
      continue;
    // The toolstack's copy does not make a device, but may be all that remains of one.
    const bool is_cleanup = kind == ChangeKind::kRemove && changes.size() > 1;
    if (each.place.side == xen::Side::kToolstack && !is_cleanup) continue;
    if (std::ranges::any_of(devices, [&](const xen::Place& seen) { return each.is_in(seen); }))
      continue;
    devices.push_back(each.place);
    if (devices.size() > kMaxDevices || each.place.domid != devices.front().domid) return {};
  }
  if (devices.empty() || !changes_only_devices(changes, devices)) return std::nullopt;
  const bool is_removal = kind == ChangeKind::kRemove;
  std::string text = is_removal ? "remove " : "add ";
  for (std::size_t i = 0; i < devices.size() && i < kMaxListed; ++i) {
    text += (i == 0 ? "" : ", ") + name_of_device(devices[i]);
  }
  if (devices.size() > kMaxListed) {
    text += " and " + std::to_string(devices.size() - kMaxListed) + " more";
  }
  return XenOperation{*devices.front().domid, std::move(text), is_removal ? "from" : "to"};
}

/// Returns the change that sets the node `key` of a backend, or null.
const PlacedChange* find_backend_key(PlacedChanges changes, std::string_view key) {
  const auto found = std::ranges::find_if(changes, [&](const PlacedChange& each) {
    return each.sets_value() && each.place.side == xen::Side::kBackend && each.place.key == key;
  });
  return found == changes.end() ? nullptr : &*found;
}

/// Matches the request to close a backend, which precedes its removal. A forced request also
/// removes the frontend.
std::optional<XenOperation> match_unplug(PlacedChanges changes) {
  const PlacedChange* online = find_backend_key(changes, "online");
  if (online == nullptr || after_arrow(online->change->value) != "0" ||
      !changes_only_devices(changes, {&online->place, 1})) {
    return std::nullopt;
  }
  const bool is_forced = std::ranges::any_of(
      changes, [](const PlacedChange& each) { return each.change->kind == ChangeKind::kRemove; });
  return XenOperation{*online->place.domid,
                      (is_forced ? "force-unplug " : "unplug ") + name_of_device(online->place),
                      "from"};
}

/// Matches `xl cd-insert` and `xl cd-eject`.
std::optional<XenOperation> match_medium(PlacedChanges changes) {
  const PlacedChange* params = find_backend_key(changes, "params");
  const auto describes_medium = [&](const PlacedChange& each) {
    return each.sets_value() && each.is_in(params->place) &&
           (each.place.key == "params" || each.place.key == "type");
  };
  if (params == nullptr || !std::ranges::all_of(changes, describes_medium)) return std::nullopt;
  return XenOperation{*params->place.domid, "change medium of " + name_of_device(params->place),
                      "on"};
}

/// Returns the first change that matches `required`, provided that every explicit change sets a
/// node of the same VM which matches that pattern or one of `others`. Otherwise returns null.
const PlacedChange* find_setting(PlacedChanges changes, const NodePattern& required,
                                 std::initializer_list<NodePattern> others) {
  const auto found = std::ranges::find_if(changes, [&](const PlacedChange& each) {
    return each.place.domid && each.matches(required);
  });
  if (found == changes.end()) return nullptr;
  const auto belongs = [&](const PlacedChange& each) {
    if (each.change->implicit) return true;
    const auto matches = [&](const NodePattern& pattern) { return each.matches(pattern); };
    return each.sets_value() && (!each.place.domid || each.place.domid == found->place.domid) &&
           (matches(required) || std::ranges::any_of(others, matches));
  };
  return std::ranges::all_of(changes, belongs) ? &*found : nullptr;
}

/// Matches the end of the domain builder's work, `xl mem-set`, `xl vcpu-set` and `xl rename`.
std::optional<XenOperation> match_settings(PlacedChanges changes) {
  using enum xen::Area;
  if (const auto* ring = find_setting(changes, {kDomain, "/store/ring-ref"},
                                      {{kDomain, "/**"}, {kBackends, "/**"}, {kVm, "/**"}})) {
    return XenOperation{*ring->place.domid, "build"};
  }
  if (const auto* target = find_setting(changes, {kDomain, "/memory/target"},
                                        {{kDomain, "/memory/static-max"}, {kVm, "/memory"}})) {
    return XenOperation{*target->place.domid, "set memory " + target->change->value, "on"};
  }
  if (const auto* cpu = find_setting(changes, {kDomain, "/cpu/*/availability"}, {})) {
    return XenOperation{*cpu->place.domid, "set online vCPUs", "on"};
  }
  if (const auto* name = find_setting(changes, {kDomain, "/name"}, {{kVm, "/name"}})) {
    const std::string& value = name->change->value;
    if (const std::size_t arrow = value.find(kValueArrow); arrow != std::string::npos) {
      return XenOperation{*name->place.domid, "rename from " + value.substr(0, arrow), "to"};
    }
  }
  return std::nullopt;
}

/// Matches the move of a directory to another UUID, which xenopsd performs during a migration.
std::optional<XenOperation> match_uuid_change(PlacedChanges changes) {
  const PlacedChange& removal = changes.front();
  const std::string_view uuid = changes.back().place.uuid;
  if (removal.change->kind != ChangeKind::kRemove || removal.place.uuid.empty() ||
      !removal.place.subpath.empty() || removal.place.domid || uuid.empty() ||
      uuid == removal.place.uuid)
    return std::nullopt;
  std::optional<DomId> domid;
  for (const PlacedChange& each : changes.subspan(1)) {
    if (!each.sets_value() || each.place.uuid != uuid) return std::nullopt;
    if (each.place.domid) domid = each.place.domid;
  }
  if (!domid) return std::nullopt;
  return XenOperation{*domid, "change UUID", "of"};
}

/// A single change is more informative than the name of an operation.
bool has_several_explicit(std::span<const FormattedChange> changes) {
  return std::ranges::count(changes, false, &FormattedChange::implicit) > 1;
}

}  // namespace

std::string escaped_device_name(std::string_view device_class, std::string_view device) {
  constexpr std::size_t kMaxLength = 32;  // Guests can choose arbitrary device names.
  const auto escape_and_truncate = [](std::string_view name) {
    std::string text = protocol::escaped(name.substr(0, kMaxLength));
    if (name.size() > kMaxLength) text += kEllipsis;
    return text;
  };
  return xen::device_name(escape_and_truncate(device_class), escape_and_truncate(device));
}

std::optional<XenOperation> match_toolstack_operation(std::span<const FormattedChange> changes,
                                                      DomId actor) {
  if (changes.size() == 1 && changes.front().kind == ChangeKind::kWrite) return std::nullopt;
  std::vector<PlacedChange> placed;
  placed.reserve(changes.size());
  const bool is_single = !has_several_explicit(changes);
  for (const FormattedChange& change : changes) {
    // A stray write recreates the missing ancestors of its node, but no domain or device.
    if (!is_single || !change.implicit) placed.push_back(place_change(change));
  }
  if (auto found = match_domain(placed, ChangeKind::kCreate, actor)) return found;
  if (auto found = match_devices(placed, ChangeKind::kCreate)) return found;
  if (auto found = match_domain(placed, ChangeKind::kRemove, actor)) return found;
  if (!is_single) {
    for (const auto match : {match_unplug, match_medium, match_settings, match_uuid_change}) {
      if (auto found = match(placed)) return found;
    }
  }
  return match_devices(placed, ChangeKind::kRemove);
}

std::optional<XenOperation> match_driver_operation(std::span<const FormattedChange> changes) {
  if (!has_several_explicit(changes)) return std::nullopt;
  const xen::Place end = place_change(changes.front()).place;
  const bool is_frontend = end.side == xen::Side::kFrontend;
  if (!is_frontend && end.side != xen::Side::kBackend) return std::nullopt;
  bool has_feature = false;
  for (const FormattedChange& change : changes) {
    const PlacedChange each = place_change(change);
    const std::string_view key = each.place.key;
    if (!each.sets_value() || !each.is_in(end) || each.place.side != end.side) return std::nullopt;
    // The name must not conceal a new device or a step of the handshake.
    if (key.empty() || key == "state" || key.starts_with("hotplug-")) return std::nullopt;
    has_feature = has_feature || key.starts_with("feature-");
  }
  if (!has_feature) return std::nullopt;
  return XenOperation{
      *end.domid,
      "publish " + name_of_device(end) + (is_frontend ? " frontend" : " backend") + " features",
      "on"};
}

}  // namespace vxs::store
