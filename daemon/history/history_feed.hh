// Connects the history process to the server and the journal: decides when to wake it, and stops a
// lagging history from filling the journal.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "daemon/history/history_ending.hh"
#include "daemon/history/history_process.hh"
#include "daemon/history/shared_history.hh"
#include "daemon/server/control/control.hh"
#include "daemon/server/server.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Every method also works if no history is written. Main thread only.
class HistoryFeed {
 public:
  /// The referenced objects must outlive the feed. See HistoryProcess::Dependencies.
  struct Dependencies {
    const config::Config& config;
    const history::HistoryProgram& program;
    const store::OverflowEnv& overflow;
    std::function<Result<int>(bool)> state_directory;
    EventLoop& loop;
    Server& server;
    store::Journal& journal;
    Descriptor sharing_socket{};  ///< Only in an HA store; see SharedHistory.
  };
  /// Writes no history if `start` is nullopt. `initial` is the imported or restored state. It
  /// becomes the first snapshot, so that every later change has its own commit.
  HistoryFeed(Dependencies deps, std::optional<history::HistoryStartInfo> start,
              std::optional<history::Snapshot> initial);

  /// Returns nullptr if no history is written.
  [[nodiscard]] history::HistoryProcess* process() noexcept {
    return process_ ? &*process_ : nullptr;
  }

  [[nodiscard]] history::HistoryEnding& ending() noexcept { return ending_; }

  /// Returns true if update() cannot wait for the next publication.
  [[nodiscard]] bool needs_update() const;
  /// Passes the new records and the configuration to the process.
  void update();
  /// Stops guests from waiting for a history that has stalled, and hurries one that holds journal
  /// space that they need. Call it periodically.
  void relieve_backlog();
  /// Returns true if the history is making progress but does not contain record `seq` yet.
  [[nodiscard]] bool awaits(Seq seq) const;
  /// Call this when a checkpoint covers the records up to `seq`. Allows the journal to discard them
  /// unless it can afford to keep them for the history.
  void release_checkpointed_records(Seq seq);

  /// Implements CONTROL vxs-history: queues a command for the process, or reports its progress.
  [[nodiscard]] ControlResult handle_command(ControlArgs args);
  /// Returns why records are being discarded, or kUnknown.
  [[nodiscard]] store::LossCause gap_cause() const;

 private:
  [[nodiscard]] bool has_full_batch() const;

  const config::Config& config_;
  Server& server_;
  store::Journal& journal_;
  const store::OverflowEnv& overflow_;
  std::optional<history::HistoryProcess> process_;
  std::optional<history::SharedHistory> shared_;
  history::HistoryEnding ending_{nullptr, journal_, {}};
  /// The journal's position at the last update().
  Seq batch_start_seq_ = 0;
  std::uint64_t batch_start_bytes_ = 0;
};

}  // namespace vxs::daemon
