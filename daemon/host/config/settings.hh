// How file, environment and options become a Config. Each of them overrides the ones before it. A
// setting that none of them names has a default.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include <tl/expected.hpp>

#include "daemon/host/config/config.hh"

namespace vxs::config {

/// The longest time limit that can be configured.
inline constexpr std::uint32_t kSecondsMax = 1'000'000;

/// What the process was born with, as far as the configuration looks at it. A value, so that tests
/// choose it; process_environment() (options.hh) reads the real one.
struct Environment {
  std::optional<std::string> xenstored_path;    ///< $XENSTORED_PATH; empty counts as unset
  std::optional<std::string> xenstored_rundir;  ///< $XENSTORED_RUNDIR; empty counts as unset
  std::string working_directory = "/";          ///< relative file names begin here
  std::string default_config_file = "/etc/vxenstored/vxenstored.toml";  ///< read if it exists
  std::uint64_t memory_bytes = 0;  ///< of the machine; 0: unknown
  /// The size of the file system on which a directory is, or would be made; 0: unknown.
  std::uint64_t (*disk_bytes)(const std::string& directory) = [](const std::string&) {
    return std::uint64_t{0};
  };
  /// What the configuration file says; it is not read then.
  std::optional<std::string> config_text{};
};

/// A sentence for the operator, "FILE:LINE: …" where a file is to blame.
struct ConfigError {
  std::string text;
};

/// Writes into `config` what the text of a TOML file says. Unknown keys, wrong types and bad values
/// are errors with file and line.
[[nodiscard]] tl::expected<void, ConfigError> parse_text(const std::string& path,
                                                         std::string_view text, Config& config);

/// What a daemon has that follows a dead one: `now`, but for what needs a restart, an orderly one,
/// which is as in `started`.
[[nodiscard]] Config after_crash(Config now, const Config& started);

/// What options say; may be empty. Relative names are from the working directory.
using Options = std::function<void(Config&)>;

/// Reads `config_file`, or the environment's default file if it exists and none is named, and
/// merges: option before environment before file before default. For the daemon and for `vxs`,
/// which has only some of the options. Errors: a file that cannot be read, those of parse_text(),
/// and values that contradict each other.
[[nodiscard]] tl::expected<Config, ConfigError> resolve(
    const Options& options, const std::optional<std::string>& config_file,
    const Environment& environment);

}  // namespace vxs::config
