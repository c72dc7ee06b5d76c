// The replicator's end of the socket over which it issues leases to a daemon that runs with
// `--ha-store`. daemon/transport/lease.hh describes the protocol.
#pragma once

#include <string>
#include <vector>

#include "replication/pool/actions.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// Replaces `path` with a private SOCK_SEQPACKET socket.
[[nodiscard]] Result<Descriptor> listen_for_daemon(const std::string& path);
/// Returns a non-blocking connection, or an empty descriptor if none is waiting.
[[nodiscard]] Descriptor accept_daemon(const Descriptor& listener);

class LeaseSocket {
 public:
  /// Listens on `<run_dir>/lease`, replacing any existing socket.
  [[nodiscard]] static Result<LeaseSocket> listen(const std::string& run_dir);

  /// Returns the descriptors to poll for input.
  [[nodiscard]] std::vector<int> descriptors() const;
  /// Accepts new connections and reads all pending messages without blocking. Returns true if the
  /// daemon is waiting for records to be replicated.
  [[nodiscard]] bool receive();
  /// Sends `lease` if a daemon is connected and has not received it yet. Never blocks: a dropped
  /// message is harmless, because the next lease supersedes it.
  void send(const Lease& lease);
  /// Returns whether a daemon is connected.
  [[nodiscard]] bool has_daemon() const noexcept { return static_cast<bool>(daemon_); }
  /// Returns whether the connected daemon has read its first lease, which it does only after it has
  /// recovered the journal.
  [[nodiscard]] bool has_recovered() const noexcept { return has_recovered_; }
  /// Returns whether the daemon has read all leases, or has sent a message since the last call. A
  /// hung daemon does neither. Call this before send().
  [[nodiscard]] bool check_progress();
  /// Sends SIGKILL to the connected daemon, if there is one.
  void kill_daemon();

 private:
  explicit LeaseSocket(Descriptor listener) : listener_(std::move(listener)) {}
  Descriptor listener_, daemon_;
  Lease sent_;  ///< the last lease sent to the current daemon
  bool has_recovered_ = false, has_received_ = false;
};

}  // namespace vxs::replication
