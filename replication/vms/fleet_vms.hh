// Types and pure helper functions for `vxs fleet vms` and `vxs fleet watch`, which list the VMs of
// all hosts.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/vms/vm_entry.hh"

namespace vxs::replication {

/// Seconds without a heartbeat after which a host is considered unreachable. A healthy host's last
/// heartbeat is one or two seconds old.
inline constexpr std::int64_t kUnreachableAfterSeconds = 10;

struct FleetHost {
  std::string store;                    ///< name of the host's store, which is also the host's name
  std::int64_t seconds_since_seen = 0;  ///< age of the last heartbeat
  std::string last_seen;                ///< time of the last heartbeat, by the host's clock
  std::vector<VmEntry> vms;
  /// See XenstoreStatus::unreachable_since. If set, `vms` has not been updated since that time.
  std::string xenstore_unreachable_since{};

  [[nodiscard]] bool is_reachable() const noexcept {
    return seconds_since_seen <= kUnreachableAfterSeconds;
  }
};

/// A VM that is running on more than one host, which can corrupt its disks.
struct DuplicateVm {
  std::string uuid, name;
  std::vector<std::string> hosts;
  std::int64_t seconds = 0;  ///< how long all instances have been running together
};
/// Finds the VM UUIDs that have been running on several reachable hosts for more than a minute. A
/// migrating VM is not reported: libxl introduces the new domain only after its memory has been
/// transferred, and during the final steps `xl` names the two domains NAME--incoming and
/// NAME--migratedaway.
[[nodiscard]] std::vector<DuplicateVm> find_duplicate_vms(const std::vector<FleetHost>& hosts);

/// Formats a duration as "12 s", "3 min", "5 h" or "2 days".
[[nodiscard]] std::string format_age(std::int64_t seconds);

/// Returns whether the VM's name or UUID matches a glob such as "web*". An empty pattern matches
/// every VM.
[[nodiscard]] bool matches_pattern(const VmEntry& vm, const std::string& pattern);

}  // namespace vxs::replication
