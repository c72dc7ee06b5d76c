// A fake vxenstored-replicate. It copies the journal to memory instead of etcd, and sends the
// daemon a lease that covers the copied records. tests/system/etcd tests the real replicator.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "protocol/ids.hh"
#include "store/base/descriptor.hh"

namespace vxs::test {

/// The length of a lease, measured from the start of the copy that it confirms.
inline constexpr std::chrono::milliseconds kLeaseDuration{400};

class Replicator;

/// The replicated copy of one store, which stands in for etcd. `mutex` guards the other members.
struct RemoteStore {
  std::mutex mutex;
  const Replicator* leader = nullptr;  ///< only this replicator may update the copy
  /// Journal files by name.
  std::map<std::string, std::string> files;
  Seq seq = 0;
  std::int64_t lease_expiry_us = 0;  ///< no lease is valid after this CLOCK_BOOTTIME

  /// Waits until no daemon has a valid lease. Throws std::runtime_error on timeout.
  void await_lease_expiry();
  /// Rejects all further updates from the current leader.
  void revoke_leader();
  /// Writes the replicated files to `directory`, which must be empty or not exist.
  void restore(const std::string& directory);
};

/// Makes itself the leader of `remote`, and serves leases from a background thread until it is
/// destroyed. The public methods may be called while that thread runs.
class Replicator {
 public:
  Replicator(RemoteStore& remote, const std::string& run_dir);
  ~Replicator();

  /// Simulates a network partition: nothing is copied and no lease is sent until reconnect().
  void disconnect() { connected_ = false; }
  void reconnect() { connected_ = true; }
  /// Keeps renewing the lease, but replicates no new records until resume_copying().
  void pause_copying() { copying_ = false; }
  void resume_copying() { copying_ = true; }
  /// Delays each copy by `lag`.
  void set_lag(std::chrono::milliseconds lag) { lag_ = lag; }
  /// Makes leases report a sequence number beyond the end of the journal.
  void report_bogus_seq() { bogus_seq_ = true; }
  /// Returns the latest sequence number that the daemon has requested to be replicated.
  [[nodiscard]] Seq requested_seq() const { return requested_seq_; }
  /// Returns true if the daemon has requested a record that has not been copied.
  [[nodiscard]] bool is_behind() const;
  /// The number of daemons that have connected, and of the leases sent to all of them.
  [[nodiscard]] int connection_count() const { return connection_count_; }
  [[nodiscard]] int lease_count() const { return lease_count_; }

 private:
  void run();
  [[nodiscard]] bool receive_requests();
  [[nodiscard]] bool copy();
  void send_lease(std::int64_t sent_us);

  RemoteStore& remote_;
  const std::string journal_;
  Descriptor listener_;
  Descriptor daemon_;
  std::atomic<bool> connected_{true};
  std::atomic<bool> copying_{true};
  std::atomic<bool> bogus_seq_{false};
  std::atomic<std::chrono::milliseconds> lag_{std::chrono::milliseconds(0)};
  std::atomic<Seq> requested_seq_{0};
  std::atomic<int> connection_count_{0};
  std::atomic<int> lease_count_{0};
  std::atomic<bool> stopping_{false};
  std::thread thread_;
};

}  // namespace vxs::test
