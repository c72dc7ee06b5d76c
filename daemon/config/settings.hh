// Merges the sources of settings into a Config. In increasing order of precedence, they are the
// defaults, the configuration files, the environment and the command line.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "daemon/config/config.hh"
#include "store/base/result.hh"

namespace vxs::config {

/// The properties of the process and host that affect the configuration. Tests supply their own
/// values; process_environment() (options.hh) returns the real ones.
struct Environment {
  std::optional<std::string> xenstored_path;    ///< $XENSTORED_PATH; empty counts as unset
  std::optional<std::string> xenstored_rundir;  ///< $XENSTORED_RUNDIR; empty counts as unset
  std::string working_directory = "/";          ///< base for relative paths
  std::string default_config_file = kDefaultConfigFile;  ///< read if it exists
  std::uint64_t memory_bytes = 0;                        ///< the host's total memory; 0 if unknown
  /// Returns the size of the file system that contains, or would contain, `directory`; 0 if
  /// unknown.
  std::uint64_t (*file_system_bytes)(const std::string& directory) = [](const std::string&) {
    return std::uint64_t{0};
  };
};

/// Returns the absolute path of the main file. `config_option` is the value of --config, if given.
[[nodiscard]] std::string selected_file(const std::optional<std::string>& config_option,
                                        const Environment& environment);
/// Reads selected_file() and its drop-ins. With --config, at least one of them must exist.
[[nodiscard]] Result<ConfigFiles> read_selected_files(
    const std::optional<std::string>& config_option, const Environment& environment);

/// Applies command-line options to a Config; may be empty. Relative paths are resolved against the
/// working directory.
using Options = std::function<void(Config&)>;

/// Merges all sources, without opening a file. Used by the daemon, and by `vxs` and the replicator,
/// which have only some of the options. Fails if parse_files() fails or if settings conflict.
[[nodiscard]] Result<Config> resolve(const Options& options, const ConfigFiles& files,
                                     const Environment& environment);

}  // namespace vxs::config
