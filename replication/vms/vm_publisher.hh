// Publishes this host's VM list to etcd by passing the changes to the Agent, which commits them.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "replication/pool/agent.hh"
#include "replication/vms/domain_monitor.hh"
#include "replication/vms/vm_list.hh"

namespace vxs::replication {

class VmPublisher {
 public:
  /// Starts monitoring the host's Xenstore. `etcd` must outlive this object. `allowed_duplicates`
  /// has globs for the VMs that may share a name or a disk.
  VmPublisher(Etcd& etcd, const std::string& store, std::vector<std::string> allowed_duplicates);

  /// Returns a descriptor that becomes readable when step() has work to do.
  [[nodiscard]] int fd() const noexcept { return monitor_.fd(); }
  /// Queues any pending changes on `agent`. Call this after every wait and every reply from etcd.
  void step(Agent& agent);
  /// Makes step() reload the keys from etcd. Call this after losing leadership, because another
  /// replicator may have changed them.
  void invalidate() noexcept { is_loaded_ = false; }

 private:
  [[nodiscard]] bool load_from_etcd();
  void update_daemon_status();

  Etcd& etcd_;
  const std::vector<std::string> allowed_duplicates_;
  DomainMonitor monitor_;
  VmList list_;
  std::optional<Domains> pending_domains_;  ///< an update that has not been applied to `list_` yet
  bool is_loaded_ = false;
  XenstoreStatus daemon_status_;
};

}  // namespace vxs::replication
