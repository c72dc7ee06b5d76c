// Merges the sources of settings into a Config. In increasing order of precedence, they are the
// defaults, the configuration file, the environment and the command line.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/host/config/config.hh"
#include "store/base/result.hh"

namespace vxs::config {

/// The maximum value of a timeout, in seconds.
inline constexpr std::uint32_t kMaxTimeoutSeconds = 1'000'000;

/// The properties of the process and host that affect the configuration. Tests supply their own
/// values; process_environment() (options.hh) returns the real ones.
struct Environment {
  std::optional<std::string> xenstored_path;    ///< $XENSTORED_PATH; empty counts as unset
  std::optional<std::string> xenstored_rundir;  ///< $XENSTORED_RUNDIR; empty counts as unset
  std::string working_directory = "/";          ///< base for relative paths
  std::string default_config_file = "/etc/vxenstored/vxenstored.toml";  ///< read if it exists
  std::uint64_t memory_bytes = 0;  ///< the host's total memory; 0 if unknown
  /// Returns the size of the file system that contains, or would contain, the journal in
  /// `directory`; 0 if unknown.
  std::uint64_t (*file_system_bytes)(const std::string& directory) = [](const std::string&) {
    return std::uint64_t{0};
  };
  /// If set, used as the contents of the configuration file instead of reading it.
  std::optional<std::string> config_text{};
};

// The errors below start with "FILE:LINE: " if the problem is in a file.

/// Parses the TOML document `text` into `config`. Unknown keys, wrong types and invalid values are
/// reported with `path` and the line number.
[[nodiscard]] Result<void> parse_text(const std::string& path, std::string_view text,
                                      Config& config);

/// Returns the configuration for a daemon that is restarted after a crash: `current`, except that
/// the settings that wait for the next boot are taken from `startup`, and journal-max-size is at
/// least its value in `startup`.
[[nodiscard]] Config merge_after_crash(Config current, const Config& startup);

/// Applies command-line options to a Config; may be empty. Relative paths are resolved against the
/// working directory.
using Options = std::function<void(Config&)>;

/// Reads `config_file`, or the environment's default file if none is given and that exists, and
/// merges all sources. Used by the daemon and by `vxs`, which has only some of the options. Fails
/// if the file cannot be read, if parse_text() fails or if settings conflict.
[[nodiscard]] Result<Config> resolve(const Options& options,
                                     const std::optional<std::string>& config_file,
                                     const Environment& environment);

}  // namespace vxs::config
