// The values of the etcd keys under `/vxs/vm/<store>/`. Each value is a JSON object on a single
// line, so that it is readable with etcdctl.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>
#include "replication/pool/leader_key.hh"

namespace vxs::replication {

/// One running VM, stored in `/vxs/vm/<store>/<uuid>`. No field comes from a node that a guest can
/// write.
struct VmEntry {
  std::string uuid;
  std::uint32_t domid = 0;
  /// When the VM appeared on its host, by the host's clock, e.g. "2026-12-19T23:00:01Z".
  std::string since;
  /// Empty if the domain has no name. It can contain any bytes, so escape it before printing.
  std::string name;
  /// The disk_identity() of each writable disk, sorted.
  std::vector<std::string> disks{};
  /// Whether the name identifies the VM within its pool, so that a second VM with this name is a
  /// duplicate.
  bool has_unique_name = true;
  /// Whether `allow-duplicates` permits VMs on other hosts to write to the same disks.
  bool may_share_disks = false;
  /// If the VM has rebooted on this host: `since` of its first domain. Empty otherwise.
  std::string first_since{};
  /// Those of `disks` that block-pool has attached, which must therefore have a lock.
  std::set<std::string> pool_disks{};

  friend bool operator==(const VmEntry&, const VmEntry&) = default;
};

/// The key prefix of all VM lists.
inline constexpr std::string_view kVmKeyPrefix = "/vxs/vm/";
/// Returns the key prefix of one host's VM list: "/vxs/vm/<store>/".
[[nodiscard]] std::string vm_prefix(std::string_view store);

/// Serialises a VM. Invalid UTF-8 is replaced with U+FFFD.
[[nodiscard]] std::string vm_to_json(const VmEntry& vm);
/// Returns nullopt if `uuid` is invalid or `json` is not a JSON object. Drops unknown fields.
[[nodiscard]] std::optional<VmEntry> parse_vm(std::string_view uuid, std::string_view json);

/// The status of a host's Xenstore daemon as seen by its replicator, stored in
/// `/vxs/vm/<store>/xenstore`.
struct XenstoreStatus {
  std::string version;  ///< e.g. "0.9.0"; empty for a stock daemon or before the first reply
  std::string unreachable_since;  ///< a timestamp by the host's clock; empty if reachable
  friend bool operator==(const XenstoreStatus&, const XenstoreStatus&) = default;
};
inline constexpr std::string_view kXenstoreKey = "xenstore";
[[nodiscard]] std::string xenstore_status_to_json(const XenstoreStatus& status);
/// Returns nullopt if `json` is not a JSON object. Missing and invalid fields are left empty.
[[nodiscard]] std::optional<XenstoreStatus> parse_xenstore_status(std::string_view json);

inline constexpr std::string_view kLastBootKey = "last-boot";
/// The last non-empty VM list from before the host's current boot, stored in
/// `/vxs/vm/<store>/last-boot`.
struct LastBoot {
  std::string boot_id;  ///< the host's current boot ID
  std::vector<VmEntry> vms;
};
/// Omits the VMs that do not fit in 512 KiB, which is enough for more than 2,000 VMs.
[[nodiscard]] std::string last_boot_to_json(const LastBoot& last_boot);
[[nodiscard]] std::optional<LastBoot> parse_last_boot(std::string_view json);

}  // namespace vxs::replication
