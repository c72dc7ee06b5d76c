// Connects the HistorySharer to the HA store's daemon and to the main thread.
#pragma once

#include <memory>

#include "replication/ha/leader.hh"
#include "replication/ha/service/ha_copy.hh"
#include "replication/ha/service/serve_options.hh"

namespace vxs::replication {

/// Works on its own thread, with its own connection to etcd, so that neither a disk nor a peer can
/// delay the lease.
class HaHistory {
 public:
  virtual ~HaHistory() = default;
  /// Follows the state of `leader`, and makes it yield to a standby with a better copy. A new term
  /// cancels any fetch. It does not block.
  virtual void update(Leader& leader) = 0;
};

/// Call it before starting a daemon. The references must outlive the result.
[[nodiscard]] Result<std::unique_ptr<HaHistory>> start_ha_history(const std::string& host,
                                                                  ClientOptions client,
                                                                  const ServeOptions& serve,
                                                                  HaCopy& copy, Tunnels& tunnels);

}  // namespace vxs::replication
