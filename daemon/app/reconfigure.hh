// What SIGHUP does: the configuration was read again, and every value that can change at run time
// takes effect.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include <tl/expected.hpp>

#include "daemon/history/history_thread.hh"
#include "daemon/host/config/config.hh"
#include "daemon/host/logging/trace_file.hh"
#include "daemon/server/server.hh"
#include "daemon/update/live_updater.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// The parts of the daemon that settings change. All of them outlive the call.
struct Reconfigured {
  config::Config& config;  ///< in force: gets what is taken over
  Server& server;
  store::Journal& journal;
  logging::TraceFile& trace;
  LiveUpdater& updater;
  HistoryThread* history;  ///< nullptr: none is written
};

/// One key of the configuration file.
struct Setting {
  std::string name;                                        ///< with its table: "quota.nodes"
  std::function<std::string(const config::Config&)> text;  ///< its value, for people
  /// Makes the value of `next` take effect. Error: why the former value stays. An empty function:
  /// the key needs a restart.
  std::function<tl::expected<void, std::string>(const Reconfigured&, const config::Config& next)>
      take;
};

/// All keys, in an order in which they can take effect.
[[nodiscard]] std::vector<Setting> settings();

/// Makes every value of `next` that is new take effect, and logs a line for each: what changed, or
/// that it needs a restart. Only between two requests.
void reconfigure(const Reconfigured& daemon, const config::Config& next);

/// Sets the log level of this process. Call it after logging::start().
void set_log_level(config::LogLevel level);

}  // namespace vxs::daemon
