// The directories of a shared store's daemon on this host.
#pragma once

#include <string>

#include "replication/writer/writer.hh"

namespace vxs::replication {

struct SharedDirectories {
  std::string run, state;  ///< of the daemon
  [[nodiscard]] std::string journal() const { return run + "/journal"; }
  /// The newest writer that this host has seen.
  [[nodiscard]] std::string seen() const { return state + "/last-leader"; }
};

/// Returns once no daemon of this store runs here any more: its directories are not locked. Error:
/// one still does after `patience`, and who it is.
[[nodiscard]] tl::expected<void, std::string> wait_for_daemon_to_end(
    const SharedDirectories& directories, Time patience);

/// Puts `<journal>.new` in the place of the journal, which stays as `<journal>.was`.
[[nodiscard]] tl::expected<void, std::string> install_journal(const SharedDirectories& directories);

}  // namespace vxs::replication
