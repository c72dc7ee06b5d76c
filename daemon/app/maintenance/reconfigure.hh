// Applies a reloaded configuration (SIGHUP) to the running daemon. Settings that can change at run
// time take effect immediately; the others are logged as requiring a restart.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "daemon/host/config/config.hh"
#include "daemon/host/logging/trace_file.hh"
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
  /// Applies the value in `next`. On failure, returns the reason and keeps the old value. Empty if
  /// changing this key requires a restart.
  std::function<Result<void>(const ReloadTargets&, const config::Config& next)> apply;
};

/// Returns all keys, in the order in which they must be applied.
[[nodiscard]] std::vector<Setting> settings();

/// Applies every value in `next` that differs from the active one, and logs for each whether it
/// changed, failed or requires a restart. Must not be called during a request.
void reconfigure(const ReloadTargets& targets, const config::Config& next);

/// Sets the log level of this process. Call it after logging::start().
void set_log_level(config::LogLevel level);

}  // namespace vxs::daemon
