// The watch workload of one client. It watches heartbeats, either directly or through the owner's
// subtree, with and without a depth. It also watches paths that never change, which must produce
// only the initial event.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <random>
#include <string>

#include "tests/crash/kept/board.hh"
#include "tests/crash/kept/conversation.hh"

namespace vxs::test::kept {

class Watching {
 public:
  // `use_watch_depth` is true if the daemon supports the depth argument of WATCH.
  Watching(std::size_t client, bool depths, Board& board, std::uint64_t seed);

  // Queues up to two requests: a new or duplicate WATCH, UNWATCH, or RESET_WATCHES. `may_reset`
  // must be false while a transaction is open, because RESET_WATCHES would end it (B11).
  void ask_something(Conversation& talk, bool may_reset);
  // Throws Violation if the event does not match a watch.
  void on_event(const support::Event& event, Conversation& talk);

  // True if every watch has received its initial event.
  [[nodiscard]] bool is_settled() const { return owed_ == 0; }
  // Returns an error message if an initial event is overdue, otherwise "". Time before `from` does
  // not count.
  [[nodiscard]] std::string late(Time from, Time now) const;

  void disconnected();
  [[nodiscard]] std::size_t count() const { return watches_.size(); }

  struct Counts {
    // `survived` counts the times a watch was confirmed to exist after a kill.
    std::uint64_t set = 0, survived = 0;
  };
  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  struct Watch {
    std::string path;
    std::optional<std::uint32_t> depth;
    std::optional<std::size_t> owner;  // The client whose heartbeat is watched.
    bool asked_only = true;            // The WATCH request has not been acknowledged yet.
    bool any = false;                  // The initial event has arrived.
    std::uint64_t kills = 0;           // Kill count when the watch was added.
    Time since;
  };
  using Watches = std::map<std::string, Watch>;  // Keyed by token.

  void set(Conversation& talk);
  void set_again(Conversation& talk, const std::string& token);
  void remove(Conversation& talk, Watches::iterator which);
  void reset(Conversation& talk);
  void read_beat(Conversation& talk, const std::string& token, std::size_t owner);
  Watches::iterator retire(Watches::iterator which);
  std::string explain(const support::Event& event, const Watch& watch) const;
  std::uint64_t below(std::uint64_t n) { return random_() % n; }

  std::size_t client_;
  bool depths_;
  Board& board_;
  std::mt19937_64 random_;
  Watches watches_;
  // Tokens of removed watches, whose events may still be in flight (B10).
  std::deque<std::string> retired_;
  std::uint64_t serial_ = 0;
  std::size_t owed_ = 0;  // Number of watches still waiting for their initial event.
  Counts counts_;
};

}  // namespace vxs::test::kept
