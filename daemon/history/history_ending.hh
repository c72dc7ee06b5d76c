// Implements one rule: when recording ends on purpose, the acknowledged changes are recorded first.
// See docs/explanation/durability.md, "The end of recording".
#pragma once

#include <chrono>
#include <functional>
#include <optional>

#include "daemon/history/history_process.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon::history {

/// If the store stops too, call catch_up() until it returns true, stop serving, and call finish().
/// If the store continues without the history, call finish_now() until it returns true. Until
/// cancel(), the history may use the space that keep-free reserves. Main thread only.
class HistoryEnding {
 public:
  using Clock = std::chrono::steady_clock;

  /// `process` is null if no history is written, and nothing then waits. The arguments must outlive
  /// this object. `timeout` limits all the waiting for one ending.
  HistoryEnding(HistoryProcess* process, const store::Journal& journal, Clock::duration timeout)
      : process_(process), journal_(&journal), timeout_(timeout) {}

  /// Has the waiting records published while the daemon serves. Never blocks. Returns true when
  /// only the most recent records remain, or when further waiting is useless.
  [[nodiscard]] bool catch_up();
  /// Publishes the remaining records, stops the process, and logs what is missing. Calls `pump`
  /// while it waits. If `has_waiting_clients`, it waits only briefly.
  void finish(bool has_waiting_clients, const std::function<void()>& pump);
  /// Like finish(), but never blocks, and omits the records that follow the first call. Returns
  /// true when it is done.
  [[nodiscard]] bool finish_now();
  /// Returns true after finish_now() has been called.
  [[nodiscard]] bool has_last_record() const noexcept { return ending_ && ending_->last_seq; }
  /// Continues recording as usual. Does nothing if no ending has begun.
  void cancel();

 private:
  struct Ending {
    Clock::time_point deadline;
    Clock::time_point round_start{};
    Seq round_seq = 0;  ///< The last record that the current round of catch_up() waits for.
    unsigned rounds = 0;
    std::optional<Seq> last_seq{};  ///< Set by finish_now().
    bool is_reported = false;
  };

  Ending& begin();
  [[nodiscard]] std::chrono::milliseconds time_left() const;
  void report_missing_records();

  HistoryProcess* process_;
  const store::Journal* journal_;
  Clock::duration timeout_;
  std::optional<Ending> ending_;
};

}  // namespace vxs::daemon::history
