// The roles in which vxenstored becomes the supervisor and runs its own binary again, with -N, as
// the daemon (docs/explanation/architecture.md, "Supervisor" and "Hot swap"). Each function returns
// the exit status of the process.
#pragma once

#include "daemon/config/config.hh"
#include "daemon/config/options.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/update/from_oxenstored.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Runs the supervisor. Used in daemon mode with preserved connections, and to replace a supervisor
/// that has crashed, whichever mode that supervisor ran in.
[[nodiscard]] int supervise(int argc, char** argv, process::Startup& startup,
                            const config::Config& config, int channel);

/// Implements -U: a stock daemon has executed this binary, which continues with its state (H7). The
/// clients stay connected, so there is no socket to create and no process is waiting for READY.
/// `oxenstored` is nullptr if the previous daemon was C xenstored.
[[nodiscard]] int take_over(int argc, char** argv, const config::Config& config,
                            const swap::OxenstoredInvocation* oxenstored);

/// Reports the `result` of oxenstored's compatibility probe. oxenstored proceeds with a live update
/// only if the exit status is 0. It does not show the reason for a refusal, so the reason is
/// logged.
[[nodiscard]] int reply_to_oxenstored_probe(const Result<void>& result);

/// Handles an invalid configuration when this process was started by oxenstored.
[[nodiscard]] int handle_oxenstored_config_error(const swap::OxenstoredInvocation& oxenstored,
                                                 const config::EarlyExit& exit);

}  // namespace vxs::daemon
