// The protocol by which the replicator of an HA store issues leases to the daemon.
//
// The replicator listens on a SOCK_SEQPACKET socket in the run directory, and the daemon connects
// to it. Each packet is one message in host byte order: the replicator sends LeaseMessage, and the
// daemon sends the Seq of the newest record that it is waiting for.
#pragma once

#include <cstdint>

#include "protocol/ids.hh"

namespace vxs::client {

/// Name of the socket in the run directory.
inline constexpr const char* kLeaseSocketName = "lease";

struct LeaseMessage {
  Seq seq = 0;                 ///< all records up to this one are stored on a quorum
  std::int64_t expiry_us = 0;  ///< CLOCK_BOOTTIME; after this, another host may take over
};

}  // namespace vxs::client
