// Creates the listening socket of `vxs web`: either a Unix socket that only its owner can access,
// or a loopback TCP port.
#pragma once

#include <string>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::web {

struct Listener {
  Descriptor socket;
  std::string path;  ///< Path of the Unix socket; empty for TCP.
  int port = 0;      ///< TCP port; 0 for a Unix socket.
};

/// Listens on `address`, which is an absolute socket path, "127.0.0.1:PORT" or "localhost:PORT".
/// Port 0 selects any free port. A stale socket left by a previous server is replaced. Errors:
/// kInvalid if `address` has another form; kIo if it cannot be used.
[[nodiscard]] Result<Listener> listen_on(const std::string& address);

/// Expands "8080", ":8080" and "localhost:8080" to "127.0.0.1:8080". Returns any other
/// address unchanged.
[[nodiscard]] std::string with_loopback_host(std::string address);

}  // namespace vxs::web
