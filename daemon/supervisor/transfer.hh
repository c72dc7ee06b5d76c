// Transfers the kept descriptors from a supervisor that a host's launcher or a hot swap started to
// the supervisor of vxenstored.service. This moves a running store into the unit without
// disconnecting clients. protocol/message.hh describes the messages.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/supervisor/kept_descriptors.hh"
#include "daemon/supervisor/protocol/channel.hh"
#include "daemon/supervisor/service_manager.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {

/// The socket on which the old supervisor waits for a successor. Not thread-safe.
class TransferListener {
 public:
  /// Listens next to the Xenstore socket `store_socket`, replacing any file that an earlier
  /// supervisor left there. The caller must be the supervisor that serves `store_socket`.
  [[nodiscard]] static Result<std::unique_ptr<TransferListener>> open(
      const std::string& store_socket);
  ~TransferListener();  ///< Removes the socket file.
  TransferListener(const TransferListener&) = delete;
  TransferListener& operator=(const TransferListener&) = delete;

  [[nodiscard]] int fd() const noexcept { return socket_.get(); }
  /// Returns an unconnected channel if no successor is waiting, or if it runs as another user.
  [[nodiscard]] Channel accept() const;

 private:
  TransferListener(std::string path, Descriptor socket);

  std::string path_;
  Descriptor socket_;
};

/// Sends `kept` and the daemon's command line to `successor`, and blocks until the successor has
/// confirmed them. No daemon may be running. On success the caller must exit. On failure the
/// successor does not start a daemon, and the caller must restart its own.
[[nodiscard]] Result<void> send_transfer(Channel successor, const KeptDescriptors& kept,
                                         const std::vector<std::string>& arguments);

/// Receives the descriptors of the supervisor that serves `store_socket` into `kept`, and stores
/// them in `manager` before it confirms them. Returns the command line of that supervisor's daemon,
/// or an empty list if no supervisor offers a transfer. On failure the caller must exit without
/// starting a daemon.
[[nodiscard]] Result<std::vector<std::string>> receive_transfer(const std::string& store_socket,
                                                                KeptDescriptors& kept,
                                                                ServiceManager& manager);

}  // namespace vxs::supervisor
