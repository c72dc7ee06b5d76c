// A queue of administrative commands (pin, unpin and redact) that must run on the history thread.
#pragma once

#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <vector>

#include "store/history/writer/history_options.hh"

namespace vxs::store {
class HistoryWriter;
}

namespace vxs::daemon {

/// Thread-safe. The main thread adds commands and the history thread executes them.
class HistoryCommandQueue {
 public:
  /// Queues a command and returns its ID. `args` is "pin NAME COMMIT", "unpin NAME" or "redact
  /// RULE...", split into words. Called on the main thread.
  [[nodiscard]] std::uint64_t add(std::vector<std::string> args);
  /// Returns the status of a command: "pending", "running DONE TOTAL" (in bytes), "done" or "error
  /// MESSAGE". Returns "unknown" if the command was given to a previous daemon or has been evicted
  /// from the queue. May be called on any thread.
  [[nodiscard]] std::string status(std::uint64_t id) const;

  /// Executes all pending commands. Called on the history thread, between records.
  void execute_pending(store::HistoryWriter& writer);
  /// Updates the status of running redact commands. Called on the history thread.
  void update_progress(const store::HistoryStats& stats);

 private:
  struct Command {
    std::uint64_t id = 0;
    std::vector<std::string> args;
    std::string status = "pending";
  };

  mutable std::mutex mutex_;
  std::deque<Command> commands_;  // guarded by mutex_; the most recent commands
  std::uint64_t last_id_ = 0;     // guarded by mutex_
};

}  // namespace vxs::daemon
