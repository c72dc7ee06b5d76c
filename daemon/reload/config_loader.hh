// Builds the daemon's configuration at start-up and on SIGHUP.
#pragma once

#include <optional>
#include <string>

#include "daemon/config/config.hh"
#include "daemon/config/options.hh"
#include "daemon/config/settings.hh"
#include "daemon/reload/reconfigure.hh"
#include "daemon/reload/saved_configuration.hh"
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
  /// Builds a Config from the usable settings in the files, which were rejected for `fault`.
  /// Returns nullopt if this start must be strict: without Xen, in an HA store or in a takeover.
  [[nodiscard]] std::optional<config::Config> salvage(const std::string& fault) const;
  /// Returns the configuration to use for this start. `parsed` is the result of read(). After a
  /// crash, settings that require a restart come from the previous daemon. The other settings come
  /// from the current file if it is valid, and otherwise from the last file that was loaded.
  ///
  /// Without a previous daemon, invalid files are salvaged. Neither a fault nor its repair changes
  /// the location of a store from this boot.
  [[nodiscard]] Result<config::Config> effective_config(
      const Result<config::Config, config::EarlyExit>& parsed,
      const supervisor::InheritedState& inherited);

  [[nodiscard]] config::GivenDomids given_domids() const {
    return config::given_domids(argc_, argv_);
  }
  /// Returns whether a daemon has called save_for_boot() during this boot.
  [[nodiscard]] bool has_saved_for_boot() const {
    return load_boot_configuration(boot_configuration_path()).has_value();
  }
  /// Saves `config` for a start with a new supervisor during this boot. Needs privileges.
  void save_for_boot(const config::Config& config) const;
  /// Saves `config` in the supervisor, for the daemon that is started if this one crashes.
  void save(const config::Config& config, supervisor::Client& supervisor);
  /// Logs the settings in `effective` that differ from those of the previous daemon.
  void log_changes(const config::Config& effective,
                   const supervisor::InheritedState& inherited) const;
  /// Fetches the files from `supervisor` and applies them, or logs why it cannot. Must not be
  /// called during a request. Returns true if some changes need a new daemon process.
  bool reload(const ReloadTargets& targets, supervisor::Client& supervisor);
  /// Returns true if a successor with the command line `arguments` and the files on disk would
  /// disable the history or write another one.
  [[nodiscard]] bool ends_history(std::vector<std::string> arguments,
                                  supervisor::Client& supervisor) const;

  /// Returns the names of the settings that `config.files` has changed, but that need a reboot.
  [[nodiscard]] std::vector<std::string> settings_for_next_boot(const config::Config& config) const;

 private:
  /// Depends only on the environment, so that invalid files cannot change it.
  [[nodiscard]] std::string boot_configuration_path() const;
  /// Implements effective_config() if the supervisor has no saved configuration.
  [[nodiscard]] Result<config::Config> first_config(Result<config::Config> current, bool is_trial);
  /// Returns `latest`, with the settings of `saved` that wait for the next boot.
  [[nodiscard]] Result<config::Config> merge(const config::Config& latest,
                                             const SavedConfiguration& saved);

  int argc_;
  char** argv_;
  config::Environment environment_;
  config::ConfigFiles history_files_;  ///< see SavedConfiguration::history
  Descriptor saved_fd_;                ///< the copy that save() passed to the supervisor
};

}  // namespace vxs::daemon
