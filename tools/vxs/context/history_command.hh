// Client side of CONTROL vxs-history. Only the daemon may modify the history, so vxs submits a
// command and polls until it has finished.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "tools/vxs/context/location.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

/// Submits a command to the daemon (see daemon/history/command_queue.hh) and blocks until it has
/// been executed. Errors: the history writer's, or kIo if the writer is unavailable.
[[nodiscard]] Result<void> run_history_command(Output& out, const Location& location,
                                               const std::vector<std::string>& args);

/// Returns the version of the running daemon. Fails with kIo unless it writes
/// `location.history_dir`.
[[nodiscard]] Result<std::string> check_daemon_writes_history(const Location& location);

/// Runs "drop" or "set-aside" on epochs of `location.history_dir`, even if there are none. Fails if
/// the daemon writes another repository, where the numbers would denote other epochs.
[[nodiscard]] Result<void> run_epoch_command(Output& out, const Location& location,
                                             const std::string& command,
                                             const std::set<store::EpochNumber>& epochs);

}  // namespace vxs::tools
