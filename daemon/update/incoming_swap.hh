// The entry points for a stock daemon that executes vxenstored in its own live update (H7). Each
// function returns the exit status of the process.
#pragma once

#include <optional>
#include <string>

#include "daemon/config/config.hh"
#include "daemon/supervisor/supervisor.hh"
#include "daemon/update/from_oxenstored.hh"
#include "daemon/update/predecessor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Implements -U: imports the stock daemon's state and descriptors, and runs the supervisor with
/// `options`. If no daemon becomes ready, gives the host back to `predecessor`. `oxenstored` is
/// nullptr if that is C xenstored. The log must have been started.
[[nodiscard]] int take_over(supervisor::Options options, const config::Config& config,
                            const swap::OxenstoredInvocation* oxenstored,
                            std::optional<swap::Predecessor>& predecessor);

/// Reports the `result` of oxenstored's compatibility probe. oxenstored proceeds with a live update
/// only if the exit status is 0. It does not show the reason for a refusal, so the reason is
/// logged.
[[nodiscard]] int reply_to_oxenstored_probe(const Result<void>& result);

}  // namespace vxs::daemon
