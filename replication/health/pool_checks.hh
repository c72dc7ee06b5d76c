// Runs all checks of a pool. This does no I/O.
#pragma once

#include <vector>

#include "daemon/client/pool_status.hh"
#include "replication/health/change_tracker.hh"
#include "replication/health/pool_snapshot.hh"

namespace vxs::replication {

class PoolChecker {
 public:
  /// Returns the problems, most severe first. `now` is the monotonic time of the snapshot.
  [[nodiscard]] client::PoolStatus check(const PoolSnapshot& snapshot, ChangeTracker::Duration now);

  /// Returns false while some checks need a later snapshot. check() reports that as a problem.
  [[nodiscard]] bool is_settled() const noexcept { return tracker_.is_settled(); }

 private:
  void check_contents(const PoolContents& pool, const Result<CopySurvey>& copies,
                      client::PoolStatus& status);

  ChangeTracker tracker_;
  /// The critical problems in the last readable contents. An outage of etcd does not resolve them.
  std::vector<client::PoolProblem> last_critical_;
};

}  // namespace vxs::replication
