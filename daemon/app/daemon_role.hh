// The life of a daemon process, which the supervisor starts (docs/explanation/architecture.md,
// "Supervisor").
#pragma once

namespace vxs::daemon {

/// Opens the daemon's resources, drops its privileges, and serves until the shutdown. `channel` is
/// Role::channel. Returns the exit status.
[[nodiscard]] int run_daemon(int argc, char** argv, int channel);

}  // namespace vxs::daemon
