// The watch workload of one client. It watches heartbeats, either directly or through the owner's
// subtree, with and without a depth. It also watches paths that never change, which must produce
// only the initial event.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <random>
#include <string>

#include "tests/crash/preserved/request_tracker.hh"
#include "tests/crash/preserved/shared_state.hh"

namespace vxs::test::preserved {

class WatchWorkload {
 public:
  // `use_watch_depth` is true if the daemon supports the depth argument of WATCH.
  WatchWorkload(std::size_t client, bool use_watch_depth, SharedState& shared, std::uint64_t seed);

  // Queues up to two requests: a new or duplicate WATCH, UNWATCH, or RESET_WATCHES. `may_reset`
  // must be false while a transaction is open, because RESET_WATCHES would end it (B11).
  void queue_random_request(RequestTracker& tracker, bool may_reset);
  // Throws Violation if the event does not match a watch.
  void on_event(const support::Event& event, RequestTracker& tracker);

  // True if every watch has received its initial event.
  [[nodiscard]] bool is_settled() const { return awaiting_initial_ == 0; }
  // Returns an error message if an initial event is overdue, otherwise "". Time before `from` does
  // not count.
  [[nodiscard]] std::string check_overdue(Time from, Time now) const;

  void on_disconnected();
  [[nodiscard]] std::size_t count() const { return watches_.size(); }

  struct Counts {
    // `survived` counts the times a watch was confirmed to exist after a kill.
    std::uint64_t registered = 0, survived = 0;
  };
  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  struct Watch {
    std::string path;
    std::optional<std::uint32_t> depth;
    std::optional<std::size_t> owner;  // The client whose heartbeat is watched.
    bool unacknowledged = true;        // The WATCH request has not been acknowledged yet.
    bool has_initial_event = false;    // The initial event has arrived.
    std::uint64_t kills = 0;           // Kill count when the watch was added.
    Time since;
  };
  using Watches = std::map<std::string, Watch>;  // Keyed by token.

  void add(RequestTracker& tracker);
  void add_duplicate(RequestTracker& tracker, const std::string& token);
  void remove(RequestTracker& tracker, Watches::iterator it);
  void reset(RequestTracker& tracker);
  void read_heartbeat(RequestTracker& tracker, const std::string& token, std::size_t owner);
  Watches::iterator retire(Watches::iterator it);
  std::string check_event_path(const support::Event& event, const Watch& watch) const;
  std::uint64_t random_below(std::uint64_t n) { return random_() % n; }

  std::size_t client_;
  bool use_watch_depth_;
  SharedState& shared_;
  std::mt19937_64 random_;
  Watches watches_;
  // Tokens of removed watches, whose events may still be in flight (B10).
  std::deque<std::string> retired_;
  std::uint64_t serial_ = 0;
  std::size_t awaiting_initial_ = 0;  // Number of watches still waiting for their initial event.
  Counts counts_;
};

}  // namespace vxs::test::preserved
