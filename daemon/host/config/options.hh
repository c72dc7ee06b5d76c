// The command line (conformance I1, I2).
#pragma once

#include <optional>
#include <string>

#include <tl/expected.hpp>

#include "daemon/host/config/config.hh"
#include "daemon/host/config/settings.hh"

namespace vxs::config {

/// The program is to print `text` (standard output if exit_code is 0, else standard error) and
/// to exit: --help, --version, a usage error, a bad file.
struct EarlyExit {
  std::string text;  ///< ends with a newline
  int exit_code = 0;
};

/// Names the directory in which the command line was given, for a daemon that was started
/// elsewhere.
inline constexpr const char* kDirectoryVariable = "VXENSTORED_WORKING_DIRECTORY";

/// Reads the variables, the working directory and the memory size of this process.
[[nodiscard]] Environment process_environment();

/// Options, environment, file and defaults become a Config. Bad values, unknown options and
/// positional arguments give exit code 1. Touches nothing but the configuration file.
[[nodiscard]] tl::expected<Config, EarlyExit> parse_config(int argc, const char* const* argv,
                                                           const Environment& environment);

/// Implements --check-config. Returns the result to print, or nullopt if the option is absent. Only
/// reads the configuration file; does not contact a running daemon.
[[nodiscard]] std::optional<EarlyExit> check_config(int argc, const char* const* argv,
                                                    const Environment& environment);

/// parse_config() once more, for a file that may have changed. `config_file`: the one that was read
/// before (Config::config_file), which has to be there still; empty: there was none, and the
/// default one is read if it exists by now. Errors: those of resolve(), as the command line was
/// good before.
[[nodiscard]] tl::expected<Config, ConfigError> parse_config_again(int argc,
                                                                   const char* const* argv,
                                                                   const Environment& environment,
                                                                   const std::string& config_file);

}  // namespace vxs::config
