// State shared by all clients of the soak test: the kill count, the counter pairs that clients
// increment in transactions, and the heartbeats that they watch. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/crash/preserved/request_tracker.hh"

namespace vxs::test::preserved {

// Models two nodes that must always hold the same number. A commit that returns OK increments both
// exactly once; a commit that returns EAGAIN has no effect.
class CounterPair {
 public:
  // Number of commits that returned OK.
  [[nodiscard]] std::uint64_t acknowledged() const { return acknowledged_; }
  // Upper bound on the counter, including commits that are in flight or have an unknown outcome.
  [[nodiscard]] std::uint64_t max_value() const { return acknowledged_ + in_flight_ + unknown_; }

  void on_commit_sent() { ++in_flight_; }
  // Records a successful commit that wrote `number`. Throws Violation if another successful commit
  // wrote the same number.
  void on_committed(std::uint64_t number);
  void on_rejected() { --in_flight_; }
  // Records that the connection closed before the reply to a commit arrived.
  void on_outcome_unknown() {
    --in_flight_;
    ++unknown_;
  }
  // Resolves the unknown outcomes with a value that has passed check_value(). No commit may be in
  // flight.
  void resync(std::uint64_t value) {
    acknowledged_ = contiguous_up_to_ = value;
    unknown_ = 0;
    out_of_order_.clear();
  }
  // Checks a value read from either node. `min_value` is the result of acknowledged() at the time
  // of the request. Returns an error message, or "" if the value is possible.
  [[nodiscard]] std::string check_value(const std::string& value, std::uint64_t min_value) const;

 private:
  std::uint64_t acknowledged_ = 0, in_flight_ = 0, unknown_ = 0;
  std::uint64_t contiguous_up_to_ = 0;  // Every number up to this one has been committed.
  /// Committed numbers above the contiguous range.
  std::set<std::uint64_t> out_of_order_;
};

// Models a counter node that one client increments and any client may watch. The owner increments
// it only after every watcher has observed the previous value, so a later event cannot mask a lost
// one.
class Heartbeat {
 public:
  [[nodiscard]] bool can_advance() const;
  // Returns the next value, which the caller must then write.
  std::uint64_t advance() { return ++sent_; }
  void on_acknowledged(Time now);
  void on_rejected() { sent_ = acknowledged_; }
  // Adopts the value read from the node after the owner lost its connection. Returns false if the
  // value is outside the possible range.
  bool resync(std::uint64_t number, Time now);

  [[nodiscard]] std::uint64_t min_value() const { return acknowledged_; }
  [[nodiscard]] std::uint64_t max_value() const { return sent_; }

  // Registers a watch that the daemon has acknowledged. Its initial event is now expected.
  void add_watcher(const std::string& token, Time now);
  void remove_watcher(const std::string& token) { watchers_.erase(token); }
  // Records the value returned by the READ that followed an event for this watch.
  void record_observed(const std::string& token, std::uint64_t number);
  [[nodiscard]] bool all_observed() const;
  // Returns an error message that names a watch with an overdue event, or "" if there is none. Time
  // before `from` does not count.
  [[nodiscard]] std::string check_overdue(Time from, Time now, Clock::duration timeout) const;

 private:
  struct Watcher {
    Time since;
    bool has_event = false;
    std::uint64_t observed = 0;
  };
  std::uint64_t sent_ = 0, acknowledged_ = 0;
  std::uint64_t highest_observed_ = 0;  // Must survive a kill, even if it was not acknowledged.
  Time acknowledged_at_;
  std::map<std::string, Watcher> watchers_;
};

struct SharedState {
  SharedState(std::size_t clients, std::size_t pair_count, Clock::duration reply_timeout)
      : timeout(reply_timeout), pairs(pair_count), heartbeats(clients) {}

  // A reply or event that takes longer than this is considered lost.
  Clock::duration timeout;
  std::uint64_t kills = 0;
  bool daemon_down = false;  // The daemon was killed and is not serving yet.
  // Set while a toolstack operation is overdue; see ClientPool::has_overdue_operation().
  bool toolstack_overdue = false;
  bool checks_generations = false;  // A node must keep its generation until its client modifies it.
  Time up_since{};
  std::vector<CounterPair> pairs;
  std::vector<Heartbeat> heartbeats;
};

// Parses a non-negative decimal number. Returns -1 if `text` is invalid.
std::int64_t parse_decimal(const std::string& text);

std::string client_root(std::size_t client);
std::string heartbeat_path(std::size_t client);
std::string pair_path(std::size_t pair, char counter_name);

}  // namespace vxs::test::preserved
