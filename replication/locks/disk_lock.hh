// The value of a disk lock in the HA store, and the rule that decides who may hold it. All
// functions are pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace vxs::replication {

/// A VM that may write to a disk. Every text field except `vm` is one non-empty word.
struct Holder {
  std::string host;        ///< the member of the HA store on which the VM runs
  std::string boot_id;     ///< of that host
  std::string id;          ///< identifies this holder, and is never reused
  std::string uuid;        ///< of the VM
  std::int64_t since = 0;  ///< seconds since the Unix epoch, by the host's clock
  std::string vm;          ///< the VM's name in printable ASCII, for display only
  friend bool operator==(const Holder&, const Holder&) = default;
};
/// The holders of one disk, oldest first. Empty if the disk is not locked.
using Holders = std::vector<Holder>;

/// These limits keep a lock within the maximum size of a Xenstore value.
inline constexpr std::size_t kMaxHolders = 8;
inline constexpr std::size_t kMaxVmNameBytes = 128;

/// Returns one line without a newline: "host=a boot=… id=… uuid=… since=1797719736 vm=web1".
[[nodiscard]] std::string format_holder(const Holder& holder);
[[nodiscard]] std::optional<Holder> parse_holder(std::string_view line);

/// A lock's value has one line per holder. The parser returns nullopt if any line is malformed.
[[nodiscard]] std::string format_holders(const Holders& holders);
[[nodiscard]] std::optional<Holders> parse_holders(std::string_view value);

/// Returns the element of `holders` that prevents `claim` from being added, or nullptr.
///
/// A lock belongs to one host, where Xen's block script decides which domains may share the disk. A
/// second host may join only if `is_receiver` is set, which means that the toolstack is receiving
/// the VM in a migration, and only if all holders are that VM. A third host may never join.
[[nodiscard]] const Holder* find_conflict(const Holders& holders, const Holder& claim,
                                          bool is_receiver);

}  // namespace vxs::replication
