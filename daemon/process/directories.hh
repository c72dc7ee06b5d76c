// Creates the directories that the daemon needs (conformance A3, I12).
#pragma once

#include <sys/types.h>

#include <string>

#include "daemon/config/config.hh"
#include "store/base/result.hh"

namespace vxs::process {

inline constexpr mode_t kPublicDirectoryMode = 0755;
inline constexpr mode_t kPrivateDirectoryMode = 0700;
/// The users of the daemon and of the history process each own a directory inside it.
inline constexpr mode_t kStateDirectoryMode = 0711;

/// Like mkdir -p. New directories get exactly `mode`, regardless of the umask; existing ones are
/// not modified. Fails if a directory cannot be created or a component exists but is not a
/// directory.
[[nodiscard]] Result<void> make_directory(const std::string& path, mode_t mode);

/// Creates the run, runtime and report directories, and the parent directories of the socket and
/// pid file, with mode 0755 (A3). The state and journal directories are created when they are
/// locked (instance.hh), and the log directory when the trace file is opened. Fails as
/// make_directory() does.
[[nodiscard]] Result<void> prepare_directories(const config::Config& config);

}  // namespace vxs::process
