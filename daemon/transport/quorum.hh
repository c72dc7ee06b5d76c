// Applies the replicator's lease (lease.hh) to the journal. With --ha-store, a record is
// durable, and may be revealed to clients, only when the replicator reports that a quorum has
// stored it (docs/explanation/architecture.md, "Quorum").
#pragma once

#include "daemon/server/common/clock.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/lease.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Blocks until a quorum has stored all records of the recovered `journal`. The local journal may
/// contain records that the other hosts do not have. If this host was partitioned from them,
/// another host may even be the leader by now. Sends heartbeats to `supervisor`.
[[nodiscard]] Result<void> await_quorum(Lease& lease, store::Journal& journal, Clock& clock,
                                        supervisor::Client& supervisor);

/// Reads the pending lease messages and marks the records that they cover as durable.
///
/// Without the replicator no record can become durable, and another host may become the leader. On
/// an error, this function therefore exits the process without a clean shutdown and tells
/// `supervisor` not to restart the daemon. Clients that are waiting for a
/// reply are disconnected.
void receive_lease_or_exit(Lease& lease, store::Journal& journal, supervisor::Client& supervisor);

}  // namespace vxs::daemon
