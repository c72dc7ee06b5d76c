// Implements the CONTROL commands log, logfile and memreport (conformance H2).
#pragma once

#include <functional>

#include "daemon/logging/trace_file.hh"
#include "daemon/server/control/control.hh"
#include "store/tree/tree.hh"

namespace vxs::daemon {

/// Registers the commands. `on_change` is called after a command may have changed the trace
/// settings. `trace` and `stats` must outlive `control`.
void add_log_commands(Control& control, logging::TraceFile& trace,
                      const std::function<void()>& on_change, const store::TreeStats& stats);

}  // namespace vxs::daemon
