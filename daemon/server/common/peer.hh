// The identity of a client, and the protocol features that it may use.
#pragma once

#include <cstdint>
#include <string>

#include "protocol/ids.hh"
#include "protocol/ring_page.hh"
#include "transactions/rights.hh"

namespace vxs::daemon {

/// Feature bits, as used in the ring page and by GET_FEATURE (A19).
enum Feature : std::uint32_t {
  kFeatureReconnect = 1,
  kFeatureError = 2,
  kFeatureWatchDepth = 4,
  kFeatureDomIdAny = 8,
};

/// The Feature bits of a socket client: all except kFeatureReconnect.
inline constexpr std::uint32_t kSocketFeatures = 14;
/// The Feature bits that are offered to a ring by default: all of them.
inline constexpr std::uint32_t kOfferedFeatures = protocol::kAllRingFeatures;

struct Peer {
  ConnectionId id = 0;
  transactions::Caller caller;
  std::int32_t pid = 0;  ///< the sender of the first request; 0 if unknown or not a socket
  std::uint32_t uid = 0;
  std::string command;  ///< process name (arbitrary bytes), set at the first request
  std::uint32_t features = kSocketFeatures;
  bool ring = false;   ///< served by Rings if true, otherwise by SocketServer
  std::string host{};  ///< HA stores only: the member that forwards this connection

  [[nodiscard]] bool is_forwarded() const noexcept { return !host.empty(); }

  /// Returns an escaped description for logs, such as "dom0 connection 7 (pid 123 xl)".
  [[nodiscard]] std::string describe() const;
};

}  // namespace vxs::daemon
