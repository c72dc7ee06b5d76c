#include "store/xen/paths.hh"

#include <initializer_list>
#include <utility>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/xen/device.hh"
#include "store/xen/uuid.hh"

namespace vxs::xen {
namespace {

std::string join_components(std::string path, std::initializer_list<std::string_view> names) {
  for (const std::string_view name : names) {
    if (!name.empty()) path.append("/").append(name);
  }
  return path;
}

}  // namespace

std::string domain_path(DomId domid, std::string_view key) {
  std::string path;
  protocol::append_domain_path(domid, path);
  return join_components(std::move(path), {key});
}

std::string libxl_path(DomId domid, std::string_view key) {
  return join_components(std::string(kLibxlPath), {std::to_string(domid), key});
}

std::string xenops_path(DomId domid) { return "/xenops/domain/" + std::to_string(domid); }

std::string xapi_device_path(std::string_view uuid, std::string_view device_class,
                             std::string_view id) {
  return join_components("/xapi", {uuid, "private", device_class, id});
}

std::string vm_path(std::string_view uuid, std::string_view key) {
  return join_components(std::string(kVmPrefix).append(uuid), {key});
}

std::string device_model_path(DomId host, DomId domid) {
  return join_components(domain_path(host, "device-model"), {std::to_string(domid)});
}

std::string frontend_path(DomId domid, std::string_view device_class, std::string_view id) {
  if (device_class == "console" && id == "0") return domain_path(domid, "console");
  return join_components(domain_path(domid, "device"), {frontend_class(device_class), id});
}

std::string libxl_device_path(DomId domid, std::string_view device_class, std::string_view id) {
  return join_components(libxl_path(domid, "device"), {frontend_class(device_class), id});
}

std::string backends_path(DomId host, std::string_view backend_class) {
  return join_components(domain_path(host, "backend"), {backend_class});
}

std::string backend_path(DomId host, std::string_view backend_class, DomId domid,
                         std::string_view id) {
  return join_components(backends_path(host, backend_class), {std::to_string(domid), id});
}

std::string error_path(std::string_view end) {
  const DomId host = consume_domain_path(end).value_or(0);
  return join_components(domain_path(host, "error"), {end});
}

std::string_view linked_uuid(std::string_view link) noexcept {
  return consume_prefix(link, kVmPrefix) && is_uuid(link) ? link : std::string_view();
}

std::optional<DomId> consume_domain_path(std::string_view& path) noexcept {
  if (!consume_prefix(path, kDomainPrefix)) return std::nullopt;
  return parse_integer<DomId>(consume_until(path, '/'));
}

std::optional<DomId> frontend_owner(std::string_view path) noexcept {
  const auto domid = consume_domain_path(path);
  return consume_until(path, '/') == "device" ? domid : std::nullopt;
}

bool is_domain_name_path(std::string_view path) noexcept {
  if (!path.ends_with("/name") || !consume_prefix(path, kDomainPrefix)) return false;
  const std::string_view domid = consume_until(path, '/');
  return path == "name" && parse_integer<DomId>(domid) && (domid == "0" || domid.front() != '0');
}

}  // namespace vxs::xen
