#include "tests/crash/preserved/counter_workload.hh"

#include "tests/crash/preserved/reply_checks.hh"

namespace vxs::test::preserved {
namespace {

using support::Frame;
using support::zstrings;

std::string check_ok(const Frame& reply) { return check_status(reply, ""); }

}  // namespace

bool CounterWorkload::can_step(Time now) const {
  return state_ == State::kIdle ||
         ((state_ == State::kStarted || state_ == State::kCountersRead) && now >= next_step_at_);
}

void CounterWorkload::step(RequestTracker& tracker, Time now) {
  if (!can_step(now)) return;
  if (state_ == State::kIdle) return start(tracker);
  if (state_ == State::kStarted) return read_counters(tracker);
  finish(tracker);
}

void CounterWorkload::schedule_next_step() {
  // Keep some transactions open long enough to span one or two kills.
  const auto max_delay_us = random_below(3) == 0 ? 80'000U : 1'000U;
  next_step_at_ = Clock::now() + std::chrono::microseconds(random_below(max_delay_us));
}

void CounterWorkload::start(RequestTracker& tracker) {
  pair_index_ = random_below(shared_.pairs.size());
  min_value_ = pair().acknowledged();
  kills_at_start_ = shared_.kills;
  state_ = State::kAwaitingReply;
  tracker.queue_request(support::kTransactionStart, zstrings({""}), 0, [this](const Frame& reply) {
    state_ = State::kStarted;
    schedule_next_step();
    return check_transaction_start(reply, tx_id_);
  });
}

void CounterWorkload::read_counters(RequestTracker& tracker) {
  state_ = State::kAwaitingReply;
  for (int half = 0; half < 2; ++half) {
    const std::string path = pair_path(pair_index_, half == 0 ? 'a' : 'b');
    tracker.queue_request(support::kRead, zstrings({path}), tx_id_,
                          [this, half](const Frame& reply) {
                            if (reply.is_error()) return std::string("expected a number");
                            values_[half] = reply.payload;
                            if (half == 1) {
                              state_ = State::kCountersRead;
                              schedule_next_step();
                            }
                            return pair().check_value(reply.payload, min_value_);
                          });
  }
}

void CounterWorkload::finish(RequestTracker& tracker) {
  const auto roll = random_below(10);
  has_writes_ = roll > 1;  // Otherwise the transaction is read-only.
  const bool commits = roll != 9;
  if (has_writes_) {
    for (const char half : {'a', 'b'}) {
      // Increment each counter from its own value, so that a torn read leaves the pair torn.
      const auto& value = values_[half == 'a' ? 0 : 1];
      tracker.queue_request(
          support::kWrite,
          zstrings({pair_path(pair_index_, half)}) + std::to_string(parse_decimal(value) + 1),
          tx_id_, check_ok);
    }
  }
  state_ = State::kEnding;
  if (!commits) {
    tracker.queue_request(support::kTransactionEnd, zstrings({"F"}), tx_id_,
                          [this](const Frame& reply) {
                            state_ = State::kIdle;
                            return check_ok(reply);
                          });
    has_writes_ = false;
    return;
  }
  if (has_writes_) pair().on_commit_sent();
  tracker.queue_request(
      support::kTransactionEnd, zstrings({"T"}), tx_id_,
      [this, writes = has_writes_](const Frame& reply) { return on_commit_reply(reply, writes); });
}

std::string CounterWorkload::on_commit_reply(const Frame& reply, bool writes) {
  state_ = State::kIdle;
  has_writes_ = false;
  if (reply.error() == "EAGAIN") {
    ++counts_.conflicts;
    if (writes) pair().on_rejected();
    return "";
  }
  if (reply.is_error()) return "expected OK or EAGAIN";
  if (values_[0] != values_[1]) {
    return "a transaction that read " + values_[0] + " and " + values_[1] +
           " from the two counters was not rejected";
  }
  ++counts_.commits;
  if (shared_.kills != kills_at_start_) ++counts_.commits_across_kill;
  if (writes) pair().on_committed(static_cast<std::uint64_t>(parse_decimal(values_[0])) + 1);
  return "";
}

void CounterWorkload::read(RequestTracker& tracker) {
  const std::size_t index = random_below(shared_.pairs.size());
  for (const char half : {'a', 'b'}) {
    tracker.queue_request(
        support::kRead, zstrings({pair_path(index, half)}), 0,
        [this, index, min_value = shared_.pairs[index].acknowledged()](const Frame& reply) {
          if (reply.is_error()) return std::string("expected a number");
          return shared_.pairs[index].check_value(reply.payload, min_value);
        });
  }
}

void CounterWorkload::on_disconnected() {
  if (state_ == State::kEnding && has_writes_) pair().on_outcome_unknown();
  state_ = State::kIdle;
  has_writes_ = false;
}

}  // namespace vxs::test::preserved
