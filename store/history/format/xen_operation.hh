// Recognises the operations of toolstacks and drivers, such as adding a device, from the nodes that
// one commit changes. The patterns follow the transactions of libxl, xenopsd and Linux in
// tests/recordings.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "store/history/format/message_parts.hh"

namespace vxs::store {

/// An operation on one VM, in the parts of a phrase such as "add vif0 to web2 (dom3)".
struct XenOperation {
  DomId domid = 0;
  std::string text;                ///< Escaped: "add vif0", or "create".
  std::string_view preposition{};  ///< "to"; empty if the VM is the object of `text`.
};

/// Returns the operation that only a toolstack can perform: creating, building, resizing, renaming
/// or removing a VM, or adding, unplugging or removing its devices. `actor` is the author's domain.
/// REQUIRES: the author is not a guest, which could imitate the patterns in its own nodes.
[[nodiscard]] std::optional<XenOperation> match_toolstack_operation(
    std::span<const FormattedChange> changes, DomId actor);

/// Returns the operation in which a driver publishes the features of its end of a device.
[[nodiscard]] std::optional<XenOperation> match_driver_operation(
    std::span<const FormattedChange> changes);

/// Returns xen::device_name() for untrusted input: both parts are escaped and truncated to 32
/// bytes.
[[nodiscard]] std::string escaped_device_name(std::string_view device_class,
                                              std::string_view device);

}  // namespace vxs::store
