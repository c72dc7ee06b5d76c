// Client side of CONTROL vxs-history. Only the daemon may modify the history, so vxs submits a
// command and polls until it has finished.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "tools/vxs/context/location.hh"

namespace vxs::tools {

/// Submits a command to the daemon (see daemon/history/history_command_queue.hh) and blocks until
/// it has been executed. For a long-running command, `on_progress` is called with the completed and
/// total number of bytes. On failure, returns a message that gives the cause and the remedy.
[[nodiscard]] Result<void> run_history_command(
    const Location& location, const std::vector<std::string>& args,
    const std::function<void(std::uint64_t done, std::uint64_t total)>& on_progress);

}  // namespace vxs::tools
