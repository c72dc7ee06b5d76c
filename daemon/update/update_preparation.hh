// Brings the running daemon to rest for a live update or a hot swap to C xenstored.
#pragma once

#include <string>

#include "daemon/diagnostics/incident_file.hh"
#include "daemon/files/journal_files.hh"
#include "daemon/history/history_feed.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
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
    Transports& transports;
    const JournalFiles& journal_files;
    IncidentFile& incidents;
    supervisor::Client& supervisor;
    HistoryFeed& history;
  };
  explicit UpdatePreparation(const Dependencies& deps) : deps_(deps) {}

  /// Checks whether a new daemon could take over the state and the connections now.
  [[nodiscard]] Result<void> check_allowed() const;
  /// For a live update: sends the replies to all executed requests. Returns the update marker with
  /// the sequence number and hashes that the new daemon must reproduce.
  [[nodiscard]] Result<UpdateMarker> stop() const;
  /// For a hot swap: executes and replies to every request that was already read, because C
  /// xenstored would never see those requests. The daemon cannot resume serving afterwards.
  [[nodiscard]] Result<void> quiesce() const;

 private:
  /// Saves everything that the next daemon needs. Returns false if some records did not become
  /// durable in time.
  [[nodiscard]] bool save_state() const;

  const Dependencies deps_;
};

}  // namespace vxs::daemon
