// The entry points for a stock daemon that executes vxenstored in its own live update (H7). Each
// function returns the exit status of the process.
#pragma once

#include <string>

#include "daemon/config/config.hh"
#include "daemon/supervisor/supervisor.hh"
#include "daemon/update/from_oxenstored.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Implements -U: imports the stock daemon's state and descriptors, and runs the supervisor with
/// `options`. `oxenstored` is nullptr if the previous daemon was C xenstored.
[[nodiscard]] int take_over(supervisor::Options options, const config::Config& config,
                            const swap::OxenstoredInvocation* oxenstored);

/// Reports the `result` of oxenstored's compatibility probe. oxenstored proceeds with a live update
/// only if the exit status is 0. It does not show the reason for a refusal, so the reason is
/// logged.
[[nodiscard]] int reply_to_oxenstored_probe(const Result<void>& result);

/// Handles an invalid configuration when this process was started by oxenstored.
[[nodiscard]] int handle_oxenstored_config_error(const swap::OxenstoredInvocation& oxenstored,
                                                 const std::string& reason);

}  // namespace vxs::daemon
