// Publishes this host's VM list to etcd by passing the changes to the Leader, which commits them.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "replication/vms/host_domains.hh"
#include "replication/vms/vm_list.hh"
#include "replication/writer/writer.hh"

namespace vxs::replication {

class VmReport {
 public:
  /// Starts monitoring the host's Xenstore. `nodes` are the nodes to publish for each domain (see
  /// VmEntry::nodes). `etcd` must outlive this object.
  VmReport(Etcd& etcd, const std::string& store, std::vector<std::string> nodes);

  /// Returns a descriptor that becomes readable when step() has work to do.
  [[nodiscard]] int fd() const noexcept { return host_.fd(); }
  /// Queues any pending changes on `leader`. Call this after every wait and every reply from etcd.
  void step(Writer& writer);
  /// Makes step() reload the keys from etcd. Call this after losing leadership, because another
  /// replicator may have changed them.
  void forget() noexcept { is_adopted_ = false; }

 private:
  [[nodiscard]] bool adopt();
  void look_at_daemon();

  Etcd& etcd_;
  HostDomains host_;
  VmList list_;
  std::optional<Domains> newest_;  ///< an update that has not been applied to `list_` yet
  bool is_adopted_ = false;
  XenstoreNote daemon_;
};

}  // namespace vxs::replication
