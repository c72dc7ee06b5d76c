// Detects files that the confined daemon can no longer use.
//
// Landlock grants access to the inodes that existed when the daemon confined itself. If one of its
// top-level directories is removed or replaced later, only a new process can use the replacement.
// The daemon then exits so that the supervisor restarts it, which preserves all connections.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/host/config/config.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/format/checkpoint_meta.hh"
#include "store/state/system_state.hh"
#include "store/tree/tree.hh"

namespace vxs::daemon {

class AccessMonitor {
 public:
  /// Monitors nothing, for a daemon without Landlock.
  AccessMonitor() = default;
  /// Call this directly after confinement. Paths that are already inaccessible are not monitored,
  /// because a restart would not help.
  AccessMonitor(const config::Config& config, bool xen);

  /// Returns a directory or file that has become inaccessible, if there is one. Returns nullopt
  /// while another daemon may own the journal directory, because a new daemon could not start.
  /// The state directory is accessed only if `is_state_directory_lost`.
  [[nodiscard]] std::optional<std::string> find_lost_path(bool is_state_directory_lost) const;
  /// Returns the configuration file if it exists and has become unreadable.
  [[nodiscard]] std::optional<std::string> find_lost_configuration() const;

 private:
  std::vector<std::string> own_paths_;  ///< Files that the daemon recreates if they are missing.
  std::string journal_dir_;
  std::string state_dir_;    ///< Empty if not monitored.
  std::string ring_file_;    ///< Appears if xenfs is mounted late. Empty if not monitored.
  std::string config_file_;  ///< Empty if not monitored.
};

/// Saves the state for the next daemon when the journal directory is inaccessible or full, by
/// writing a checkpoint to the state directory or, failing that, to the runtime directory. The
/// caller must exit before it acknowledges another change.
[[nodiscard]] Result<void> rescue_state(Env& env, const config::Config& config,
                                        const store::CheckpointMeta& meta, const store::Tree& tree,
                                        const store::SystemState& system);
/// Moves the checkpoint that rescue_state() left, if there is one, into the journal directory. Call
/// this before recovery. After a crash (`is_restart`), does nothing if there is a journal. Returns
/// true if there was a checkpoint.
[[nodiscard]] Result<bool> restore_rescued_state(Env& env, const config::Config& config,
                                                 bool is_restart);

}  // namespace vxs::daemon
