// Defines which Xenstore nodes the life-cycle model reads, and what each of them means.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::diagnosis {

/// The views point into the classified path.
struct NodeRole {
  enum class Kind : std::uint8_t {
    kNone,           ///< Irrelevant, as are its descendants.
    kAncestor,       ///< A directory that may contain relevant nodes.
    kDomain,         ///< The domain path, or the node `key` below it.
    kGuestAgent,     ///< Below `data` or `attr`, which only the guest's user space writes.
    kDomainType,     ///< /libxl/N/type
    kDeviceModel,    ///< The device model's directory, or its `state`.
    kFrontend,       ///< A frontend directory, or the node `key` in it.
    kBackend,        ///< A backend directory, or the node `key` in it.
    kFrontendError,  ///< A frontend driver's error report.
    kBackendError,   ///< A backend driver's error report.
  };
  Kind kind = Kind::kNone;
  /// The VM that the node describes. Nullopt for an ancestor of the nodes of several VMs.
  std::optional<DomId> domid{};
  DomId host_domid = 0;  ///< N in /local/domain/N; 0 for other paths.
  std::string_view device_class{}, device_id{}, key{};
};

[[nodiscard]] NodeRole classify_node(std::string_view path) noexcept;

}  // namespace vxs::diagnosis
