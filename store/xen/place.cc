#include "store/xen/place.hh"

#include <algorithm>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::xen {
namespace {

/// Removes "/NAME" from `rest`, which is empty or starts with a slash, and returns NAME.
std::string_view consume_name(std::string_view& rest) noexcept {
  if (rest.empty()) return {};
  const std::string_view name(rest.begin() + 1, std::find(rest.begin() + 1, rest.end(), '/'));
  rest.remove_prefix(1 + name.size());
  return name;
}

/// Moves `place` into the directory of `row`, unless the VM's name is invalid.
/// REQUIRES: place.subpath starts with row.prefix.
void enter_vm_directory(Place& place, const VmDirectory& row) noexcept {
  std::string_view rest = place.subpath.substr(row.prefix.size() - 1);
  if (row.naming == Naming::kUuid) {
    place.uuid = consume_name(rest);
  } else {
    const std::string_view device_class =
        row.naming == Naming::kClassAndDomid ? consume_name(rest) : std::string_view();
    const auto domid = parse_integer<DomId>(consume_name(rest));
    if (!domid) return;
    place.domid = domid;
    place.device_class = device_class;
    if (row.area == Area::kDomain) place.host_domid = *domid;
  }
  place.area = row.area;
  place.subpath = rest;
}

/// REQUIRES: place.subpath starts with row.prefix.
void enter_device_directory(Place& place, const DeviceDirectory& row) noexcept {
  std::string_view rest = place.subpath.substr(row.prefix.size() - 1);
  if (place.device_class.empty()) place.device_class = consume_name(rest);
  place.device = consume_name(rest);
  if (place.device.empty()) return;
  place.side = row.side;
  consume_prefix(rest, "/");
  place.key = rest;
}

}  // namespace

Place parse(std::string_view path) noexcept {
  Place place;
  place.subpath = path;
  // This runs several times for each change. Unrolling turns the rows into constants.
#pragma GCC unroll 32
  for (const VmDirectory& row : kVmDirectories) {
    if (row.parent == place.area && place.subpath.starts_with(row.prefix))
      enter_vm_directory(place, row);
  }
#pragma GCC unroll 32
  for (const DeviceDirectory& row : kDeviceDirectories) {
    if (row.parent == place.area && place.subpath.starts_with(row.prefix))
      enter_device_directory(place, row);
  }
  if (place.area == Area::kDomain && protocol::is_within(place.subpath, "/console")) {
    place.side = Side::kConsole;
    place.key = place.subpath.substr(1);
    place.device_class = consume_until(place.key, '/');
    place.device = "0";
  }
  return place;
}

bool Place::lists_vms() const noexcept {
  return std::ranges::any_of(kVmDirectories, [this](const VmDirectory& row) {
    return row.parent == area &&
           (subpath == row.list() || (row.naming == Naming::kClassAndDomid &&
                                      subpath.substr(0, subpath.rfind('/')) == row.list()));
  });
}

bool Place::is_above_devices() const noexcept {
  if (!device_class.empty()) return device.empty();
  return std::ranges::any_of(kDeviceDirectories, [this](const DeviceDirectory& row) {
    return row.parent == area && protocol::is_below(row.prefix, subpath);
  });
}

std::optional<OwnerPrefix> owner_prefix(std::string_view path) noexcept {
  const Place place = parse(path);
  const std::string_view rest = place.subpath;
  if (rest.empty()) return std::nullopt;  // A longer path may continue the VM's name.
  // The prefix ends with the first byte that rules out all nested directories.
  std::size_t shared = 0;
  for (const VmDirectory& row : kVmDirectories) {
    if (row.parent != place.area) continue;
    const auto [in_rest, in_prefix] = std::ranges::mismatch(rest, row.prefix);
    if (in_rest == rest.end() || in_prefix == row.prefix.end()) return std::nullopt;
    shared = std::max(shared, static_cast<std::size_t>(in_rest - rest.begin()));
  }
  return OwnerPrefix{path.size() - rest.size() + shared + 1, place.domid};
}

}  // namespace vxs::xen
