// The main thread's side of the history: it configures the history thread, supplies it with
// snapshots and commands, and stops a lagging history from filling the journal.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "daemon/history/history_thread.hh"
#include "daemon/host/config/config.hh"
#include "daemon/host/event_loop.hh"
#include "daemon/server/control/control.hh"
#include "daemon/server/server.hh"
#include "store/base/env.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// The state that a snapshot commit records.
struct TreeVersion {
  store::Tree tree;
  Seq seq = 0;
  std::int64_t time_us = 0;
  std::vector<store::DomainSnapshot> domains;
};

/// Returns the domains that are introduced and not yet released.
[[nodiscard]] std::vector<store::DomainSnapshot> domain_instances(const store::SystemState& state);

/// Returns a history thread that follows `journal` and has not been started. All arguments except
/// `config` must outlive it. `imported` is the state at HistoryStartInfo::imported_seq. It becomes
/// the first snapshot, so that every later change has its own commit.
[[nodiscard]] std::unique_ptr<HistoryThread> make_history_thread(
    const config::Config& config, Env& env, EventLoop& loop, Server& server,
    store::Journal& journal, std::optional<TreeVersion> imported);

/// Implements CONTROL vxs-history: queues a command for the history thread, or reports the progress
/// of a queued command. `history` is nullptr if no history is written.
[[nodiscard]] ControlResult handle_history_command(HistoryThread* history, ControlArgs args);

/// Stops guests from waiting for a history that has stalled, and hurries one that holds journal
/// space that they need. Call it periodically.
void relieve_history_backlog(HistoryThread& history, Server& server, const store::Journal& journal);

/// Call when a checkpoint covers the records up to `seq`. Allows the journal, whose size limit is
/// `max_bytes`, to discard them unless it can afford to keep them for `history`, which may be
/// nullptr.
void release_checkpointed_records(HistoryThread* history, store::Journal& journal,
                                  std::uint64_t max_bytes, Seq seq);

}  // namespace vxs::daemon
