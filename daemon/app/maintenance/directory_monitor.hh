// Monitors the state and journal directories while the daemon runs. They can be removed, for
// example by a clean-up of /run or /var. That also removes their locks, which would allow a second
// daemon to start.
#pragma once

#include <utility>

#include "daemon/app/maintenance/guarded_env.hh"
#include "daemon/host/config/config.hh"
#include "daemon/host/process/locked_directory.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Main thread only, except for env().
class DirectoryMonitor {
 public:
  /// This process must already have locked both directories. New locks are passed to `supervisor`,
  /// which may be nullptr and otherwise must outlive this object.
  DirectoryMonitor(const config::Config& config, supervisor::Client* supervisor);

  /// Returns an Env that refuses to modify a directory that this daemon no longer owns.
  [[nodiscard]] Env& env() noexcept { return env_; }

  /// Recreates and locks any directory that was removed. The directory of a damaged journal is
  /// skipped, so that the administrator can move it away.
  void check(const store::Journal& journal);
  [[nodiscard]] bool has_journal_directory() const { return journal_.is_owned(); }
  /// True if a daemon started now could not recover the contents of `journal`.
  [[nodiscard]] bool is_journal_lost(const store::Journal& journal) const {
    return journal_lost_ || !journal_.is_owned() || !journal.segment_file_exists();
  }
  /// True if check() found that a directory is unusable or that the journal must be recreated.
  [[nodiscard]] bool needs_repair() const {
    return journal_lost_ || (state_lost_ && !state_.is_owned());
  }
  /// Returns true once after each check() that found the journal lost and its directory
  /// usable. The caller must then write the state there and call on_journal_recreated().
  [[nodiscard]] bool take_recreate_request() noexcept {
    return std::exchange(recreate_requested_, false);
  }
  void on_journal_recreated(const Result<void>& result, Seq seq);

 private:
  void check(process::LockedDirectory& directory, const char* lock_name, bool& lost);

  supervisor::Client* supervisor_;
  process::LockedDirectory state_;
  process::LockedDirectory journal_;
  GuardedEnv env_;
  bool state_lost_ = false;    ///< the state directory was removed or replaced
  bool journal_lost_ = false;  ///< the journal was removed and has not been recreated yet
  bool recreate_requested_ = false;
  bool failure_logged_ = false;  ///< a failure to recreate the journal has been logged
};

}  // namespace vxs::daemon
