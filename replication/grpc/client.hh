// The gRPC implementation of the Etcd interface. This header avoids the gRPC headers, because
// they are slow to compile.
#pragma once

#include <chrono>
#include <cstdint>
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
  /// The latency that the caller can tolerate. It is limited to between 0.3 and 10 s. An attempt to
  /// connect may take five times as long, because a handshake needs several round trips.
  std::chrono::milliseconds call_timeout{300};
  /// The setting that determines `call_timeout`, for error messages. Empty if there is none.
  std::string timeout_setting{};
  /// etcd's quota, for servers that do not report it. The default is the same as etcd's.
  std::uint64_t quota_bytes = std::uint64_t{2} << 30;
};

/// Creates a client with one connection per cluster member. If a call fails or times out, the
/// client switches to the next member. Reads are retried there; transactions are not, because they
/// may have been committed. Calls fail if the endpoints are not one cluster (see cluster_check.hh).
/// The client is not thread-safe.
///
/// Fails if a URL or a PEM file is invalid; the message includes advice.
[[nodiscard]] Result<std::unique_ptr<Etcd>> connect(const ClientOptions& options);

}  // namespace vxs::replication
