// Computes the key changes that keep a host's VM list in etcd in sync with its Xenstore. It uses no
// clock and does no I/O.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "replication/etcd/etcd.hh"

#include "replication/pool/actions.hh"
#include "replication/pool/byte_budget.hh"
#include "replication/vms/vm_entry.hh"

namespace vxs::replication {

/// The nodes read from one domain's path in Xenstore.
struct DomainNodes {
  /// "/vm/<uuid>" with the UUID of the domain's VM, even while the `vm` node has a temporary one.
  /// Empty if the VM has migrated out of the domain.
  std::string vm;
  std::string name;                    ///< see VmEntry::name
  std::vector<std::string> disks{};    ///< see VmEntry::disks
  bool has_unique_name = true;         ///< see VmEntry::has_unique_name
  bool may_share_disks = false;        ///< see VmEntry::may_share_disks
  std::set<std::string> pool_disks{};  ///< see VmEntry::pool_disks
};
/// Maps domids to their nodes.
using Domains = std::map<std::uint32_t, DomainNodes>;

class VmList {
 public:
  /// `boot_id` must change each time the host boots.
  VmList(std::string_view store, std::string boot_id);

  /// Returns the prefix of all keys in this list.
  [[nodiscard]] const std::string& prefix() const noexcept { return prefix_; }

  /// Loads the keys that etcd currently has under prefix(). Call this first, and again whenever
  /// etcd may have lost keys. VMs from an earlier boot, if any, replace those in the `last-boot`
  /// key.
  void load(const std::vector<KeyValue>& keys);
  /// Sets the current domains of this host. Domains without a valid `vm` node are ignored.
  /// `timestamp` becomes VmEntry::since of each new VM.
  void update(const Domains& domains, std::string_view timestamp);

  /// Sets the current status of the host's Xenstore daemon.
  void update(const XenstoreStatus& daemon);

  /// Returns the changes for the next transaction, at most 100 keys. Each change is returned only
  /// once. The batch is empty if there are no more changes.
  [[nodiscard]] Batch next(Time now);
  /// Returns false while the caller must hold back new domains, because the batches have exceeded
  /// 8 KiB per second by more than 1 MiB. etcd keeps every old value until its next compaction, so
  /// guests that reboot in a loop could otherwise fill it.
  [[nodiscard]] bool accepts_domains(Time now) const noexcept;

 private:
  /// A VM that has left the list, and may be rebooting.
  struct Departure {
    std::int64_t time = 0;
    std::string first_since;
  };
  [[nodiscard]] bool add_puts(Batch& batch);
  void add_deletes(Batch& batch);

  const std::string prefix_, boot_id_;
  std::map<std::string, std::string> desired_, in_etcd_;  ///< keyed by etcd key
  std::map<std::string, VmEntry> vms_;                    ///< keyed by UUID
  std::map<std::string, Departure> departures_;           ///< keyed by UUID
  ByteBudget budget_;
  bool has_domains_ = false;
};

}  // namespace vxs::replication
