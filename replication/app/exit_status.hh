// The exit statuses of vxenstored-replicate.
#pragma once

#include <string>

#include "store/base/result.hh"

namespace vxs::replication {

inline constexpr int kExitOk = 0;
inline constexpr int kExitRefused = 1;  ///< nothing was found, or an administrator must intervene
inline constexpr int kExitUsage = 2;    ///< the command line or the configuration is invalid
inline constexpr int kExitUnavailable = 3;  ///< etcd or the journal is unavailable

/// Prints "vxenstored-replicate: MESSAGE" to standard error and returns `code`.
int report_error(int code, const std::string& message);
/// Also prints the hint, on its own line.
int report_error(int code, const Error& error);
/// Prints `prefix` and the error. Returns kExitUnavailable for kIo, and otherwise kExitRefused.
int report_failure(const std::string& prefix, const Error& error);

/// Makes the commands that `advice` suggests, in single quotes, use the configuration file
/// `config`. The set-up commands stay as they are, because they support only the default file.
[[nodiscard]] std::string with_config(const std::string& config, std::string advice);
[[nodiscard]] Error with_config(const std::string& config, Error error);

}  // namespace vxs::replication
