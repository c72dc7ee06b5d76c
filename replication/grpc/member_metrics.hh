// Reads the state of an etcd member from the /metrics page on its client port. The gRPC call for
// this, Status, omits the quota before etcd 3.6, and needs the root role from 3.5.28 and 3.6.9
// until 3.5.32 and 3.6.12.
#pragma once

#include <chrono>

#include "replication/etcd/discovery.hh"
#include "replication/grpc/client_options.hh"

namespace vxs::replication {

/// Fails if the page cannot be fetched within `timeout`, except that an expired certificate sets
/// the result's `error`. The result has no `member`. It never uses a proxy. Call this on a thread
/// of its own: it leaves all signals blocked, and can leave errors in OpenSSL's queue.
[[nodiscard]] Result<EtcdMemberHealth> read_member_metrics(const EtcdUrl& url,
                                                           const ClientOptions& options,
                                                           std::chrono::milliseconds timeout);

}  // namespace vxs::replication
