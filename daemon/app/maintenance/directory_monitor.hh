// Gives the daemon access to the state and journal directories, and repairs them while it runs.
// They can be removed, for example by a clean-up of /run or /var. That also removes their locks,
// which would allow a second daemon to start.
//
// The state directory's file system may hang, so it is accessed only after the history process has
// found that the directory was replaced.
#pragma once

#include <memory>
#include <utility>

#include "daemon/app/maintenance/guarded_env.hh"
#include "daemon/host/config/config.hh"
#include "daemon/host/process/instance.hh"
#include "daemon/host/process/locked_directory.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/overflow_env.hh"

namespace vxs::daemon {

/// The name under which the supervisor keeps the journal's overflow area.
inline constexpr const char* kOverflowAreaName = "journal-overflow";

/// Main thread only, except for the Envs.
class DirectoryMonitor {
 public:
  /// New locks are passed to `supervisor`, which may be nullptr. It and `instance` must outlive
  /// this object.
  DirectoryMonitor(const config::Config& config, const process::Instance& instance,
                   supervisor::Client* supervisor);

  /// Returns an Env that refuses to modify a directory that this daemon no longer owns, and that
  /// stores journal files in the overflow area if necessary.
  [[nodiscard]] Env& env() noexcept { return env_; }
  /// Like env(), for files that another process must find in the journal directory.
  [[nodiscard]] Env& env_without_overflow() noexcept { return direct_env_; }
  [[nodiscard]] store::OverflowEnv& overflow() noexcept { return overflow_; }

  /// Lets the journal overflow into memory that the supervisor holds. `inherited` is the previous
  /// daemon's area, if any. Call this before confinement. REQUIRES: there is a supervisor.
  void enable_overflow(Descriptor inherited);
  /// Moves the journal back to its directory if that has enough space again. REQUIRES: no
  /// checkpoint is being written.
  void end_overflow_if_possible(store::Journal& journal);

  /// Recreates and locks the journal directory if it was removed. The directory of a damaged
  /// journal is skipped, so that the administrator can move it away.
  void check(const store::Journal& journal);
  /// Recreates and locks the state directory if it was removed.
  [[nodiscard]] Result<void> check_state_directory();
  /// Returns the locked state directory, or -1.
  [[nodiscard]] int state_directory_fd() const { return state_.lock_fd(); }
  /// True if the last check_state_directory() failed.
  [[nodiscard]] bool is_state_directory_lost() const noexcept { return state_lost_; }

  [[nodiscard]] bool has_journal_directory() const { return journal_.is_owned(); }
  /// True if a daemon started now could not recover the contents of `journal`.
  [[nodiscard]] bool is_journal_lost(const store::Journal& journal) const {
    return journal_lost_ || !journal_.is_owned() || !journal.segment_file_exists();
  }
  /// True if a directory is unusable or full, or if the journal must be recreated.
  [[nodiscard]] bool needs_repair() const {
    return journal_lost_ || state_lost_ || overflow_logged_;
  }
  /// Returns true once after each check() that found the journal lost and its directory
  /// usable. The caller must then write the state there and call on_journal_recreated().
  [[nodiscard]] bool take_recreate_request() noexcept {
    return std::exchange(recreate_requested_, false);
  }
  void on_journal_recreated(const Result<void>& result, Seq seq);

 private:
  Result<void> check(process::LockedDirectory& directory, const char* lock_name, bool& lost);
  void log_overflow();

  supervisor::Client* supervisor_;
  process::LockedDirectory state_;
  process::LockedDirectory journal_;
  std::unique_ptr<Env> posix_env_ = make_posix_env();
  store::OverflowEnv overflow_;
  GuardedEnv env_;
  GuardedEnv direct_env_;
  bool state_lost_ = false;    ///< the state directory was removed or replaced, and is unusable
  bool journal_lost_ = false;  ///< the journal was removed and has not been recreated yet
  bool recreate_requested_ = false;
  bool failure_logged_ = false;   ///< a failure to recreate the journal has been logged
  bool overflow_logged_ = false;  ///< the overflow area was in use at the last check()
};

}  // namespace vxs::daemon
