#include "tools/vxs/diagnosis/model/node_role.hh"

#include <algorithm>
#include <initializer_list>

#include "protocol/path.hh"
#include "store/base/error_text.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::diagnosis {
namespace {

using Kind = NodeRole::Kind;

/// A guest can create directories with long names below `device`. No real device has one.
constexpr std::size_t kMaxNameBytes = 32;

bool is_one_of(std::string_view text, std::initializer_list<std::string_view> choices) noexcept {
  return std::ranges::find(choices, text) != choices.end();
}

NodeRole with_kind(NodeRole role, Kind kind, std::string_view key = {}) noexcept {
  role.kind = kind;
  role.key = key;
  return role;
}

NodeRole classify_in_device(const NodeRole& role, const xen::Place& place) noexcept {
  const std::string_view key = place.key;
  if (place.side == xen::Side::kFrontend) {
    const bool is_relevant = is_one_of(key, {"", "state", "backend", "device-type", "disconnect"});
    return is_relevant ? with_kind(role, Kind::kFrontend, key) : NodeRole{};
  }
  if (place.side == xen::Side::kBackend) {
    const bool is_relevant = is_one_of(
        key, {"", "state", "online", "script", "params", "type", "error", "hotplug-status",
              "hotplug-error", "physical-device", "physical-device-path"});
    return is_relevant ? with_kind(role, Kind::kBackend, key) : NodeRole{};
  }
  if (key.empty()) return with_kind(role, Kind::kAncestor);
  if (key != "error") return {};
  return with_kind(
      role, place.side == xen::Side::kFrontendError ? Kind::kFrontendError : Kind::kBackendError);
}

/// Classifies a path in or above a frontend, a backend or their error reports.
NodeRole classify_device(NodeRole role, const xen::Place& place) noexcept {
  // `device/suspend` holds an event channel and is not a device.
  if (place.device_class == "suspend" || place.device_class.size() > kMaxNameBytes ||
      place.device.size() > kMaxNameBytes)
    return {};
  role.device_class = place.device_class;
  role.device_id = place.device;
  return place.device.empty() ? with_kind(role, Kind::kAncestor) : classify_in_device(role, place);
}

NodeRole classify_in_domain(const NodeRole& role, const xen::Place& place,
                            std::string_view key) noexcept {
  if (place.side == xen::Side::kToolstack) return {};
  if (!place.device_class.empty() && place.side != xen::Side::kConsole)
    return classify_device(role, place);
  if (key.starts_with("data/") || key.starts_with("attr/"))
    return with_kind(role, Kind::kGuestAgent);
  if (is_one_of(key, {"", "name", "vm", "domid", "domain-type", "action-request", "hvmloader",
                      "console", "console/tty", "console/ring-ref", "control/shutdown",
                      "control/feature-poweroff", "image/device-model-domid"})) {
    return with_kind(role, Kind::kDomain, key);
  }
  if (key == "control" || key == "image" || place.is_above_devices())
    return with_kind(role, Kind::kAncestor);
  if (!place.lists_vms() || protocol::base_name(place.subpath).size() > kMaxNameBytes) return {};
  return {.kind = Kind::kAncestor, .host_domid = place.host_domid};
}

}  // namespace

NodeRole classify_node(std::string_view path) noexcept {
  const xen::Place place = xen::parse(path);
  const NodeRole role{.domid = place.domid, .host_domid = place.host_domid};
  const std::string_view key = place.subpath.substr(place.subpath.empty() ? 0 : 1);
  switch (place.area) {
    case xen::Area::kNone:
      return !path.empty() && protocol::is_within(xen::kDomainsPath, path)
                 ? with_kind(role, Kind::kAncestor)
                 : NodeRole{};
    case xen::Area::kDomain:
      return classify_in_domain(role, place, key);
    case xen::Area::kBackends:
    case xen::Area::kBackendErrors:
      return classify_device(role, place);
    case xen::Area::kDeviceModel:
      return is_one_of(key, {"", "state"}) ? with_kind(role, Kind::kDeviceModel, key) : NodeRole{};
    case xen::Area::kVchan:  // It shows that the server runs, and proves nothing about the client.
      return {.kind = Kind::kGuestAgent, .domid = place.host_domid, .host_domid = place.host_domid};
    case xen::Area::kLibxl:
      if (key.empty()) return with_kind(role, Kind::kAncestor);
      return key == "type" ? with_kind(role, Kind::kDomainType) : NodeRole{};
    default:
      return {};
  }
}

}  // namespace vxs::diagnosis
