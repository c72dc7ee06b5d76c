// A queue of administrative commands (pin, unpin and redact) that must run on the history thread.
#pragma once

#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <vector>

#include "store/history/history_options.hh"

namespace vxs::store {
class HistoryWriter;
}

namespace vxs::daemon {

/// Thread-safe. The main thread adds commands and the history thread executes them.
class HistoryOrders {
 public:
  /// Queues a command and returns its ID. `args` is "pin NAME COMMIT", "unpin NAME" or "redact
  /// RULE...", split into words. Called on the main thread.
  [[nodiscard]] std::uint64_t add(std::vector<std::string> words);
  /// Returns the status of a command: "pending", "running DONE TOTAL" (in bytes), "done" or "error
  /// MESSAGE". Returns "unknown" if the command was given to a previous daemon or has been evicted
  /// from the queue. May be called on any thread.
  [[nodiscard]] std::string answer(std::uint64_t number) const;

  /// Executes all pending commands. Called on the history thread, between records.
  void carry_out(store::HistoryWriter& writer);
  /// Updates the status of running redact commands. Called on the history thread.
  void look_at(const store::HistoryStats& stats);

 private:
  struct Order {
    std::uint64_t number = 0;
    std::vector<std::string> words;
    std::string answer = "pending";
  };

  mutable std::mutex mutex_;
  std::deque<Order> orders_;  // guarded by mutex_; the most recent commands
  std::uint64_t last_ = 0;    // guarded by mutex_
};

}  // namespace vxs::daemon
