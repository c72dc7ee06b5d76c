// Monitors the domains of this host. It uses libxenstore like any other client, so it also works
// with the stock daemons.
#pragma once

#include <memory>
#include <optional>

#include "replication/vms/vm_list.hh"

namespace vxs::replication {

/// Xenstore is accessed from a background thread, so that a hung daemon cannot block the caller.
/// The thread is detached and runs until the process exits.
class DomainMonitor {
 public:
  /// libxenstore selects the socket, based on XENSTORED_PATH.
  DomainMonitor();

  /// Returns a descriptor that becomes readable when take_update() has new data.
  [[nodiscard]] int fd() const noexcept;
  /// Returns all domains except dom0 if any domain has appeared, disappeared or changed since the
  /// last call, and nullopt otherwise. There is at most one update per second.
  /// Names are truncated to 128 bytes.
  [[nodiscard]] std::optional<Domains> take_update();
  /// Returns the status of the Xenstore daemon, which is probed every few seconds even when the
  /// host is idle.
  [[nodiscard]] XenstoreStatus daemon_status() const;

  struct SharedState;

 private:
  std::shared_ptr<SharedState> shared_;
};

}  // namespace vxs::replication
