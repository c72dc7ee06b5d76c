#include "store/history/deed.hh"

#include <algorithm>
#include <tuple>

#include "protocol/escape.hh"
#include "store/history/device_name.hh"
#include "store/history/subject.hh"
#include "store/history/xen_path.hh"

namespace vxs::store {
namespace {

using Device = std::tuple<DomId, std::string_view, std::string_view>;

/// The VMs and devices whose root nodes were created or removed. The number is limited because a
/// guest can create arbitrarily many nodes that look like devices.
struct Roots {
  static constexpr std::size_t kMost = 8;
  std::vector<DomId> homes;
  std::vector<Device> devices;
  [[nodiscard]] bool too_many() const { return homes.size() > 1 || devices.size() > kMost; }
};

bool is_device(const XenPath& path) noexcept {
  return path.side == XenPath::Side::kFront || path.side == XenPath::Side::kBack;
}

/// Returns true for a domain path such as "/local/domain/3".
bool is_home(std::string_view path, const XenPath& parsed) noexcept {
  constexpr std::string_view kHomes = "/local/domain/";
  return path.starts_with(kHomes) && parsed.side == XenPath::Side::kNone &&
         path.find('/', kHomes.size()) == std::string_view::npos;
}

template <typename Item>
void add_once(std::vector<Item>& items, const Item& item) {
  if (std::ranges::find(items, item) == items.end()) items.push_back(item);
}

Roots find_roots(std::span<const ShownChange> changes, ChangeKind kind, std::optional<DomId> by) {
  Roots roots;
  for (const ShownChange& change : changes) {
    if (change.kind != kind) continue;
    const XenPath path = parse_xen_path(change.path);
    if (!path.domid || !path.rest.empty()) continue;
    if (is_home(change.path, path) && path.domid != by) add_once(roots.homes, *path.domid);
    if (is_device(path)) {
      add_once(roots.devices, Device{*path.domid, path.device_class, path.device});
    }
    if (roots.too_many()) break;
  }
  return roots;
}

/// Returns true if all `devices` belong to one VM and every explicit change is to one of them.
bool are_all(std::span<const Device> devices, std::span<const ShownChange> changes) {
  const DomId domid = std::get<0>(devices.front());
  if (!std::ranges::all_of(devices, [&](const Device& one) { return std::get<0>(one) == domid; })) {
    return false;
  }
  return std::ranges::all_of(changes, [&](const ShownChange& change) {
    if (change.implicit) return true;
    const XenPath path = parse_xen_path(change.path);
    return path.side != XenPath::Side::kNone &&
           std::ranges::find(devices, Device{*path.domid, path.device_class, path.device}) !=
               devices.end();
  });
}

/// If the changes create or remove an entire VM or entire devices, fills in `description` and
/// returns true.
bool find_whole(std::span<const ShownChange> changes, ChangeKind kind, std::optional<DomId> by,
                Deed& deed) {
  const Roots roots = find_roots(changes, kind, by);
  if (roots.too_many()) return false;
  deed.removes = kind == ChangeKind::kRemove;
  if (!roots.homes.empty()) {
    deed.kind = Deed::Kind::kVm;
    deed.domid = roots.homes.front();
    return true;
  }
  if (roots.devices.empty() || !are_all(roots.devices, changes)) return false;
  deed.kind = Deed::Kind::kDevices;
  deed.domid = std::get<0>(roots.devices.front());
  for (const auto& [domid, device_class, device] : roots.devices) {
    deed.names.push_back(escaped_device_name(device_class, device));
  }
  return true;
}

}  // namespace

std::string escaped_device_name(std::string_view device_class, std::string_view device) {
  constexpr std::size_t kMost = 32;  // Guests can choose arbitrary device names.
  const auto cut = [](std::string_view name) {
    std::string text = protocol::escaped(name.substr(0, kMost));
    if (name.size() > kMost) text += kEllipsis;
    return text;
  };
  return device_name(cut(device_class), cut(device));
}

std::string_view new_value(const ShownChange& change) noexcept {
  constexpr std::string_view kArrow = "→";
  const std::string_view value = change.value;
  const std::size_t arrow = value.rfind(kArrow);
  return arrow == std::string_view::npos ? value : value.substr(arrow + kArrow.size());
}

Deed deed_of(std::span<const ShownChange> changes, std::optional<DomId> by) {
  Deed deed;
  if (find_whole(changes, ChangeKind::kCreate, by, deed)) return deed;
  if (find_whole(changes, ChangeKind::kRemove, by, deed)) return deed;
  const auto named = [](const ShownChange& change) { return !change.implicit; };
  const auto first = std::ranges::find_if(changes, named);
  if (first == changes.end()) return deed;
  if (std::find_if(first + 1, changes.end(), named) != changes.end()) {
    deed.kind = Deed::Kind::kNodes;
    return deed;
  }
  deed.kind = Deed::Kind::kNode;
  deed.node = &*first;
  const XenPath path = parse_xen_path(first->path);
  const bool sets = first->kind == ChangeKind::kCreate || first->kind == ChangeKind::kWrite;
  if (!sets || !is_device(path) || path.rest.empty() || first->value.empty()) return deed;
  deed.kind = Deed::Kind::kDevice;
  deed.domid = path.domid;
  deed.names.push_back(escaped_device_name(path.device_class, path.device));
  deed.is_front = path.side == XenPath::Side::kFront;
  deed.keeper = path.keeper;
  deed.key = path.rest;
  deed.value = new_value(*first);
  return deed;
}

}  // namespace vxs::store
