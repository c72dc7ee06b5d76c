// The part of a connection's state that exists only in the running daemon: its descriptor or port
// and its in-flight data. Its watches are in SystemState.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "protocol/ids.hh"

namespace vxs::store::migration {

/// A value type that does not own the descriptor or port. If both are unset, the connection exists
/// only in the saved state.
struct LiveConnection {
  ConnectionId id = 0;
  std::optional<DomId> ring{};  ///< The domain of a ring, or nullopt for a socket.
  std::int32_t fd = -1;         ///< Socket descriptor, or -1.
  /// For a ring, the local port in the event channel handle that is handed over, or 0.
  std::uint32_t local_port = 0;
  std::string input{};   ///< Bytes received but not yet processed.
  std::string output{};  ///< Bytes not yet sent.
  /// Number of bytes at the start of `output` that complete a partly sent message.
  std::uint16_t partial = 0;
  friend bool operator==(const LiveConnection&, const LiveConnection&) = default;
};

}  // namespace vxs::store::migration
