// Locates the daemon's journal and loads the stored state from it.
#pragma once

#include <string>

#include "daemon/client/status.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"
#include "tools/vxs/context/location.hh"

namespace vxs::tools {

/// A tree together with the permission table and statistics that it refers to. It initially
/// contains "/" and the special nodes (conformance C7, C8). Not copyable or movable.
class StateTree {
 public:
  explicit StateTree(DomId control_domid);
  StateTree(const StateTree&) = delete;
  StateTree& operator=(const StateTree&) = delete;

  [[nodiscard]] store::PermTable& perms() noexcept { return perms_; }
  [[nodiscard]] store::Tree& tree() noexcept { return tree_; }

 private:
  store::TreeStats stats_;
  store::PermTable perms_;
  store::Tree tree_;
};

/// Loads the state that a daemon would recover from the journal in `directory` if it started now.
/// Safe to call while a daemon is running. Fails with kIo if the journal is inaccessible or
/// corrupt; the message then gives the position of the corruption.
[[nodiscard]] Result<store::RecoveryReport> load_state(const std::string& directory,
                                                       StateTree& state);

/// Returns the journal directory for `location`. `daemon` is null if no daemon responds.
///
/// If the running daemon uses this state directory, returns the directory that the daemon reports.
/// Otherwise, with --state-dir, returns the journal inside that directory, because it may be a copy
/// and the configured journal may belong to another daemon. Without --state-dir, returns the
/// configured directory.
[[nodiscard]] std::string journal_directory(const CommonOptions& common, const Location& location,
                                            const client::Status* daemon);

/// Returns the kernel's boot ID, or "" if it cannot be read.
[[nodiscard]] std::string current_boot_id();

/// Fails if `daemon` holds a part of the journal in `directory` in memory, where vxs cannot read
/// it.
[[nodiscard]] Result<void> check_journal_is_complete(const Result<client::Status>& daemon,
                                                     const std::string& directory);

}  // namespace vxs::tools
