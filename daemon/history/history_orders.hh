// What an operator asks of the history that only its thread can do: pins, and values that are to
// go.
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

/// Main thread and history thread share it.
class HistoryOrders {
 public:
  /// The words of an order: "pin NAME COMMIT", "unpin NAME" or "redact RULE...". Returns its
  /// number. Main thread.
  [[nodiscard]] std::uint64_t add(std::vector<std::string> words);
  /// How it goes: "pending", "running DONE TOTAL" (bytes), "done", "error MESSAGE", or "unknown"
  /// for an order of an earlier daemon, or one of long ago. Any thread.
  [[nodiscard]] std::string answer(std::uint64_t number) const;

  /// Carries out what waits. Call it between two records. History thread.
  void carry_out(store::HistoryWriter& writer);
  /// Notes how far the removal of values is. History thread.
  void look_at(const store::HistoryStats& stats);

 private:
  struct Order {
    std::uint64_t number = 0;
    std::vector<std::string> words;
    std::string answer = "pending";
  };

  mutable std::mutex mutex_;
  std::deque<Order> orders_;  // guarded by mutex_; the last ones
  std::uint64_t last_ = 0;    // guarded by mutex_
};

}  // namespace vxs::daemon
