// The gRPC implementation of the Etcd interface. Only client.cc includes the gRPC headers, because
// they are slow to compile.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct ClientOptions {
  std::vector<std::string> members;  ///< e.g. "http://127.0.0.1:2379", "https://10.0.0.1:2379"
  /// Paths of PEM files. An empty `ca` selects the system's CAs. `cert` and `key` must be set
  /// together.
  std::string ca, cert, key;
  bool insecure = false;  ///< allow http:// to endpoints other than loopback
};

/// Creates a client with one connection per cluster member. If a call fails or takes longer than
/// 0.3 s, the client switches to the next member. Reads are retried there; transactions are not,
/// because they may have been committed. The client is not thread-safe.
///
/// Fails if a URL or a PEM file is invalid; the message includes advice.
[[nodiscard]] Result<std::unique_ptr<Etcd>> connect(const ClientOptions& options);

}  // namespace vxs::replication
