// Detects that the daemon of an HA store, or its supervisor, has hung.
//
// The daemon shows that it is alive by reading its leases. The supervisor, which accepts the
// daemon's clients, sends the heartbeats of systemd's notification protocol.
#pragma once

#include <string>

#include "replication/ha/lease/lease_socket.hh"
#include "replication/pool/actions.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"

namespace vxs::replication {

class DaemonWatchdog {
 public:
  /// The timeout for a daemon that is still recovering its journal, unless `timeout` is longer.
  static constexpr Time kStartTimeout = std::chrono::seconds(30);

  /// Listens on `<run_dir>/notify`, replacing any existing socket.
  [[nodiscard]] static Result<DaemonWatchdog> listen(const std::string& run_dir, Time timeout);

  /// Makes the vxenstored that `supervisor` describes report to this object.
  void configure(Subprocess::Options& supervisor) const;
  /// Fails if either process has been unresponsive for the timeout. Never blocks. Call this before
  /// each lease is sent.
  [[nodiscard]] Result<void> check(LeaseSocket& daemon);

 private:
  DaemonWatchdog(Descriptor socket, std::string path, Time timeout);

  Descriptor socket_;
  std::string path_;
  Time timeout_;
  Time checked_at_, daemon_seen_at_, supervisor_seen_at_;
  bool is_ready_ = false;  ///< the supervisor has reported that the first daemon is ready
};

}  // namespace vxs::replication
