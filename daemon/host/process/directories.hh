// The directories the daemon needs (conformance A3, I12).
#pragma once

#include <sys/types.h>

#include <string>

#include "daemon/host/config/config.hh"
#include "daemon/host/process/start_error.hh"

namespace vxs::process {

/// Of the state and the journal directory.
inline constexpr mode_t kPrivateDirectory = 0700;

/// mkdir -p. A new directory gets exactly `mode`, whatever the umask. An existing one stays as it
/// is. Errors: cannot create; the name exists and is no directory.
[[nodiscard]] StartResult<void> make_directory(const std::string& path, mode_t mode);

/// Run directory and the socket's and the pid file's directories, 0755 (A3). State and journal
/// directory are made when they are locked (instance.hh), the trace file's when the trace is
/// opened. Errors: as above.
[[nodiscard]] StartResult<void> prepare_directories(const config::Config& config);

}  // namespace vxs::process
