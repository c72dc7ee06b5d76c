// Workload of transactions that increment both counters of a CounterPair, in contention with other
// clients.
#pragma once

#include <cstdint>
#include <random>
#include <string>

#include "tests/crash/preserved/request_tracker.hh"
#include "tests/crash/preserved/shared_state.hh"

namespace vxs::test::preserved {

class CounterWorkload {
 public:
  CounterWorkload(SharedState& shared, std::uint64_t seed) : shared_(shared), random_(seed) {}

  [[nodiscard]] bool in_transaction() const { return state_ != State::kIdle; }
  [[nodiscard]] bool is_ending() const { return state_ == State::kEnding; }
  // True if step() has a request to queue. An open transaction pauses for a random think time
  // between steps.
  [[nodiscard]] bool can_step(Time now) const;
  [[nodiscard]] Time next_step_at() const { return next_step_at_; }
  // Queues the next requests of the transaction, or starts one if none is open.
  void step(RequestTracker& tracker, Time now);
  // Reads both counters of a random pair outside any transaction.
  void read(RequestTracker& tracker);

  void on_disconnected();

  struct Counts {
    std::uint64_t commits = 0, conflicts = 0;
    std::uint64_t commits_across_kill = 0;  // Commits whose transaction spanned a kill.
  };
  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  enum class State : std::uint8_t { kIdle, kAwaitingReply, kStarted, kCountersRead, kEnding };

  void start(RequestTracker& tracker);
  void read_counters(RequestTracker& tracker);
  void finish(RequestTracker& tracker);
  std::string on_commit_reply(const support::Frame& reply, bool writes);
  [[nodiscard]] CounterPair& pair() { return shared_.pairs[pair_index_]; }
  void schedule_next_step();
  std::uint64_t random_below(std::uint64_t n) { return random_() % n; }

  SharedState& shared_;
  std::mt19937_64 random_;
  State state_ = State::kIdle;
  Time next_step_at_{};
  std::size_t pair_index_ = 0;
  std::uint32_t tx_id_ = 0;
  std::uint64_t min_value_ = 0, kills_at_start_ = 0;
  std::string values_[2];
  bool has_writes_ = false;
  Counts counts_;
};

}  // namespace vxs::test::preserved
