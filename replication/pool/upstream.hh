// A connection that is carried to another process or machine.
#pragma once

#include <memory>

#include "store/base/descriptor.hh"

namespace vxs::replication {

/// Further clients wait in the listen queue. A remote client needs two threads on both hosts.
inline constexpr std::size_t kMaxProxyClients = 1024;

/// A connection to a daemon, or an attempt to make one, which fails by reaching end of file.
struct Upstream {
  Descriptor socket;                ///< empty if the attempt has already failed
  std::shared_ptr<void> carrier{};  ///< whatever else must exist while the socket is in use
};

}  // namespace vxs::replication
