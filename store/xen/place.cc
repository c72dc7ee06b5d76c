#include "store/xen/place.hh"
#include "protocol/path_glob.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

#include <algorithm>
#include <array>

namespace vxs::xen {
namespace {

/// Fills in the device fields from a path such as "device/vif/0/state" or "backend/vif/3/0/state".
void parse_device(Place& parsed, std::string_view rest) noexcept {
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
  parsed.side = frontend_domid ? Place::Side::kBackend : Place::Side::kFrontend;
  parsed.device_class = device_class;
  parsed.device = device;
  parsed.subpath = rest;
}

}  // namespace

Place parse(std::string_view path) noexcept {
  constexpr std::string_view kDomainPrefix = "/local/domain/";
  constexpr std::string_view kToolstackPrefix = "/libxl/";
  Place parsed;
  const bool is_toolstack = path.starts_with(kToolstackPrefix);
  if (!is_toolstack && !path.starts_with(kDomainPrefix)) return parsed;
  std::string_view rest =
      path.substr(is_toolstack ? kToolstackPrefix.size() : kDomainPrefix.size());
  parsed.domid = parse_integer<DomId>(consume_until(rest, '/'));
  if (!parsed.domid) return parsed;
  parsed.subpath = rest;
  if (!is_toolstack) parsed.host_domid = *parsed.domid;
  parse_device(parsed, rest);
  if (is_toolstack && parsed.side != Place::Side::kNone) parsed.side = Place::Side::kToolstack;
  return parsed;
}

std::vector<DomId> guests_in_path(std::string_view path) {
  // In each of these, the last component is a domid.
  constexpr auto kDomainDirectories = std::to_array<std::string_view>(
      {"/local/domain/*", "/local/domain/*/backend/*/*", "/local/domain/*/error/backend/*/*",
       "/local/domain/*/device-model/*", "/local/logconsole/*", "/libxl/*", "/xenops/domain/*",
       "/xapi/*", "/xapi/*/hotplug/*", "/vm/*/domains/*"});
  constexpr int kMaxDepth = 7;
  std::vector<DomId> guests;
  std::string_view rest = path.substr(std::min<std::size_t>(1, path.size()));
  std::size_t length = 0;
  for (int depth = 0; depth < kMaxDepth && !rest.empty(); ++depth) {
    const std::string_view name = consume_until(rest, '/');
    length += 1 + name.size();
    const DomId domid = parse_integer<DomId>(name).value_or(0);
    const auto matches = [&](std::string_view glob) {
      return protocol::path_glob_matches(glob, path.substr(0, length));
    };
    if (domid != 0 && std::ranges::any_of(kDomainDirectories, matches)) guests.push_back(domid);
  }
  return guests;
}

bool is_command_node(std::string_view path) noexcept {
  constexpr auto kCommands = std::to_array<std::string_view>({
      "/local/domain/*/control/*/**",  // shutdown, sysrq and the requests to guest agents
      "/local/domain/*/memory/target",
      "/local/domain/*/cpu/*/availability",
      "/local/domain/*/action-request",  // xenopsd
      "/local/domain/*/data/set_clipboard",
      "/local/domain/*/data/host/*/**",  // OpenStack's guest agent
      "/local/domain/*/device-model/*/command",
      "/local/domain/*/device-model/*/parameter",
      "/local/domain/*/device-model/*/logdirty/cmd",
  });
  const auto matches = [path](std::string_view glob) {
    return protocol::path_glob_matches(glob, path);
  };
  return std::ranges::any_of(kCommands, matches) && !matches("/local/domain/*/control/*feature-*");
}

std::string_view xenbus_state(std::string_view value) noexcept {
  constexpr std::array<std::string_view, 9> kNames{
      "",        "Initialising", "InitWait",      "Initialised", "Connected",
      "Closing", "Closed",       "Reconfiguring", "Reconfigured"};
  if (value.size() != 1 || value[0] < '1' || value[0] > '8') return {};
  return kNames[static_cast<std::size_t>(value[0] - '0')];
}

}  // namespace vxs::xen
