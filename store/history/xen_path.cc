#include "store/history/xen_path.hh"

#include <algorithm>
#include <array>
#include <charconv>

namespace vxs::store {
namespace {

/// Removes and returns the first component of `rest`, which must not start with a slash.
std::string_view take_name(std::string_view& rest) noexcept {
  const std::string_view name = rest.substr(0, rest.find('/'));
  rest.remove_prefix(std::min(rest.size(), name.size() + 1));
  return name;
}

std::optional<DomId> domid_of(std::string_view name) noexcept {
  DomId domid = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), domid);
  const bool whole = error == std::errc{} && end == name.data() + name.size();
  return whole ? std::optional(domid) : std::nullopt;
}

/// Fills in the device fields from a path such as "device/vif/0/state" or "backend/vif/3/0/state".
void find_device(XenPath& found, std::string_view rest) noexcept {
  const std::string_view kind = take_name(rest);
  if (kind != "device" && kind != "backend") return;
  const std::string_view device_class = take_name(rest);
  std::optional<DomId> served;
  if (kind == "backend") {
    served = domid_of(take_name(rest));
    if (!served) return;
  }
  const std::string_view device = take_name(rest);
  if (served) found.domid = served;
  if (device.empty()) {
    if (served) found.rest = {};
    return;
  }
  found.side = served ? XenPath::Side::kBack : XenPath::Side::kFront;
  found.device_class = device_class;
  found.device = device;
  found.rest = rest;
}

}  // namespace

XenPath parse_xen_path(std::string_view path) noexcept {
  constexpr std::string_view kHomes = "/local/domain/";
  constexpr std::string_view kToolstack = "/libxl/";
  XenPath found;
  const bool of_toolstack = path.starts_with(kToolstack);
  if (!of_toolstack && !path.starts_with(kHomes)) return found;
  std::string_view rest = path.substr(of_toolstack ? kToolstack.size() : kHomes.size());
  found.domid = domid_of(take_name(rest));
  if (!found.domid) return found;
  found.rest = rest;
  if (!of_toolstack) found.keeper = *found.domid;
  find_device(found, rest);
  if (of_toolstack && found.side != XenPath::Side::kNone) found.side = XenPath::Side::kToolstack;
  return found;
}

std::string_view xenbus_state(std::string_view value) noexcept {
  constexpr std::array<std::string_view, 9> kNames{
      "",        "Initialising", "InitWait",      "Initialised", "Connected",
      "Closing", "Closed",       "Reconfiguring", "Reconfigured"};
  if (value.size() != 1 || value[0] < '1' || value[0] > '8') return {};
  return kNames[static_cast<std::size_t>(value[0] - '0')];
}

}  // namespace vxs::store
