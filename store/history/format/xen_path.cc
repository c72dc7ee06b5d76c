#include "store/history/format/xen_path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

#include <algorithm>
#include <array>

namespace vxs::store {
namespace {

/// Fills in the device fields from a path such as "device/vif/0/state" or "backend/vif/3/0/state".
void parse_device(XenPath& parsed, std::string_view rest) noexcept {
  const std::string_view kind = consume_until(rest, '/');
  if (kind != "device" && kind != "backend") return;
  const std::string_view device_class = consume_until(rest, '/');
  std::optional<DomId> frontend_domid;
  if (kind == "backend") {
    frontend_domid = parse_integer<DomId>(consume_until(rest, '/'));
    if (!frontend_domid) return;
  }
  const std::string_view device = consume_until(rest, '/');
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
  parsed.domid = parse_integer<DomId>(consume_until(rest, '/'));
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
