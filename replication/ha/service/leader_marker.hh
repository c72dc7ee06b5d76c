// The `.leader` file in a journal directory, which holds the last leader key that was committed
// from that directory. If it matches the key in etcd, the journal in etcd came from this directory,
// and a restarted replicator can resume without transferring it again.
#pragma once

#include <optional>
#include <string>

#include "daemon/process/file_lock.hh"
#include "replication/pool/actions.hh"
#include "replication/pool/leader_key.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// Returns nullopt only if `directory` has no marker.
[[nodiscard]] Result<std::optional<LeaderKey>> read_leader_marker(Env& env,
                                                                  const std::string& directory);

class LeaderMarker {
 public:
  /// Locks `<directory>.replicator` for the lifetime of the object, so that only one replicator
  /// uses the directory. Fails if another process holds the lock or the parent directory does not
  /// exist.
  [[nodiscard]] static Result<LeaderMarker> open(const std::string& directory);

  /// Saves `key`. Within one term, the file is rewritten at most every 200 ms.
  void save(const LeaderKey& key);

 private:
  LeaderMarker(std::string path, process::FileLock lock)
      : path_(std::move(path)), lock_(std::move(lock)) {}
  std::string path_;
  process::FileLock lock_;
  std::uint64_t term_ = 0;  ///< the term that was last saved
  Time written_at_{};
};

}  // namespace vxs::replication
