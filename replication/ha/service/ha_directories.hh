// Manages the local directories of an HA store's daemon.
#pragma once

#include <sys/types.h>

#include <string>

#include "replication/pool/actions.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// Lets the daemon and the history process reach their own subdirectories.
inline constexpr mode_t kHaStateDirectoryMode = 0711;

struct HaDirectories {
  std::string run, state;  ///< the daemon's run and state directories
  /// The usual path of the journal directory. It is a link unless `run` is on a tmpfs.
  [[nodiscard]] std::string journal_link() const { return run + "/journal"; }
  /// The journal directory itself, whose siblings are also on a tmpfs.
  [[nodiscard]] std::string journal() const;
  /// Path of the file that holds the newest state of the store that this host has seen.
  [[nodiscard]] std::string lineage_file() const { return state + "/last-terms"; }
  /// Path of the file that holds the redaction rules that this host has seen.
  [[nodiscard]] std::string rules_file() const { return state + "/redactions"; }
};

/// Waits until no daemon holds the locks on the state and journal directories, creating the
/// directories if necessary. Fails after `timeout`; the message identifies the lock holder.
[[nodiscard]] Result<void> wait_for_daemon_exit(const HaDirectories& directories, Time timeout);

/// Replaces the journal directory with `<journal>.new`, keeping the previous one as
/// `<journal>.old`.
[[nodiscard]] Result<void> install_journal(const HaDirectories& directories);

}  // namespace vxs::replication
