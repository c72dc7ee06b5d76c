// The options of `vxenstored-replicate serve`, which leads an HA store or stands by.
#pragma once

#include <chrono>
#include <string>

namespace vxs::replication {

struct ServeOptions {
  std::string store = "ha";
  std::string run_dir = "/run/vxenstored-ha";
  std::string state_dir = "/var/lib/vxenstored-ha";
  /// "HOST:PORT" on which to accept other members. Empty to follow this host's member key.
  std::string listen;
  std::chrono::milliseconds ttl{1500};
  std::chrono::milliseconds request_timeout{};  ///< see ProxySession
};

}  // namespace vxs::replication
