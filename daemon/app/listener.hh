// The listening socket and its place at the supervisor. Somebody may remove the socket's file, or
// start another Xenstore daemon that binds one at the same path. Clients would then not reach this
// daemon any more.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/host/config/config.hh"
#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/listen_socket.hh"
#include "daemon/supervisor/client.hh"

namespace vxs::daemon {

/// The supervisor keeps the socket under a name that says which file it is bound to, so that each
/// daemon can tell whether clients still reach it. One thread.
class Listener {
 public:
  /// `supervisor`: may be nullptr; outlives this object.
  Listener(const config::Config& config, supervisor::Client* supervisor);

  /// The socket that the daemon before left, for Instance::acquire(); none if there is none.
  [[nodiscard]] process::KeptSocket take(supervisor::Inheritance& inheritance);
  /// Takes the socket that Instance::acquire() opened. The socket outlives this object.
  void begin(process::ListenSocket& socket) noexcept { socket_ = &socket; }
  /// Gives the socket to the supervisor, which accepts on it if connections are kept.
  void keep();

  [[nodiscard]] int fd() const noexcept { return socket_->fd(); }

  /// Calls ListenSocket::renew() and logs each thing that happened to the path. Returns the former
  /// socket if fd() is another one from now on, else none.
  [[nodiscard]] process::Descriptor look();

 private:
  [[nodiscard]] std::string name_of(const process::SocketFile& file) const;

  std::string path_;
  std::string prefix_;  ///< of its name
  supervisor::Client* supervisor_;
  process::ListenSocket* socket_ = nullptr;
  std::vector<std::string> names_;  ///< under which the supervisor has one
  /// The file at the path when the log last said that clients do not reach this daemon.
  std::optional<process::SocketFile> told_;
};

}  // namespace vxs::daemon
