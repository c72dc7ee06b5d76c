// Types and pure helper functions for `vxs pool vms` and `vxs pool watch`, which list the VMs of
// all hosts.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/pool/leader_key.hh"
#include "replication/vms/vm_entry.hh"

namespace vxs::replication {

/// Seconds without a heartbeat after which a host is considered unreachable. A healthy host's last
/// heartbeat is one or two seconds old.
inline constexpr std::int64_t kUnreachableAfterSeconds = 10;

/// A store in etcd: a host with its VMs, or an HA store.
struct PoolStore {
  std::string name;
  std::optional<LeaderKey> leader;  ///< unset only if there is an `error`
  std::vector<VmEntry> vms;
  /// If XenstoreStatus::unreachable_since is set, `vms` has not been updated since that time.
  XenstoreStatus xenstore{};
  /// If not empty, the store is unreadable for this reason, and `vms` may be incomplete. Printable.
  std::string error{};
  /// The local time, in seconds since the Unix epoch, against which the heartbeat is judged.
  std::int64_t read_at = 0;
  bool is_awaited = false;  ///< a restore of etcd explains its silence; only `vxs pool vms` sets it

  [[nodiscard]] bool is_ha_store() const { return leader && !is_agent(leader->state); }
  /// Returns the age of the last heartbeat in seconds, or nullopt if its time is not known. The age
  /// is approximate, because it compares the clocks of two hosts.
  [[nodiscard]] std::optional<std::int64_t> heartbeat_age() const;
  /// Returns whether the last heartbeat is known to be recent.
  [[nodiscard]] bool is_reachable() const;
};

/// A VM that is running on more than one host, which can corrupt its disks.
struct DuplicateVm {
  struct Instance {
    const PoolStore* host;
    const VmEntry* vm;
    friend auto operator<=>(const Instance&, const Instance&) = default;
  };
  std::vector<Instance> instances;
  // The properties that all instances share. There is at least one.
  bool has_same_uuid = false, has_same_name = false;
  std::vector<std::string> disks{};
  std::int64_t seconds = 0;  ///< how long all instances have been running together
};
/// Finds the VMs that have been running on several hosts for more than a minute with the same UUID,
/// the same writable disk or the same name. The results point into `hosts`.
///
/// Hosts with an old heartbeat are ignored, but hosts with an unreadable one are not. A migrating
/// VM is not reported: libxl introduces the new domain only after its memory has been transferred,
/// and during the final steps `xl` names the two domains NAME--incoming and NAME--migratedaway.
[[nodiscard]] std::vector<DuplicateVm> find_duplicate_vms(const std::vector<PoolStore>& hosts);
/// Returns a printable clause that names the domains and the properties that they share.
[[nodiscard]] std::string describe_instances(const DuplicateVm& duplicate);

/// Formats a duration as "12 s", "3 min", "5 h" or "2 days".
[[nodiscard]] std::string format_age(std::int64_t seconds);

/// Returns whether the VM's name or UUID matches a glob such as "web*". An empty pattern matches
/// every VM.
[[nodiscard]] bool matches_pattern(const VmEntry& vm, const std::string& pattern);

}  // namespace vxs::replication
