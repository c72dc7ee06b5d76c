#include "tests/crash/preserved/killer.hh"

#include <algorithm>
#include <utility>

namespace vxs::test::preserved {
namespace {

using std::chrono::milliseconds;
using support::zstrings;

}  // namespace

Killer::Killer(const Options& options, Host& host, ClientPool& pool, Connect connect)
    : options_(options),
      host_(host),
      pool_(pool),
      connect_(std::move(connect)),
      random_(options.seed ^ 0x5eed) {
  if (options.crash_points != 0) plan_.emplace(options, host);
  schedule_kill(Clock::now());
}

Time Killer::random_kill_time(Time now) {
  return now + std::chrono::microseconds(random_() % (options_.max_delay_ms * 1000 + 1));
}

void Killer::schedule_kill(Time now) { kill_at_ = random_kill_time(now); }

// A request that is executing during two consecutive crashes is rejected as poison. On a busy
// machine, a request pending since the last crash could hit the next crash point, so wait for its
// reply first.
bool Killer::can_kill() const {
  return !pool_.has_overdue_operation() && !(plan_ && pool_.is_waiting_since(exited_at_));
}

std::vector<int> Killer::descriptors() const {
  std::vector<int> result;
  if (phase_ == Phase::kDying) result.push_back(victim_.fd());
  if (link_) result.push_back(link_->fd());
  return result;
}

milliseconds Killer::max_wait(Time now) const {
  if (phase_ != Phase::kServing) return milliseconds(1);
  if (!can_kill()) return milliseconds(50);
  const auto remaining = std::chrono::duration_cast<milliseconds>(kill_at_ - now);
  return std::clamp(remaining, milliseconds(0), milliseconds(50));
}

void Killer::run_once(Time now) {
  if (link_) {
    try {
      receive(now);
    } catch (const Violation& violation) {
      throw Violation("probe connection: " + std::string(violation.what()) +
                      "\nRecent messages:\n" + tracker_->transcript());
    }
  }
  if (plan_ && plan_->poll_supervisor(victim_, now) && phase_ == Phase::kDown) {
    pool_.on_killed(now);
    send_probe();  // The earlier probe may have been answered by the daemon that was just killed.
  }
  switch (phase_) {
    case Phase::kServing:
      if (now >= kill_at_ && can_kill()) kill(now);
      break;
    case Phase::kShuttingDown:
      if (now >= kill_at_) restart_all();
      break;
    case Phase::kDying:
      if (victim_.has_exited()) {
        on_daemon_exit(now);
      } else if (plan_) {
        plan_->check_timeout(now);
      }
      break;
    case Phase::kDown:
      poll_recovery(now);
      break;
  }
}

void Killer::kill(Time now) {
  victim_ = host_.daemon();
  if (!victim_) throw Violation("the daemon exited without being killed");
  if (options_.kill_all) {
    if (random_() % 4 == 0) host_.record_head();
    pool_.on_killed(now);
    if (random_() % 10 != 0) return restart_all();
    ++kills_in_shutdown_;
    host_.begin_shutdown();
    kill_at_ = now + milliseconds(random_() % 60);
    phase_ = Phase::kShuttingDown;
    return;
  }
  if (!plan_) {
    victim_.kill9();
  } else if (plan_->arm_next(victim_, now)) {
    request_live_update();
  }
  killed_at_ = now;
  pool_.on_killed(now);
  phase_ = Phase::kDying;
}

void Killer::restart_all() {
  host_.kill_all();
  host_.record_head();
  while (random_() % 6 == 0) {
    if (!host_.restart(milliseconds(random_() % 40))) ++kills_in_recovery_;
  }
  if (!host_.restart(std::chrono::seconds(options_.timeout_s)))
    throw Violation("timed out waiting for the daemon to recover from a kill");
  on_recovered(Clock::now());
}

// Each request must get exactly one reply, from whichever daemon is running at the time.
void Killer::request_live_update() {
  connect();
  if (!link_) throw Violation("cannot open the probe connection");
  const auto expect_ok = [](const support::Frame& reply) {
    return reply.payload == zstrings({"OK"}) ? ""
                                             : "unexpected live-update reply: " + reply.payload;
  };
  tracker_->queue_request(support::kControl, zstrings({"live-update", "-f", plan_->update_file()}),
                          0, expect_ok);
  tracker_->queue_request(
      support::kControl, zstrings({"live-update", "-s"}), 0,
      [this](const support::Frame& reply) { return plan_->check_update_reply(reply.payload); });
  send();
}

void Killer::on_daemon_exit(Time now) {
  exited_at_ = now;
  if (plan_) plan_->on_daemon_exit();
  phase_ = Phase::kDown;
  kill_during_recovery_ = !plan_ && random_() % 6 == 0;
  kill_again_at_.reset();
  send_probe();
}

void Killer::on_recovered(Time now) {
  phase_ = Phase::kServing;
  if (plan_) plan_->on_recovered();
  pool_.on_recovered(now);
  schedule_kill(now);
}

void Killer::poll_recovery(Time now) {
  if (!plan_ || !plan_->is_tracing_supervisor()) host_.check_supervisor();
  if (now - killed_at_ > pool_.shared_state().timeout) {
    throw Violation("timed out waiting for the daemon to recover from a kill");
  }
  if (!link_ && now >= retry_at_) send_probe();
  if (!kill_during_recovery_) return;
  if (!kill_again_at_) {
    Pidfd successor = host_.daemon();
    if (!successor || successor.pid() == victim_.pid()) return;
    victim_ = std::move(successor);
    kill_again_at_ = random_kill_time(now);
  }
  if (now < *kill_again_at_) return;
  ++kills_in_recovery_;
  victim_.kill9();
  pool_.on_killed(now);
  phase_ = Phase::kDying;
}

void Killer::connect() {
  if (link_) return;
  retry_at_ = Clock::now() + milliseconds(2);
  link_ = connect_();
  if (!link_) return;
  tracker_.emplace(
      false, [](const support::Event&) { throw Violation("unexpected watch event"); },
      RequestTracker::OnReply());
}

void Killer::send_probe() {
  connect();
  if (!link_) return;
  const std::string domid = std::to_string(random_() % 60'000);
  tracker_->queue_request(support::kGetDomainPath, zstrings({domid}), 0,
                          [domid](const support::Frame& reply) {
                            return reply.payload == zstrings({"/local/domain/" + domid})
                                       ? ""
                                       : "reply belongs to a different request";
                          });
  send();
}

void Killer::send() {
  const auto now = Clock::now();
  const long sent = link_->send(tracker_->sendable_bytes(now));
  if (sent < 0) throw Violation("the daemon closed the probe connection");
  tracker_->on_sent(static_cast<std::size_t>(sent), now);
}

void Killer::receive(Time now) {
  std::string bytes;
  const bool open = link_->receive(bytes);
  tracker_->on_received(bytes, now);
  // Kills during recovery can leave several probes in flight. Only the last one shows that the
  // daemon is serving.
  const bool all_replied = !bytes.empty() && tracker_->pending_count() == 0;
  if (all_replied && plan_ && plan_->consume_update_retry()) return request_live_update();
  const bool awaiting_supervisor = plan_ && plan_->is_tracing_supervisor();
  if (phase_ == Phase::kDown && all_replied && !awaiting_supervisor) on_recovered(now);
  if (!open) throw Violation("the daemon closed the probe connection");
}

bool Killer::is_done() const {
  return (plan_ ? plan_->steps_started() : pool_.shared_state().kills) >= options_.kills;
}

std::string Killer::verify_crash_points() const {
  if (!plan_) return "";
  // The supervisor logs a crash at a crash point as signal 5 (SIGTRAP).
  const std::size_t crashes = host_.count_in_output("exited unexpectedly (signal 5)") +
                              host_.count_in_output("live update failed (signal 5)");
  if (crashes != plan_->expected_logged_crashes()) {
    throw Violation(std::to_string(crashes) + " crashes were logged at crash points; expected " +
                    std::to_string(plan_->expected_logged_crashes()));
  }
  return plan_->summary();
}

}  // namespace vxs::test::preserved
