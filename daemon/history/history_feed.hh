// Connects the history process to the server and the journal, and stops a lagging history from
// filling the journal.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "daemon/history/history_process.hh"
#include "daemon/server/control/control.hh"
#include "daemon/server/server.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Returns a function for HistoryProcess::Dependencies::take_snapshot. `imported` is the state at
/// HistoryStartInfo::imported_seq. It becomes the first snapshot, so that every later change has
/// its own commit.
[[nodiscard]] std::function<history::Snapshot()> snapshot_source(
    Server& server, std::optional<history::Snapshot> imported);

/// Implements CONTROL vxs-history: queues a command for the history process, or reports the
/// progress of a queued command. `history` is nullptr if no history is written.
[[nodiscard]] ControlResult handle_history_command(history::HistoryProcess* history,
                                                   ControlArgs args);

/// Stops guests from waiting for a history that has stalled, and hurries one that holds journal
/// space that they need. Call it periodically.
void relieve_history_backlog(history::HistoryProcess& history, Server& server,
                             const store::Journal& journal);

/// Call when a checkpoint covers the records up to `seq`. Allows the journal, whose size limit is
/// `max_bytes`, to discard them unless it can afford to keep them for `history`, which may be
/// nullptr.
void release_checkpointed_records(history::HistoryProcess* history, store::Journal& journal,
                                  std::uint64_t max_bytes, Seq seq);

}  // namespace vxs::daemon
