#include "store/history/format/change_description.hh"

#include <algorithm>
#include <tuple>

#include "protocol/escape.hh"
#include "store/history/format/device_name.hh"
#include "store/history/format/xen_path.hh"

namespace vxs::store {
namespace {

using Device = std::tuple<DomId, std::string_view, std::string_view>;

/// The VMs and devices whose root nodes were created or removed. The number of devices is limited
/// because a guest can create arbitrarily many nodes that look like devices.
struct Roots {
  static constexpr std::size_t kMaxDevices = 8;
  std::vector<DomId> domains;
  std::vector<Device> devices;
  [[nodiscard]] bool too_many() const { return domains.size() > 1 || devices.size() > kMaxDevices; }
};

bool is_device(const XenPath& path) noexcept {
  return path.side == XenPath::Side::kFrontend || path.side == XenPath::Side::kBackend;
}

bool is_by_guest(const MessageParts& parts) noexcept {
  return !parts.by_daemon && parts.origin.domid != 0 && parts.origin.command.empty();
}

/// Returns the directory of the device to which `path` belongs. REQUIRES: is_device(parsed).
std::string_view device_directory(std::string_view path, const XenPath& parsed) noexcept {
  return parsed.subpath.empty() ? path : path.substr(0, path.size() - parsed.subpath.size() - 1);
}

/// Returns the class of the frontends that a class of backends serves.
std::string_view frontend_class(std::string_view backend_class) noexcept {
  if (backend_class == "qdisk" || backend_class == "vbd3" || backend_class == "tap") return "vbd";
  return backend_class == "qusb" ? "vusb" : backend_class;
}

/// Returns true for a domain path such as "/local/domain/3".
bool is_domain_path(std::string_view path, const XenPath& parsed) noexcept {
  constexpr std::string_view kDomainPathPrefix = "/local/domain/";
  return path.starts_with(kDomainPathPrefix) && parsed.side == XenPath::Side::kNone &&
         path.find('/', kDomainPathPrefix.size()) == std::string_view::npos;
}

template <typename Item>
void add_unique(std::vector<Item>& items, const Item& item) {
  if (std::ranges::find(items, item) == items.end()) items.push_back(item);
}

Roots find_roots(std::span<const FormattedChange> changes, ChangeKind kind, DomId actor) {
  Roots roots;
  for (const FormattedChange& change : changes) {
    if (change.kind != kind) continue;
    const XenPath path = parse_xen_path(change.path);
    if (!path.domid || !path.subpath.empty()) continue;
    if (is_domain_path(change.path, path) && path.domid != actor)
      add_unique(roots.domains, *path.domid);
    if (is_device(path)) {
      add_unique(roots.devices, Device{*path.domid, path.device_class, path.device});
    }
    if (roots.too_many()) break;
  }
  return roots;
}

/// Returns true if all `devices` belong to one VM and every explicit change is to one of them.
bool changes_only_devices(std::span<const Device> devices,
                          std::span<const FormattedChange> changes) {
  const DomId domid = std::get<0>(devices.front());
  if (!std::ranges::all_of(devices,
                           [&](const Device& device) { return std::get<0>(device) == domid; })) {
    return false;
  }
  return std::ranges::all_of(changes, [&](const FormattedChange& change) {
    if (change.implicit) return true;
    const XenPath path = parse_xen_path(change.path);
    return path.side != XenPath::Side::kNone &&
           std::ranges::find(devices, Device{*path.domid, path.device_class, path.device}) !=
               devices.end();
  });
}

/// If the changes create or remove an entire VM or entire devices, fills in `description` and
/// returns true.
bool match_vm_or_devices(std::span<const FormattedChange> changes, ChangeKind kind, DomId actor,
                         ChangeDescription& description) {
  const Roots roots = find_roots(changes, kind, actor);
  if (roots.too_many()) return false;
  description.is_removal = kind == ChangeKind::kRemove;
  if (!roots.domains.empty()) {
    description.kind = ChangeDescription::Kind::kVm;
    description.domid = roots.domains.front();
    return true;
  }
  if (roots.devices.empty() || !changes_only_devices(roots.devices, changes)) return false;
  description.kind = ChangeDescription::Kind::kDevices;
  description.domid = std::get<0>(roots.devices.front());
  for (const auto& [domid, device_class, device] : roots.devices) {
    description.names.push_back(escaped_device_name(device_class, device));
  }
  return true;
}

}  // namespace

std::string escaped_device_name(std::string_view device_class, std::string_view device) {
  constexpr std::size_t kMaxLength = 32;  // Guests can choose arbitrary device names.
  const auto escape_and_truncate = [](std::string_view name) {
    std::string text = protocol::escaped(name.substr(0, kMaxLength));
    if (name.size() > kMaxLength) text += kEllipsis;
    return text;
  };
  return device_name(escape_and_truncate(device_class), escape_and_truncate(device));
}

std::string_view new_value(const FormattedChange& change) noexcept {
  return after_arrow(change.value);
}

std::optional<DomId> affected_vm(std::string_view path, const MessageParts& parts) noexcept {
  const XenPath parsed = parse_xen_path(path);
  return parts.is_unconfirmed && parsed.host_domid != 0 ? parsed.host_domid : parsed.domid;
}

bool is_attached_backend(std::string_view path, const HasValue& has_value) {
  const XenPath parsed = parse_xen_path(path);
  if (parsed.side != XenPath::Side::kBackend) return false;
  std::string link = std::to_string(*parsed.domid) + "/device/";
  link.append(frontend_class(parsed.device_class))
      .append("/")
      .append(parsed.device)
      .append("/backend");
  const std::string_view directory = device_directory(path, parsed);
  return has_value("/local/domain/" + link, directory) || has_value("/libxl/" + link, directory);
}

bool has_unconfirmed_backend(const MessageParts& parts, const HasValue& has_value) {
  if (!is_by_guest(parts)) return false;
  std::string_view confirmed;
  for (const FormattedChange& change : parts.changes) {
    const XenPath path = parse_xen_path(change.path);
    if (change.implicit || path.host_domid == 0) continue;
    if (path.side == XenPath::Side::kBackend) {
      const std::string_view directory = device_directory(change.path, path);
      if (directory != confirmed && !is_attached_backend(directory, has_value)) return true;
      confirmed = directory;
    } else if (path.domid != path.host_domid) {  // backend/TYPE/GUEST
      return true;
    }
  }
  return false;
}

ChangeDescription describe_changes(std::span<const FormattedChange> changes,
                                   const MessageParts& parts) {
  ChangeDescription description;
  const DomId actor = parts.origin.domid;
  if (!is_by_guest(parts) &&
      (match_vm_or_devices(changes, ChangeKind::kCreate, actor, description) ||
       match_vm_or_devices(changes, ChangeKind::kRemove, actor, description))) {
    return description;
  }
  const auto is_explicit = [](const FormattedChange& change) { return !change.implicit; };
  const auto first = std::ranges::find_if(changes, is_explicit);
  if (first == changes.end()) return description;
  if (std::find_if(first + 1, changes.end(), is_explicit) != changes.end()) {
    description.kind = ChangeDescription::Kind::kNodes;
    return description;
  }
  description.kind = ChangeDescription::Kind::kNode;
  description.node = &*first;
  if (parts.is_unconfirmed) return description;
  const XenPath path = parse_xen_path(first->path);
  const bool sets_value = first->kind == ChangeKind::kCreate || first->kind == ChangeKind::kWrite;
  if (!sets_value || !is_device(path) || path.subpath.empty() || first->value.empty())
    return description;
  description.kind = ChangeDescription::Kind::kDevice;
  description.domid = path.domid;
  description.names.push_back(escaped_device_name(path.device_class, path.device));
  description.is_frontend = path.side == XenPath::Side::kFrontend;
  description.host_domid = path.host_domid;
  description.key = path.subpath;
  description.value = new_value(*first);
  return description;
}

}  // namespace vxs::store
