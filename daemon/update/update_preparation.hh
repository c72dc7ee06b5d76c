// Brings the running daemon to rest for a live update or a hot swap to C xenstored. daemon/update
// decides when that happens and performs the handover.
#pragma once

#include <memory>
#include <string>

#include "daemon/app/maintenance/directory_monitor.hh"
#include "daemon/diagnostics/incident_file.hh"
#include "daemon/history/history_process.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/transport/transports.hh"
#include "daemon/update/update_marker.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Main thread only. Each error is the text of the reply to the client that requested the update.
class UpdatePreparation {
 public:
  /// The referenced objects must exist whenever a method is called.
  struct Dependencies {
    Server& server;
    const store::Journal& journal;
    const Sessions& sessions;
    Transports& transports;
    const DirectoryMonitor& directories;
    IncidentFile& incidents;
    supervisor::Client* supervisor;                           ///< nullptr if there is none
    const std::unique_ptr<history::HistoryProcess>& history;  ///< null if no history is written
  };
  explicit UpdatePreparation(const Dependencies& deps) : deps_(deps) {}

  /// Checks whether a new daemon could take over the state and the connections now.
  [[nodiscard]] Result<void> check_allowed() const;
  /// For a live update: sends the replies to all executed requests. Returns the update marker with
  /// the sequence number and hashes that the new daemon must reproduce.
  [[nodiscard]] Result<UpdateMarker> stop();
  /// For a hot swap: executes and replies to every request that was already read, because C
  /// xenstored would never see those requests. The daemon cannot resume serving afterwards.
  [[nodiscard]] Result<void> quiesce();

 private:
  /// Saves everything that the next daemon needs. Returns false if some records did not become
  /// durable in time.
  [[nodiscard]] bool save_state();

  const Dependencies deps_;
};

}  // namespace vxs::daemon
