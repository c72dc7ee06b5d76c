// Classifies the changes of a commit using the path conventions of Xen's toolstacks and drivers,
// for example as creating a VM, adding a device or setting a frontend's state. Commit subjects and
// `vxs log` each format the result in their own way.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "store/history/format/message_parts.hh"
#include "store/history/format/xen_operation.hh"

namespace vxs::store {

struct ChangeDescription {
  enum class Kind : std::uint8_t {
    kNone,       ///< There are no explicit changes.
    kOperation,  ///< A toolstack or driver performed `operation`.
    kDevice,     ///< One key of a frontend or backend was set; see `node`, `device` and `key`.
    kNode,       ///< One other node changed; see `node`.
    kNodes,      ///< Several nodes changed.
  } kind = Kind::kNone;
  XenOperation operation;
  std::optional<DomId> domid;  ///< The affected VM. Not set for kNode and kNodes.
  std::string device;          ///< For kDevice: an escaped name such as "vif0".
  const FormattedChange* node = nullptr;
  bool is_frontend = false;  ///< For kDevice: frontend rather than backend.
  DomId host_domid = 0;      ///< For kDevice: the domain that hosts this end.
  std::string_view key;      ///< For kDevice: "state" or "hotplug-status", for example.
  std::string_view value;    ///< For kDevice: the formatted new value, such as "4".
};
/// Classifies `changes`, which are some or all of those in `parts` and must outlive the result.
/// A guest's changes are never described as an operation of the toolstack.
[[nodiscard]] ChangeDescription describe_changes(std::span<const FormattedChange> changes,
                                                 const MessageParts& parts);
/// Returns the VM to which a node that `parts` changes belongs, if any.
[[nodiscard]] std::optional<DomId> affected_vm(std::string_view path,
                                               const MessageParts& parts) noexcept;

/// Returns true if the node at `path` is known to have this value.
using HasValue = std::function<bool(std::string_view path, std::string_view value)>;
/// Returns true if `path` is in a backend directory to which the toolstack has linked a device, in
/// /libxl or in the frontend. The backend's domain can write neither link.
[[nodiscard]] bool is_attached_backend(std::string_view path, const HasValue& has_value);
/// Returns true if a guest changes a backend in a driver domain that is not attached to any device,
/// or any other node that a guest keeps about another VM.
[[nodiscard]] bool has_unconfirmed_backend(const MessageParts& parts, const HasValue& has_value);

/// Returns the new value of a change, for example "4" for "3→4".
[[nodiscard]] std::string_view new_value(const FormattedChange& change) noexcept;

}  // namespace vxs::store
