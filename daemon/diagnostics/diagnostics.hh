// The files in which the daemon reports to the administrator: the trace, poison requests and lost
// watch events.
#pragma once

#include <string>

#include "daemon/config/config.hh"
#include "daemon/diagnostics/incident_file.hh"
#include "daemon/diagnostics/poison_reports.hh"
#include "daemon/logging/trace_file.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/common/log_observer.hh"
#include "daemon/supervisor/client/client.hh"

namespace vxs::daemon {

/// Failures are only logged: the host needs Xenstore more than it needs these files. Main thread
/// only.
struct Diagnostics {
  /// `previous_exit` describes how the previous daemon exited. `env`, `clock` and `supervisor` must
  /// outlive this object.
  Diagnostics(const config::Config& config, Env& env, Clock& clock, supervisor::Client& supervisor,
              std::string previous_exit);

  /// Starts the trace that `config` requests, if any.
  void open_trace(const config::Config& config);
  /// Reopens the trace file after log rotation.
  void reopen_trace();

  logging::TraceFile trace;
  LogObserver observer;
  PoisonReports poison_reports;
  IncidentFile incidents;
};

}  // namespace vxs::daemon
