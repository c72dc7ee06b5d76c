// A fake vxenstored-replicate. It copies the journal to memory instead of etcd, and sends the
// daemon a lease that covers the copied records. tests/replication tests the real replicator.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "daemon/host/process/descriptor.hh"
#include "protocol/ids.hh"

namespace vxs::test {

/// The length of a lease, measured from the start of the copy that it confirms.
inline constexpr std::chrono::milliseconds kHold{400};

class Replicator;

/// The replicated copy of one store, which stands in for etcd. `mutex` guards the other members.
struct Kept {
  std::mutex mutex;
  const Replicator* writer = nullptr;  ///< only this replicator may update the copy
  /// Journal files by name.
  std::map<std::string, std::string> files;
  Seq seq = 0;

  /// Rejects all further updates from the current leader.
  void take_from_writer();
  /// Writes the replicated files to `directory`, which must be empty or not exist.
  void restore(const std::string& directory);
};

/// Makes itself the leader of `remote`, and serves leases from a background thread until it is
/// destroyed. The public methods may be called while that thread runs.
class Replicator {
 public:
  Replicator(Kept& kept, const std::string& run_dir);
  ~Replicator();

  /// Simulates a network partition: nothing is copied and no lease is sent until reconnect().
  void cut_off() { reaches_ = false; }
  void connect() { reaches_ = true; }
  /// Keeps renewing the lease, but replicates no new records until resume_copying().
  void copy_nothing() { copies_ = false; }
  void copy_again() { copies_ = true; }
  /// Delays each copy by `lag`.
  void set_lag(std::chrono::milliseconds lag) { lag_ = lag; }
  /// Makes leases report a sequence number beyond the end of the journal.
  void lie() { lies_ = true; }
  /// Returns the latest sequence number that the daemon has requested to be replicated.
  [[nodiscard]] Seq asked() const { return asked_; }

 private:
  void run();
  [[nodiscard]] bool hear();
  [[nodiscard]] bool copy();
  void grant(std::int64_t sent_us);

  Kept& kept_;
  const std::string journal_;
  process::Descriptor listener_;
  process::Descriptor daemon_;
  std::atomic<bool> reaches_{true};
  std::atomic<bool> copies_{true};
  std::atomic<bool> lies_{false};
  std::atomic<std::chrono::milliseconds> lag_{std::chrono::milliseconds(0)};
  std::atomic<Seq> asked_{0};
  std::atomic<bool> ends_{false};
  std::thread thread_;
};

}  // namespace vxs::test
