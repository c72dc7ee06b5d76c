// What the changes of a commit amount to, where their paths tell it by the rules of Xen's
// toolstacks and drivers: a VM that is made, a device that comes, the state of one end of it.
// Subjects and `vxs log` say it in words of their own.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/commit_message.hh"

namespace vxs::store {

struct Deed {
  enum class Kind : std::uint8_t {
    kNothing,  ///< nothing is named
    kVm,       ///< a VM is made or removed
    kDevices,  ///< some of its devices are
    kDevice,   ///< one key of one end of a device: `node`, `device`, `key`
    kNode,     ///< one node of another kind: `node`
    kNodes,    ///< several
  } kind = Kind::kNothing;
  bool removes = false;            ///< kVm, kDevices
  std::optional<DomId> domid;      ///< the VM; not of kNode and kNodes
  std::vector<std::string> names;  ///< kDevices, kDevice: "vif 0", escaped
  const ShownChange* node = nullptr;
  bool is_front = false;   ///< kDevice: the guest's end
  DomId keeper = 0;        ///< kDevice: who has that end
  std::string_view key;    ///< kDevice: "state", "hotplug-status"
  std::string_view value;  ///< kDevice: the new one as it is shown, "4"
};
/// `by`: the domain that did it, which does not make its own home. `changes` outlive the result.
[[nodiscard]] Deed deed_of(std::span<const ShownChange> changes, std::optional<DomId> by);

/// Returns device_name() for untrusted input: both parts are escaped and truncated to 32 bytes.
[[nodiscard]] std::string escaped_device_name(std::string_view device_class,
                                              std::string_view device);

/// What a value was changed to: "4" of "3→4".
[[nodiscard]] std::string_view new_value(const ShownChange& change) noexcept;

}  // namespace vxs::store
