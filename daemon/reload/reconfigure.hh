// Applies a reloaded configuration (SIGHUP) to the running daemon. No setting disconnects a
// client. The few that cannot be applied are logged as waiting for the next boot.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/logging/trace_file.hh"
#include "daemon/server/server.hh"
#include "daemon/update/live_updater.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// The components that a reload can change. They must outlive the call to reconfigure().
struct ReloadTargets {
  config::Config& config;  ///< the active configuration; updated as settings are applied
  Server& server;
  store::Journal& journal;
  logging::TraceFile& trace;
  LiveUpdater& updater;
};

/// Describes one key of the configuration file.
struct Setting {
  std::string name;  ///< including the table, e.g. "quota.nodes"
  std::function<std::string(const config::Config&)> format;  ///< formats the value for the log
  /// Applies the value in `next`. On failure, returns the reason and keeps the old value; the code
  /// ERESTART means that only a new daemon process can apply it. Empty if a change must wait for
  /// the next boot.
  std::function<Result<void>(const ReloadTargets&, const config::Config& next)> apply;
  /// Copies the value. Set at least if `apply` is empty.
  std::function<void(const config::Config& from, config::Config& to)> copy{};
};

/// Returns all keys, in the order in which they must be applied.
[[nodiscard]] std::vector<Setting> settings();

/// Applies every value in `next` that differs from the active one, and logs for each whether it
/// changed, failed or must wait. Returns true if the remaining changes need a new daemon process.
/// Must not be called during a request.
bool reconfigure(const ReloadTargets& targets, const config::Config& next);

/// Returns the configuration for a daemon that is restarted after a crash: `current`, except that
/// the settings that wait for the next boot are taken from `startup`, and journal-max-size is at
/// least its value in `startup`.
[[nodiscard]] config::Config merge_after_crash(config::Config current,
                                               const config::Config& startup);

/// Sets the log level of this process. Call it after logging::start().
void set_log_level(config::LogLevel level);

}  // namespace vxs::daemon
