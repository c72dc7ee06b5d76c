// The settings of a connection to etcd.
#pragma once

#include <chrono>
#include <string>
#include <vector>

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
  /// A file that keeps the discovered endpoints, for when none of `members` is left. It is ignored
  /// if it was written for other `members`. Empty for none.
  std::string endpoint_cache{};
};

/// The `endpoint_cache` of the endpoints in the configuration file.
inline constexpr const char* kEndpointCache = "/var/lib/vxenstored-pool/etcd-endpoints";

}  // namespace vxs::replication
