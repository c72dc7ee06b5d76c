// Derives the daemon's confinement policy from its configuration, and applies it.
#pragma once

#include <string>
#include <vector>

#include "daemon/host/config/config.hh"
#include "daemon/host/confinement/confinement.hh"
#include "daemon/host/process/instance.hh"

namespace vxs::daemon {

/// Confines this process unless `config` disables confinement, and logs the result. Apart from its
/// own binary, the process can afterwards execute only `programs`. `xen` is true if it will serve
/// guests.
///
/// REQUIRES: the run, state and journal directories have been created, and no other thread exists.
[[nodiscard]] confinement::Status confine_self(const config::Config& config,
                                               const process::Instance& instance, bool xen,
                                               std::vector<std::string> programs);

}  // namespace vxs::daemon
