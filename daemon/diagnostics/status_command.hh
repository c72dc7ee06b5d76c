// CONTROL vxs-status: reports the status of the whole daemon.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/confinement/confinement.hh"
#include "daemon/diagnostics/poison_reports.hh"
#include "daemon/history/history_process.hh"
#include "daemon/logging/trace_file.hh"
#include "daemon/server/control/control.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/server.hh"
#include "daemon/session/session_area.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/lease.hh"
#include "daemon/transport/ring_server.hh"
#include "store/journal/writer/overflow_env.hh"

namespace vxs::daemon {

class ReplyWaits;

/// The components that the status describes.
struct StatusSources {
  const config::Config& config;
  std::function<std::vector<std::string>()> settings_for_next_boot;
  const store::OverflowEnv& overflow;
  Server& server;
  const Domains& domains;
  const SessionArea& session_area;
  const ReplyWaits& reply_waits;
  const logging::TraceFile& trace;
  PoisonReports& poison_reports;
  confinement::Status confinement;
  std::uint64_t start_number;  ///< counted from 1
  const supervisor::Client& supervisor;
  const RingServer* rings;           ///< null without Xen
  const Lease* lease;                ///< null except in an HA store
  history::HistoryProcess* history;  ///< null if no history is written
  const history::HistoryProgram& history_program;
  std::string user;  ///< confinement::User::name
  bool is_state_directory_hung = false;
};

/// Returns the text of a client::Status. Also asks the history to publish its commits, because the
/// client may be waiting for it to catch up. Main thread only. Errors: kInval if there are
/// arguments.
[[nodiscard]] ControlResult handle_status_command(const StatusSources& sources, ControlArgs args);

}  // namespace vxs::daemon
