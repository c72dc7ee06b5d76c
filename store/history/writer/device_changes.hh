// Recognises the changes that belong to a guest's devices, for the history quota
// (docs/reference/git-format.md, "History quota"). These functions examine only paths and sizes.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "protocol/ids.hh"
#include "store/tree/change.hh"

namespace vxs::store {

struct BackendChanges {
  DomId guest = 0;  ///< The domain of the frontend.
  /// True if a change affects the directory of a device itself, or of all the guest's devices of
  /// one type. A toolstack does that to attach and detach devices.
  bool affects_directory = false;
};
/// Returns nullopt unless all changes are in the backend directories of one guest, or in their
/// counterparts below `error`. Ancestors that are created implicitly are ignored.
[[nodiscard]] std::optional<BackendChanges> backend_changes(
    std::span<const Change> changes) noexcept;

/// Returns true if `path` is one of the nodes that a backend changes in response to its frontend.
[[nodiscard]] bool is_backend_response(std::string_view path) noexcept;
/// Returns true if `path` is in `device`, `control` or `error` of any domain. A write to such a
/// node is a signal, even if it repeats the value.
[[nodiscard]] bool is_signal_path(std::string_view path) noexcept;

/// Returns true if `path` is no longer or deeper than a key of a device, so that its subtree may
/// hold a device or a part of one.
[[nodiscard]] bool may_hold_device(std::string_view path) noexcept;
/// Returns true if the paths and values are no longer than those that drivers write.
[[nodiscard]] bool are_short(std::span<const Change> changes) noexcept;
/// Returns true if the reserve of `guest` covers `path`: it is below `device`, `control` or `error`
/// in the guest's domain path, or in a backend directory.
[[nodiscard]] bool is_reserved_path(std::string_view path, DomId guest) noexcept;
/// Returns true if the changes are short and the reserve of `guest` covers all their paths.
[[nodiscard]] bool fits_reserve(std::span<const Change> changes, DomId guest) noexcept;

}  // namespace vxs::store
