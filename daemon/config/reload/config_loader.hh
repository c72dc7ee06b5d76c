// Builds the daemon's configuration at start-up and on SIGHUP.
#pragma once

#include <string>

#include "daemon/config/config.hh"
#include "daemon/config/options.hh"
#include "daemon/config/reload/reconfigure.hh"
#include "daemon/config/reload/saved_configuration.hh"
#include "daemon/config/settings.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Builds a Config from the command line, the environment and the configuration file. Not
/// thread-safe.
class ConfigLoader {
 public:
  /// `argv` must outlive this object.
  ConfigLoader(int argc, char** argv)
      : argc_(argc), argv_(argv), environment_(config::process_environment()) {}

  [[nodiscard]] const std::string& working_directory() const {
    return environment_.working_directory;
  }
  [[nodiscard]] Result<config::Config, config::EarlyExit> read() const;
  /// Builds a Config from `files` instead of the files on disk.
  [[nodiscard]] Result<config::Config> parse(const config::ConfigFiles& files) const;
  /// Returns the configuration to use for this start. `parsed` is the result of read(). After a
  /// crash, settings that require a restart come from the previous daemon. The other settings come
  /// from the current file if it is valid, and otherwise from the last file that was loaded.
  [[nodiscard]] Result<config::Config, config::EarlyExit> effective_config(
      const Result<config::Config, config::EarlyExit>& parsed,
      const supervisor::InheritedState& inherited) const;

  /// Saves `config` in the supervisor, for the daemon that is started if this one crashes.
  void save(const config::Config& config, supervisor::Client& supervisor);
  /// Logs the settings in `effective` that differ from those of the previous daemon.
  void log_changes(const config::Config& effective,
                   const supervisor::InheritedState& inherited) const;
  /// Fetches the files from `supervisor` and applies them, or logs why it cannot. Must not be
  /// called during a request. Returns true if some changes need a new daemon process.
  bool reload(const ReloadTargets& targets, supervisor::Client& supervisor);

 private:
  int argc_;
  char** argv_;
  config::Environment environment_;
  Descriptor saved_fd_;  ///< the copy that save() passed to the supervisor
};

}  // namespace vxs::daemon
