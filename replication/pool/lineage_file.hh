// The `last-terms` file in the state directory, which holds the newest state of an HA store that
// this host has witnessed. It survives a reboot, so that the host can detect a rollback of etcd.
#pragma once

#include <future>
#include <string>

#include "replication/pool/actions.hh"
#include "replication/pool/lineage.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"

namespace vxs::replication {

class LineageFile {
 public:
  /// `env` must outlive this object.
  LineageFile(Env& env, std::string path);

  /// Call this first. A missing file counts as empty, but an unreadable or damaged one is an error.
  [[nodiscard]] Result<Lineage> load();
  /// Saves `lineage` if that is due: a new term at once, new records after a second, and heartbeats
  /// after a minute. Another thread writes the file, so that a slow disk cannot delay heartbeats.
  /// Logs failures.
  void update(const Lineage& lineage);
  /// Saves `lineage` and waits until it is on disk.
  void flush(const Lineage& lineage);

 private:
  void report(const Result<void>& result);

  Env& env_;
  const std::string path_;
  Lineage saved_;
  Time saved_at_;
  bool has_failed_ = false;
  std::future<Result<void>> write_;
};

}  // namespace vxs::replication
