#include "tests/crash/preserved/client.hh"

#include <algorithm>
#include <utility>

namespace vxs::test::preserved {
namespace {

using support::Frame;
using support::zstrings;

constexpr std::size_t kMaxUnsentBytes = 128U << 10;
// Number of large READs in a flood. Together, their replies overflow a socket buffer.
constexpr std::size_t kFloodRequests = 100;
constexpr std::size_t kGuestFloodRequests = 30;
constexpr std::size_t kDomidRange = 60'000;

}  // namespace

Client::Client(ClientConfig config, SharedState& shared, PauseRecorder& pauses, Connect connect,
               DumpFunction dump)
    : config_(std::move(config)),
      shared_(shared),
      pauses_(pauses),
      connect_(std::move(connect)),
      dump_(std::move(dump)),
      random_(config_.seed),
      tree_(config_.index, config_.root_perms, shared, random_()),
      counters_(shared, random_()),
      watches_(config_.index, config_.use_watch_depth, shared, random_()),
      domain_dead_(config_.guest) {}

std::string Client::name() const {
  constexpr const char* kNames[] = {"busy", "light", "transient", "slow reader", "stalling"};
  return (config_.guest ? "guest " : "client ") + std::to_string(config_.index) + " (" +
         kNames[static_cast<std::size_t>(config_.profile)] +
         (config_.unique_req_ids ? ", unique req_ids" : ", req_id 0") + ")";
}

Time Client::random_time(std::uint64_t min_us, std::uint64_t max_us, Time now) {
  return now + std::chrono::microseconds(min_us + random_below(max_us - min_us + 1));
}

// Connection handling.

void Client::step(Time now) {
  if (!link_) connect(now);
  if (link_ && now >= stall_reads_until_) receive(now);
  if (link_) generate_requests(now);
  if (link_) send(now);
  update_wakeup(now);
}

void Client::connect(Time now) {
  if (now < connect_at_ || (quiescing_ && tree_.is_in_sync() && !config_.guest)) return;
  connect_at_ = random_time(1'000, 5'000, now);  // Retry time, in case this attempt fails.
  auto link = connect_();
  if (!link) return;
  if (!tree_.is_in_sync()) {
    const auto dump = dump_(tree_.root());
    if (!dump) return;
    if (const std::string error = tree_.resync(*dump, now); !error.empty()) throw Violation(error);
  }
  link_ = std::move(link);
  if (std::exchange(domain_dead_, false)) tree_.on_domain_created(link_->domid());
  tracker_.emplace(
      config_.unique_req_ids,
      [this](const support::Event& event) { watches_.on_event(event, *tracker_); },
      [this](Time since, Time replied_at) {
        // Do not attribute the delay to the daemon if the client itself was not reading.
        if (since >= stall_reads_until_) pauses_.on_reply(since, replied_at);
      });
  if (config_.wait_for_tx_start) tracker_->enable_wait_for_tx_start();
  // During a kill, the connection may have been made to the daemon that is exiting.
  kills_at_connect_ = shared_.kills - (shared_.daemon_down ? 1 : 0);
  disconnecting_ = false;
  disconnect_at_ = config_.profile == ClientProfile::kTransient
                       ? random_time(20'000, 400'000, now)
                       : random_time(500'000, 4'000'000, now);
  next_request_at_ = now;
  ++counts_.connections;
}

void Client::disconnect(Time now) {
  counts_.replies += tracker_->reply_count();
  counts_.events += tracker_->event_count();
  tracker_->add_note("disconnected", now);
  previous_transcript_ = tracker_->transcript();
  tracker_.reset();
  link_.reset();
  if (domain_dead_) {
    ++counts_.domain_deaths;
    tree_.on_domain_destroyed();
  } else {
    tree_.on_disconnected();
  }
  counters_.on_disconnected();
  watches_.on_disconnected();
  connect_at_ = random_time(0, 60'000, now);
  stall_reads_until_ = Time{};
}

void Client::on_connection_lost(Time now) {
  if (config_.preserve_connections) throw Violation("the daemon closed the connection");
  if (kills_at_connect_ == shared_.kills) {
    throw Violation("the daemon closed the connection without being killed");
  }
  ++counts_.lost_connections;
  disconnect(now);
}

void Client::receive(Time now) {
  std::string bytes;
  const bool open = link_->receive(bytes);
  tracker_->on_received(bytes, now);
  if (!open) on_connection_lost(now);
}

void Client::send(Time now) {
  while (tracker_->wants_to_send(now)) {
    const long sent = link_->send(tracker_->sendable_bytes(now));
    if (sent < 0) return on_connection_lost(now);
    if (sent == 0) return;
    tracker_->on_sent(static_cast<std::size_t>(sent), now);
  }
}

pollfd Client::input_pollfd(Time now) const {
  return {link_ && now >= stall_reads_until_ ? link_->fd() : -1, POLLIN, 0};
}

pollfd Client::output_pollfd(Time now) const {
  return tracker_ && tracker_->wants_to_send(now) ? link_->output_pollfd() : pollfd{-1, 0, 0};
}

void Client::on_killed(Time now) {
  if (tracker_) tracker_->add_note("killed " + std::to_string(shared_.kills), now);
}

// Request generation.

std::size_t Client::max_in_flight() const {
  switch (config_.profile) {
    case ClientProfile::kLight:
      return 1;
    case ClientProfile::kTransient:
      return 4;
    default:
      return 8;
  }
}

void Client::generate_requests(Time now) {
  const bool is_transient = config_.profile == ClientProfile::kTransient || config_.guest;
  if (is_transient && !quiescing_ && !disconnecting_ && now >= disconnect_at_) begin_disconnect();
  if (quiescing_ || disconnecting_) {
    if (quiescing_ || !abandon_transactions_) end_open_transactions(now);
    if (disconnecting_ && can_disconnect()) finish_disconnect(now);
    return;
  }
  for (std::size_t n = max_in_flight(); n > 0; --n) {
    if (now < next_request_at_ || now < stall_reads_until_ ||
        tracker_->pending_count() >= max_in_flight() ||
        tracker_->unsent_bytes() > kMaxUnsentBytes) {
      return;
    }
    if (random_below(config_.profile == ClientProfile::kStalling ? 6 : 80) == 0) {
      tracker_->split_next(1 + random_below(40), random_time(500, 60'000, now));
    }
    queue_random_request(now);
    if (config_.profile == ClientProfile::kLight) next_request_at_ = random_time(0, 15'000, now);
  }
}

void Client::queue_random_request(Time now) {
  const auto roll = random_below(100);
  if (config_.profile == ClientProfile::kSlowReader && random_below(60) == 0)
    return flood_and_stall(now);
  if (roll < 8) return ping();
  if (roll < 16 && tree_.is_predictable() && tree_.advance_heartbeat(*tracker_)) return;
  if (roll < 30) return queue_transaction_request(now);
  if (roll < 44) {
    if (counters_.can_step(now)) return counters_.step(*tracker_, now);
    return counters_.read(*tracker_);
  }
  if (roll < 48) {
    return watches_.queue_random_request(*tracker_,
                                         !tree_.in_transaction() && !counters_.in_transaction());
  }
  if (!tree_.is_predictable()) return ping();
  if (roll < 70) return tree_.queue_read(*tracker_);
  if (roll < 73) return tree_.queue_large_read(*tracker_);
  if (!tree_.in_transaction()) return tree_.queue_change(*tracker_);
  queue_transaction_request(now);
}

// The reply to GET_DOMAIN_PATH echoes the domid, so it reveals reordered replies even when every
// req_id is 0.
void Client::ping() {
  const std::string domid = std::to_string(random_below(kDomidRange));
  tracker_->queue_request(support::kGetDomainPath, zstrings({domid}), 0,
                          [domid](const Frame& reply) {
                            const std::string expected = zstrings({"/local/domain/" + domid});
                            return reply.payload == expected ? "" : "expected " + expected;
                          });
}

void Client::queue_transaction_request(Time now) {
  if (!tree_.is_predictable()) return ping();
  if (!tree_.in_transaction()) {
    operations_left_ = 1 + random_below(8);
    // Keep some transactions open long enough to span one or two kills.
    end_transaction_at_ = random_time(0, random_below(3) == 0 ? 80'000 : 1'000, now);
    return tree_.begin_transaction(*tracker_);
  }
  if (!tree_.is_transaction_ready()) return ping();
  if (operations_left_ > 0) {
    --operations_left_;
    return tree_.queue_transaction_operation(*tracker_);
  }
  if (now >= end_transaction_at_) return tree_.end_transaction(*tracker_, random_below(6) != 0);
  tree_.queue_read(*tracker_);
}

void Client::flood_and_stall(Time now) {
  if (!tree_.is_predictable()) return ping();
  const auto flood = config_.guest ? kGuestFloodRequests : kFloodRequests;
  for (std::size_t n = 0; n < flood; ++n) tree_.queue_large_read(*tracker_);
  stall_reads_until_ = random_time(5'000, 150'000, now);
}

void Client::end_open_transactions(Time now) {
  if (tree_.is_transaction_ready()) tree_.end_transaction(*tracker_, random_below(2) == 0);
  if (counters_.in_transaction())
    counters_.step(*tracker_, std::max(now, counters_.next_step_at()));
}

void Client::begin_disconnect() {
  disconnecting_ = true;
  abandon_transactions_ = random_below(2) == 0;
  destroy_on_disconnect_ = config_.guest && (random_below(2) == 0 || !config_.allow_reconnect);
}

bool Client::can_disconnect() const {
  // A destroyed guest's nodes are removed, so its pending changes do not matter. A client that
  // reconnects must know the outcome of every change.
  if (destroy_on_disconnect_ && abandon_transactions_) return true;
  return tree_.pending_change_count() == 0 && !counters_.is_ending();
}

// Disconnects, sometimes in the middle of a request. Transactions and requests that are still
// outstanding do not affect the expected state, so abandoning them cannot cause a false violation.
void Client::finish_disconnect(Time now) {
  if (random_below(3) == 0) {
    tracker_->split_next(1 + random_below(20), now + std::chrono::hours(1));
    ping();
  }
  send(now);
  if (!link_) return;
  link_->before_disconnect(destroy_on_disconnect_);
  domain_dead_ = destroy_on_disconnect_;
  disconnect(now);
}

// Timers and status.

void Client::update_wakeup(Time now) {
  Time due = now + std::chrono::milliseconds(500);
  const auto wake_at = [&due, now](Time time) {
    if (time > now) due = std::min(due, time);
  };
  if (!link_) {
    wake_at(connect_at_);
  } else {
    wake_at(stall_reads_until_);
    wake_at(next_request_at_);
    if (config_.profile == ClientProfile::kTransient || config_.guest) wake_at(disconnect_at_);
    if (const auto release_at = tracker_->held_until()) wake_at(*release_at);
  }
  next_wakeup_ = due;
}

std::string Client::check_overdue(Time from, Time now) const {
  if (!tracker_) return "";
  const auto since = tracker_->waiting_since();
  if (since && now - std::max({from, *since, stall_reads_until_}) > shared_.timeout) {
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(now - *since).count();
    return "no reply for " + std::to_string(ms) + " ms";
  }
  return watches_.check_overdue(from, now);
}

void Client::set_quiescing(bool quiescing) {
  quiescing_ = quiescing;
  if (quiescing_) disconnecting_ = false;
  next_wakeup_ = Time{};
}

bool Client::is_quiesced() const {
  if (!tree_.is_in_sync()) return false;
  if (!tracker_) return !config_.guest;
  return tracker_->pending_count() == 0 && tracker_->unsent_bytes() == 0 &&
         !tree_.in_transaction() && !counters_.in_transaction() && watches_.is_settled();
}

std::string Client::transcript() const {
  return tracker_ ? tracker_->transcript() : previous_transcript_;
}

Client::Counts& Client::Counts::operator+=(const Counts& other) {
  replies += other.replies;
  events += other.events;
  connections += other.connections;
  lost_connections += other.lost_connections;
  domain_deaths += other.domain_deaths;
  tree.changes += other.tree.changes;
  tree.commits += other.tree.commits;
  tree.commits_across_kill += other.tree.commits_across_kill;
  tree.doomed += other.tree.doomed;
  counters.commits += other.counters.commits;
  counters.conflicts += other.counters.conflicts;
  counters.commits_across_kill += other.counters.commits_across_kill;
  watches.registered += other.watches.registered;
  watches.survived += other.watches.survived;
  return *this;
}

Client::Counts Client::counts() const {
  Counts counts = counts_;
  if (tracker_) {
    counts.replies += tracker_->reply_count();
    counts.events += tracker_->event_count();
  }
  counts.tree = tree_.counts();
  counts.counters = counters_.counts();
  counts.watches = watches_.counts();
  return counts;
}

}  // namespace vxs::test::preserved
