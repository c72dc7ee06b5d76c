#include "tools/vxs/diagnosis/model/node_role.hh"

#include <algorithm>
#include <initializer_list>

#include "store/base/error_text.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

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

/// Parses "vif/0/state" for a frontend, or "vif/5/0/state" for a backend. Accepts any key.
NodeRole parse_endpoint(NodeRole role, Kind side, std::string_view rest) noexcept {
  if (side == Kind::kBackend) role.domid.reset();
  role.device_class = consume_until(rest, '/');
  if (side == Kind::kBackend && !rest.empty()) {
    role.domid = parse_integer<DomId>(consume_until(rest, '/'));
    if (!role.domid) return {};
  }
  role.device_id = consume_until(rest, '/');
  if (role.device_class.size() > kMaxNameBytes || role.device_id.size() > kMaxNameBytes) return {};
  return role.device_id.empty() ? with_kind(role, Kind::kAncestor) : with_kind(role, side, rest);
}

NodeRole classify_frontend(const NodeRole& parent, std::string_view rest) noexcept {
  const NodeRole role = parse_endpoint(parent, Kind::kFrontend, rest);
  // `device/suspend` holds an event channel and is not a device.
  const bool is_relevant =
      role.device_class != "suspend" &&
      is_one_of(role.key, {"", "state", "backend", "device-type", "disconnect"});
  return is_relevant ? role : NodeRole{};
}

NodeRole classify_backend(const NodeRole& parent, std::string_view rest) noexcept {
  const NodeRole role = parse_endpoint(parent, Kind::kBackend, rest);
  const bool is_relevant = is_one_of(
      role.key, {"", "state", "online", "script", "params", "type", "error", "hotplug-status",
                 "hotplug-error", "physical-device", "physical-device-path"});
  return is_relevant ? role : NodeRole{};
}

/// Linux drivers report errors in "error/<path of the endpoint>/error".
NodeRole classify_error(const NodeRole& parent, std::string_view rest) noexcept {
  const std::string_view side = consume_until(rest, '/');
  if (side.empty()) return with_kind(parent, Kind::kAncestor);
  if (side != "device" && side != "backend") return {};
  const bool is_frontend = side == "device";
  const NodeRole role =
      parse_endpoint(parent, is_frontend ? Kind::kFrontend : Kind::kBackend, rest);
  if (role.kind == Kind::kNone) return {};
  if (role.key.empty()) return with_kind(role, Kind::kAncestor);
  if (role.key != "error") return {};
  return with_kind(role, is_frontend ? Kind::kFrontendError : Kind::kBackendError);
}

NodeRole classify_device_model(NodeRole role, std::string_view rest) noexcept {
  role.domid.reset();
  if (rest.empty()) return with_kind(role, Kind::kAncestor);
  role.domid = parse_integer<DomId>(consume_until(rest, '/'));
  if (!role.domid || !is_one_of(rest, {"", "state"})) return {};
  return with_kind(role, Kind::kDeviceModel, rest);
}

NodeRole classify_below_domain(const NodeRole& role, std::string_view key) noexcept {
  std::string_view rest = key;
  const std::string_view first = consume_until(rest, '/');
  if (first == "data" || first == "attr")
    return rest.empty() ? NodeRole{} : with_kind(role, Kind::kGuestAgent);
  if (first == "device") return classify_frontend(role, rest);
  if (first == "backend") return classify_backend(role, rest);
  if (first == "error") return classify_error(role, rest);
  if (first == "device-model") return classify_device_model(role, rest);
  if (key == "control" || key == "image") return with_kind(role, Kind::kAncestor);
  const bool is_relevant =
      is_one_of(key, {"", "name", "vm", "domid", "domain-type", "action-request", "hvmloader",
                      "console", "console/tty", "console/ring-ref", "control/shutdown",
                      "control/feature-poweroff", "image/device-model-domid"});
  return is_relevant ? with_kind(role, Kind::kDomain, key) : NodeRole{};
}

}  // namespace

NodeRole classify_node(std::string_view path) noexcept {
  const bool is_toolstack = consume_prefix(path, "/libxl/");
  if (!is_toolstack && !consume_prefix(path, "/local/domain/")) {
    return is_one_of(path, {"/", "/local", "/local/domain"}) ? NodeRole{.kind = Kind::kAncestor}
                                                             : NodeRole{};
  }
  const auto domid = parse_integer<DomId>(consume_until(path, '/'));
  if (!domid) return {};
  if (!is_toolstack) return classify_below_domain({.domid = domid, .host_domid = *domid}, path);
  if (!is_one_of(path, {"", "type"})) return {};
  return {.kind = path.empty() ? Kind::kAncestor : Kind::kDomainType, .domid = domid};
}

std::optional<OwnerPrefix> owner_prefix(std::string_view path) noexcept {
  std::string_view rest = path;
  // Consumes a component that is followed by a slash. Only then do all longer paths have it too.
  const auto next = [&rest]() -> std::optional<std::string_view> {
    if (rest.find('/') == std::string_view::npos) return std::nullopt;
    return consume_until(rest, '/');
  };
  const auto prefix = [&](std::optional<std::string_view> domid) -> std::optional<OwnerPrefix> {
    if (!domid) return std::nullopt;
    return OwnerPrefix{path.size() - rest.size(), parse_integer<DomId>(*domid)};
  };
  if (consume_prefix(rest, "/libxl/")) return prefix(next());
  if (consume_prefix(rest, "/vm/")) return prefix("");
  if (!consume_prefix(rest, "/local/domain/")) return std::nullopt;
  const auto host = next();
  if (!host) return std::nullopt;
  // Only these directories have nodes about other domains. The first byte that rules out all of
  // them ends the prefix.
  std::size_t shared = 0;
  for (const std::string_view name : {"backend/", "device-model/", "error/"}) {
    const auto size = std::ranges::mismatch(rest, name).in1 - rest.begin();
    shared = std::max(shared, static_cast<std::size_t>(size));
  }
  if (shared < rest.size() && !rest.substr(0, shared).ends_with('/')) {
    rest.remove_prefix(shared + 1);
    return prefix(host);
  }
  const auto directory = next();
  if (directory == "backend") return next() ? prefix(next()) : std::nullopt;
  return directory == "device-model" ? prefix(next()) : std::nullopt;
}

bool contains_path(std::string_view ancestor, std::string_view path) noexcept {
  return ancestor == "/" || (path.starts_with(ancestor) &&
                             (path.size() == ancestor.size() || path[ancestor.size()] == '/'));
}

std::string_view frontend_class(std::string_view backend_class) noexcept {
  if (is_one_of(backend_class, {"qdisk", "vbd3", "tap", "tap2"})) return "vbd";
  if (backend_class == "qusb") return "vusb";
  if (backend_class == "qnic") return "vif";
  return backend_class == "xen_9pfs" ? "9pfs" : backend_class;
}

}  // namespace vxs::diagnosis
