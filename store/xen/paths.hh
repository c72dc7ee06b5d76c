// Builds the paths that Xen's toolstacks and drivers use (docs/misc/xenstore-paths.pandoc in Xen).
// place.hh parses them.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::xen {

inline constexpr std::string_view kLocalPath = "/local";
inline constexpr std::string_view kDomainsPath = "/local/domain";
inline constexpr std::string_view kDom0Path = "/local/domain/0";
inline constexpr std::string_view kLibxlPath = "/libxl";
inline constexpr std::string_view kDomainPrefix = "/local/domain/";
inline constexpr std::string_view kVmPrefix = "/vm/";
/// These two are relative to a domain path.
inline constexpr std::string_view kFrontendPrefix = "device/";
inline constexpr std::string_view kBackendPrefix = "backend/";

/// Returns "/local/domain/5", or the node `key` below it.
[[nodiscard]] std::string domain_path(DomId domid, std::string_view key = {});
/// Returns "/libxl/5", or the node `key` below it.
[[nodiscard]] std::string libxl_path(DomId domid, std::string_view key = {});
/// Returns "/xenops/domain/5".
[[nodiscard]] std::string xenops_path(DomId domid);
/// Returns xenopsd's private record of a device, "/xapi/UUID/private/vif/0".
[[nodiscard]] std::string xapi_device_path(std::string_view uuid, std::string_view device_class,
                                           std::string_view id);
/// Returns "/vm/UUID", or the node `key` below it.
[[nodiscard]] std::string vm_path(std::string_view uuid, std::string_view key = {});
/// Returns "/local/domain/0/device-model/5".
[[nodiscard]] std::string device_model_path(DomId host, DomId domid);
/// Returns "/local/domain/5/device/vbd/768", given the class of either end. The frontend of the
/// primary console is "/local/domain/5/console".
[[nodiscard]] std::string frontend_path(DomId domid, std::string_view device_class,
                                        std::string_view id);
/// Returns "/libxl/5/device/vbd/768", given the class of either end, or an ancestor.
[[nodiscard]] std::string libxl_device_path(DomId domid, std::string_view device_class = {},
                                            std::string_view id = {});
/// Returns "/local/domain/0/backend/qdisk", or its parent.
[[nodiscard]] std::string backends_path(DomId host, std::string_view backend_class = {});
/// Returns "/local/domain/0/backend/qdisk/5/768", or its parent.
[[nodiscard]] std::string backend_path(DomId host, std::string_view backend_class, DomId domid,
                                       std::string_view id = {});
/// Returns the directory in which Linux reports the errors of the frontend or backend at `end`:
/// "/local/domain/5/error/device/vif/0".
[[nodiscard]] std::string error_path(std::string_view end);

/// Returns the UUID in the value of a domain's `vm` node, or "" unless that is "/vm/UUID".
[[nodiscard]] std::string_view linked_uuid(std::string_view link) noexcept;

// Shortcuts for the request path, which does not need a complete parse().

/// Removes "/local/domain/N/" from `path` and returns N.
std::optional<DomId> consume_domain_path(std::string_view& path) noexcept;
/// Returns N if `path` is /local/domain/N/device or a descendant.
[[nodiscard]] std::optional<DomId> frontend_owner(std::string_view path) noexcept;
/// True for "/local/domain/<domid>/name".
[[nodiscard]] bool is_domain_name_path(std::string_view path) noexcept;

}  // namespace vxs::xen
