// Determines the VM and the device that a path refers to. The two tables here are the only
// definition of which nodes belong to a VM.
//
// A path is only a claim. A guest can create any directory that lies within its own domain path, so
// a caller that blames or charges Place::domid must check who wrote the node, or that the toolstack
// has linked a device to it.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::xen {

/// The kind of a per-VM directory. kOther suits any that no caller or other row refers to.
enum class Area : std::uint8_t {
  kNone,
  kDomain,
  kLibxl,
  kXenops,
  kXenopsTasks,
  kVm,
  kXapi,
  kXapiHotplug,
  kDeviceModel,
  kVchan,
  kBackends,
  kBackendErrors,
  kOther,
};

/// The path components that identify the VM.
enum class Naming : std::uint8_t { kDomid, kClassAndDomid, kUuid };

/// A directory that exists once for each VM: the path of `parent`, `prefix`, and the VM's name.
struct VmDirectory {
  Area parent;              ///< kNone for the root.
  std::string_view prefix;  ///< Starts and ends with a slash.
  Naming naming;
  Area area;

  /// The directory in which the VMs or the classes are listed, relative to the parent.
  [[nodiscard]] constexpr std::string_view list() const noexcept {
    return prefix.substr(0, prefix.size() - 1);
  }
};
/// A row follows that of its parent. The first matching row of a parent applies.
inline constexpr auto kVmDirectories = std::to_array<VmDirectory>({
    {Area::kNone, "/local/domain/", Naming::kDomid, Area::kDomain},
    {Area::kNone, "/libxl/", Naming::kDomid, Area::kLibxl},
    {Area::kNone, "/xenops/domain/", Naming::kDomid, Area::kXenops},
    {Area::kNone, "/xenops/tasks/", Naming::kDomid, Area::kXenopsTasks},
    {Area::kNone, "/local/logconsole/", Naming::kDomid, Area::kOther},
    {Area::kNone, "/vm/", Naming::kUuid, Area::kVm},
    {Area::kNone, "/xapi/", Naming::kDomid, Area::kOther},
    {Area::kNone, "/xapi/", Naming::kUuid, Area::kXapi},
    {Area::kDomain, "/device-model/", Naming::kDomid, Area::kDeviceModel},
    {Area::kDomain, "/data/vchan/", Naming::kDomid, Area::kVchan},
    {Area::kDomain, "/backend/", Naming::kClassAndDomid, Area::kBackends},
    {Area::kDomain, "/error/backend/", Naming::kClassAndDomid, Area::kBackendErrors},
    {Area::kVm, "/domains/", Naming::kDomid, Area::kOther},
    {Area::kXapi, "/hotplug/", Naming::kDomid, Area::kXapiHotplug},
});

/// The kind of a device's directory.
enum class Side : std::uint8_t {
  kNone,
  kFrontend,
  kBackend,
  kFrontendError,  ///< Linux reports an error in the node `error` of this directory.
  kBackendError,
  kToolstack,  ///< The toolstack's own data, which no driver uses for the handshake.
  kConsole,    ///< The frontend of the primary console, which has no handshake.
};

/// A directory that exists once for each device: the path of `parent`, `prefix`, the class unless
/// the parent's path has it, and the ID.
struct DeviceDirectory {
  Area parent;  ///< Must be named after a domid, unless `side` is kToolstack.
  std::string_view prefix;
  Side side;
};
inline constexpr auto kDeviceDirectories = std::to_array<DeviceDirectory>({
    {Area::kDomain, "/device/", Side::kFrontend},
    {Area::kDomain, "/error/device/", Side::kFrontendError},
    {Area::kBackends, "/", Side::kBackend},
    {Area::kBackendErrors, "/", Side::kBackendError},
    {Area::kLibxl, "/device/", Side::kToolstack},
    {Area::kXenops, "/device/", Side::kToolstack},
    {Area::kXenopsTasks, "/", Side::kToolstack},
    {Area::kXapi, "/private/", Side::kToolstack},
    {Area::kXapiHotplug, "/", Side::kToolstack},
    {Area::kDomain, "/xenserver/device/", Side::kToolstack},
});

/// The views point into the parsed path.
struct Place {
  Area area = Area::kNone;     ///< The innermost per-VM directory that holds the path.
  Side side = Side::kNone;     ///< kNone unless the path is within a device's directory.
  std::optional<DomId> domid;  ///< The VM; for a backend, the frontend's domain.
  DomId host_domid = 0;        ///< N in /local/domain/N; 0 for other paths.
  std::string_view uuid;       ///< Set within a directory with Naming::kUuid. Not validated.
  /// The rest after the per-VM directory: "" or "/memory/target". The whole path for Area::kNone.
  std::string_view subpath;
  std::string_view device_class;  ///< As the path spells it: "qdisk". May be set without `device`.
  std::string_view device;        ///< The ID: "51712".
  std::string_view key;           ///< Relative to the device's directory: "" or "state".

  /// True within the two directories in which the drivers negotiate.
  [[nodiscard]] bool is_in_device_end() const noexcept {
    return side == Side::kFrontend || side == Side::kBackend;
  }
  /// True if the per-VM directory lies within another VM's, so that a guest may have forged it.
  [[nodiscard]] bool is_hosted_by_vm() const noexcept {
    return domid && (!uuid.empty() || (host_domid != 0 && host_domid != *domid));
  }
  /// A node that a guest keeps about another VM, such as a driver domain's backend, belongs to
  /// both.
  [[nodiscard]] bool belongs_to(DomId vm) const noexcept {
    return domid == vm || (vm != 0 && host_domid == vm);
  }
  /// True for a directory that lists VMs, or classes of backends: "/local/domain/0/backend/vif".
  [[nodiscard]] bool lists_vms() const noexcept;
  /// True for the per-VM directory and its descendants that are ancestors of the VM's devices.
  [[nodiscard]] bool is_above_devices() const noexcept;
};
/// Accepts any text. Does not allocate.
[[nodiscard]] Place parse(std::string_view path) noexcept;

/// The start of a path, which decides Place::domid for all paths that begin with it.
struct OwnerPrefix {
  std::size_t size = 0;  ///< In bytes.
  std::optional<DomId> domid;
};
/// Lets a search skip the nodes of other VMs. Returns nullopt if it finds no such prefix.
[[nodiscard]] std::optional<OwnerPrefix> owner_prefix(std::string_view path) noexcept;

}  // namespace vxs::xen
