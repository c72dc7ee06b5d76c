#include "store/history/format/xen_path.hh"

#include <algorithm>
#include <array>
#include <charconv>

namespace vxs::store {
namespace {

/// Removes and returns the first component of `rest`, which must not start with a slash.
std::string_view next_component(std::string_view& rest) noexcept {
  const std::string_view name = rest.substr(0, rest.find('/'));
  rest.remove_prefix(std::min(rest.size(), name.size() + 1));
  return name;
}

std::optional<DomId> parse_domid(std::string_view name) noexcept {
  DomId domid = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), domid);
  const bool valid = error == std::errc{} && end == name.data() + name.size();
  return valid ? std::optional(domid) : std::nullopt;
}

/// Fills in the device fields from a path such as "device/vif/0/state" or "backend/vif/3/0/state".
void parse_device(XenPath& parsed, std::string_view rest) noexcept {
  const std::string_view kind = next_component(rest);
  if (kind != "device" && kind != "backend") return;
  const std::string_view device_class = next_component(rest);
  std::optional<DomId> frontend_domid;
  if (kind == "backend") {
    frontend_domid = parse_domid(next_component(rest));
    if (!frontend_domid) return;
  }
  const std::string_view device = next_component(rest);
  if (frontend_domid) parsed.domid = frontend_domid;
  if (device.empty()) {
    if (frontend_domid) parsed.subpath = {};
    return;
  }
  parsed.side = frontend_domid ? XenPath::Side::kBackend : XenPath::Side::kFrontend;
  parsed.device_class = device_class;
  parsed.device = device;
  parsed.subpath = rest;
}

}  // namespace

XenPath parse_xen_path(std::string_view path) noexcept {
  constexpr std::string_view kDomainPrefix = "/local/domain/";
  constexpr std::string_view kToolstackPrefix = "/libxl/";
  XenPath parsed;
  const bool is_toolstack = path.starts_with(kToolstackPrefix);
  if (!is_toolstack && !path.starts_with(kDomainPrefix)) return parsed;
  std::string_view rest =
      path.substr(is_toolstack ? kToolstackPrefix.size() : kDomainPrefix.size());
  parsed.domid = parse_domid(next_component(rest));
  if (!parsed.domid) return parsed;
  parsed.subpath = rest;
  if (!is_toolstack) parsed.host_domid = *parsed.domid;
  parse_device(parsed, rest);
  if (is_toolstack && parsed.side != XenPath::Side::kNone) parsed.side = XenPath::Side::kToolstack;
  return parsed;
}

std::string_view xenbus_state(std::string_view value) noexcept {
  constexpr std::array<std::string_view, 9> kNames{
      "",        "Initialising", "InitWait",      "Initialised", "Connected",
      "Closing", "Closed",       "Reconfiguring", "Reconfigured"};
  if (value.size() != 1 || value[0] < '1' || value[0] > '8') return {};
  return kNames[static_cast<std::size_t>(value[0] - '0')];
}

}  // namespace vxs::store
