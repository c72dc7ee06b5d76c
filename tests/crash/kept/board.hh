// State shared by all clients of the soak test: the kill count, the counter pairs that clients
// increment in transactions, and the heartbeats that they watch. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/crash/kept/conversation.hh"

namespace vxs::test::kept {

// Models two nodes that must always hold the same number. A commit that returns OK increments both
// exactly once; a commit that returns EAGAIN has no effect.
class Pair {
 public:
  // Number of commits that returned OK.
  [[nodiscard]] std::uint64_t acknowledged() const { return acknowledged_; }
  // Upper bound on the counter, including commits that are in flight or have an unknown outcome.
  [[nodiscard]] std::uint64_t highest() const { return acknowledged_ + under_way_ + unknown_; }

  void commit_sent() { ++under_way_; }
  // Records a successful commit that wrote `number`. Throws Violation if another successful commit
  // wrote the same number.
  void committed(std::uint64_t number);
  void refused() { --under_way_; }
  // Records that the connection closed before the reply to a commit arrived.
  void forgotten() {
    --under_way_;
    ++unknown_;
  }
  // Checks a value read from either node. `min_value` is the result of acknowledged() at the time
  // of the request. Returns an error message, or "" if the value is possible.
  [[nodiscard]] std::string judge(const std::string& value, std::uint64_t least) const;

 private:
  std::uint64_t acknowledged_ = 0, under_way_ = 0, unknown_ = 0;
  std::uint64_t all_up_to_ = 0;  // Every number up to this one has been committed.
  /// Committed numbers above the contiguous range.
  std::set<std::uint64_t> others_;
};

// Models a counter node that one client increments and any client may watch. The owner increments
// it only after every watcher has observed the previous value, so a later event cannot mask a lost
// one.
class Beat {
 public:
  [[nodiscard]] bool may_go_on() const;
  // Returns the next value, which the caller must then write.
  std::uint64_t sent() { return ++sent_; }
  void acknowledged(Time now);
  void refused() { sent_ = acknowledged_; }
  // Adopts the value read from the node after the owner lost its connection. Returns false if the
  // value is outside the possible range.
  bool found(std::uint64_t number, Time now);

  [[nodiscard]] std::uint64_t lowest() const { return acknowledged_; }
  [[nodiscard]] std::uint64_t highest() const { return sent_; }

  // Registers a watch that the daemon has acknowledged. Its initial event is now expected.
  void listen(const std::string& token, Time now);
  void forget(const std::string& token) { listeners_.erase(token); }
  // Records the value returned by the READ that followed an event for this watch.
  void heard(const std::string& token, std::uint64_t number);
  [[nodiscard]] bool all_heard() const;
  // Returns an error message that names a watch with an overdue event, or "" if there is none. Time
  // before `from` does not count.
  [[nodiscard]] std::string late(Time from, Time now, Clock::duration patience) const;

 private:
  struct Listener {
    Time since;
    bool any = false;
    std::uint64_t heard = 0;
  };
  std::uint64_t sent_ = 0, acknowledged_ = 0;
  Time acknowledged_at_;
  std::map<std::string, Listener> listeners_;
};

struct Board {
  Board(std::size_t clients, std::size_t pair_count, Clock::duration patience_)
      : patience(patience_), pairs(pair_count), beats(clients) {}

  // A reply or event that takes longer than this is considered lost.
  Clock::duration patience;
  std::uint64_t kills = 0;
  bool down = false;  // The daemon was killed and is not serving yet.
  // The toolstack has an overdue operation; see ClientPool::has_overdue().
  bool suspicious = false;
  Time up_since{};
  std::vector<Pair> pairs;
  std::vector<Beat> beats;
};

// Parses a non-negative decimal number. Returns -1 if `text` is invalid.
std::int64_t number_of(const std::string& text);

std::string root_of(std::size_t client);
std::string beat_path(std::size_t client);
std::string pair_path(std::size_t pair, char half);

}  // namespace vxs::test::kept
