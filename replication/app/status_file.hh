// Writes the replicator's status for `vxs status`, to a file next to the
// store's socket. The daemon cannot report this status, because an HA store sends no replies while
// etcd has no quorum.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "daemon/client/status.hh"
#include "replication/pool/replicator.hh"

namespace vxs::replication {

class StatusFile {
 public:
  /// `directory` is the directory of the store's socket. If it is empty, no file is written.
  explicit StatusFile(const std::string& directory);
  /// Removes an agent's file. An HA member's file remains and reports that the replicator has
  /// exited.
  ~StatusFile();
  StatusFile(const StatusFile&) = delete;
  StatusFile& operator=(const StatusFile&) = delete;

  /// Records the latency of a transaction that etcd has processed.
  void record_commit(Time latency);
  /// Counts an error from etcd or the network, by its code (see Etcd).
  void record_error(int code);
  /// Counts a failover to this host.
  void record_failover() { ++failovers_; }
  /// Rewrites the file once per second, and whenever the role or the leader changes. `outage`
  /// describes why etcd is unavailable, and is empty if it is available.
  void update(const Replicator& replicator, const std::string& outage, bool is_leader_unreachable);

 private:
  /// Updates `heartbeat_seen_at_` and `no_leader_since_`.
  void track_leader(const Replicator& replicator, Time now);
  void write(const client::ReplicatorStatus& status);
  [[nodiscard]] client::ReplicatorStatus collect(const Replicator& replicator,
                                                 const std::string& outage, Time now) const;

  const std::string path_;  ///< empty if disabled
  Time written_at_ = Time::min();
  client::ReplicatorStatus written_;
  std::pair<std::uint64_t, std::uint64_t> heartbeat_;  ///< term and heartbeat of the newest key
  Time heartbeat_seen_at_{};
  std::optional<Time> no_leader_since_;
  std::uint64_t failovers_ = 0, transactions_ = 0;
  Time total_latency_{}, max_latency_{};  ///< since the file was last written
  std::map<std::string, std::uint64_t> errors_;
};

}  // namespace vxs::replication
