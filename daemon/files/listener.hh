// Manages the listening socket and registers it with the supervisor. Also detects when the socket
// file has been removed, or replaced by another Xenstore daemon, either of which would prevent new
// clients from connecting.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/process/listen_socket.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/descriptor.hh"

namespace vxs::daemon {

/// The supervisor holds the socket under a name that includes the device and inode of the socket
/// file, so that the next daemon can check whether the path still refers to it. Not thread-safe.
class Listener {
 public:
  /// `supervisor` must outlive this object.
  Listener(const config::Config& config, supervisor::Client& supervisor);

  /// Takes the previous daemon's socket from `inherited`, for use by Instance::acquire(). The
  /// descriptor in the result is invalid if there is no such socket.
  [[nodiscard]] process::BoundSocket take_inherited(supervisor::InheritedState& inherited);
  /// Sets the socket that Instance::acquire() opened. `socket` must outlive this object.
  void set_socket(process::ListenSocket& socket) noexcept { socket_ = &socket; }
  /// Passes the socket to the supervisor, which accepts clients on it.
  void register_with_supervisor();

  [[nodiscard]] int fd() const noexcept { return socket_->fd(); }

  /// Obtains a new socket from the supervisor if the path no longer refers to this one,
  /// logging each problem once. Returns the old socket if fd()
  /// has changed, otherwise an invalid descriptor.
  [[nodiscard]] Descriptor rebind_if_needed();
  /// Returns true if the last rebind_if_needed() failed.
  [[nodiscard]] bool is_unreachable() const noexcept { return reported_file_.has_value(); }

 private:
  std::string path_;
  supervisor::Client& supervisor_;
  process::ListenSocket* socket_ = nullptr;
  std::vector<std::string> names_;  ///< names under which the supervisor holds a listening socket
  /// The file that occupied the path when the daemon last logged that clients cannot connect.
  std::optional<process::SocketFile> reported_file_;
};

}  // namespace vxs::daemon
