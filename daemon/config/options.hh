// Parses the daemon's command line (conformance I1, I2).
#pragma once

#include <optional>
#include <string>

#include "daemon/config/config.hh"
#include "daemon/config/settings.hh"
#include "store/base/result.hh"

namespace vxs::config {

/// Tells the caller to print `text` and exit, after --help, --version, a usage error or an invalid
/// configuration file. The text belongs on standard output if exit_code is 0, otherwise on standard
/// error.
struct EarlyExit {
  std::string message;  ///< ends with a newline
  int exit_code = 0;

  /// Returns the first line of `message`, without the program's name.
  [[nodiscard]] std::string reason() const;
};

/// Environment variable that holds the original working directory, so that a daemon restarted from
/// another directory resolves relative paths on its command line in the same way.
inline constexpr const char* kWorkingDirectoryVariable = "VXENSTORED_WORKING_DIRECTORY";

/// Reads this process's environment variables and working directory, and the host's memory size.
[[nodiscard]] Environment process_environment();

/// Builds a Config from the command line, environment, configuration file and defaults. Invalid
/// values, unknown options and positional arguments result in exit code 1. Reads the configuration
/// file and has no side effects.
[[nodiscard]] Result<Config, EarlyExit> parse_config(int argc, const char* const* argv,
                                                     const Environment& environment);

/// --master-domid and --priv-domid. Config does not distinguish an absent option from domid 0.
struct GivenDomids {
  std::optional<DomId> store, control;
};

/// REQUIRES: the command line is valid.
[[nodiscard]] GivenDomids given_domids(int argc, const char* const* argv);

/// Fails if one of the paths that the daemon needs in order to serve cannot exist on this host. Has
/// no side effects, and does not access the state directory.
[[nodiscard]] Result<void> check_runtime_paths(const Config& config);

/// Implements --check-config and --show-config. Returns the result to print, or nullopt if both are
/// absent. Only reads the configuration files; does not contact a running daemon.
[[nodiscard]] std::optional<EarlyExit> check_config(int argc, const char* const* argv,
                                                    const Environment& environment);

/// Reads the files that the command line selects, for a reload, without parsing them. Fails instead
/// of blocking if the main file is a pipe.
[[nodiscard]] Result<ConfigFiles> reread_files(int argc, const char* const* argv,
                                               const Environment& environment);

/// Like parse_config(), but uses `files` and opens no file. Also fails if the main file is among
/// the `previous` files and has been removed, so that an accident does not reset all settings.
[[nodiscard]] Result<Config> reparse_config(int argc, const char* const* argv,
                                            const Environment& environment,
                                            const ConfigFiles& files,
                                            const ConfigFiles& previous = {});

}  // namespace vxs::config
