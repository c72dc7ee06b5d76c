#include "daemon/app/housekeeper.hh"

#include <utility>

namespace vxs::daemon {
namespace {

/// Also the interval between calls to HistoryProcess::publish_periodically().
constexpr std::chrono::seconds kPeriodicInterval{10};
constexpr std::chrono::milliseconds kTickInterval{250};
/// The margin prevents a timer that fires early from missing Lifecycle::refresh_handles_if_due().
constexpr std::chrono::milliseconds kHostCheckInterval{2010};
/// Applies while open transactions hold too much snapshot memory.
constexpr std::chrono::milliseconds kRebaseInterval{10};

}  // namespace

Housekeeper::Housekeeper(Dependencies deps) : deps_(std::move(deps)) {
  periodic_.run_within(deps_.supervisor.max_idle_time(kPeriodicInterval));
  tick_.run_within(kTickInterval);
  schedule_host_check();
}

void Housekeeper::after_iteration(bool wants_tick) {
  Server& server = deps_.service.server();
  if (deps_.service.rings() != nullptr) {  // Socket clients are never throttled.
    server.apply_throttling();
    if (const auto wake_us = server.next_wake_us()) end_throttling_.run_by(*wake_us);
  }
  if (!tick_.is_pending() && (wants_tick || server.needs_tick() || deps_.history.needs_update() ||
                              deps_.incidents.is_save_pending())) {
    tick_.run_within(kTickInterval);
  }
  if (!host_check_.is_pending() && deps_.service.sockets().request_count() != checked_requests_) {
    schedule_host_check();
  }
}

void Housekeeper::schedule_host_check() { host_check_.run_within(kHostCheckInterval); }

void Housekeeper::tick() {
  Server& server = deps_.service.server();
  if (deps_.history.needs_update()) deps_.history.update();
  deps_.supervisor.heartbeat();
  if (server.tick()) rebase_.run_within(kRebaseInterval);
  deps_.history.relieve_backlog();
  deps_.checkpoints.start_if_due();
  deps_.incidents.save_if_due(server.delivery().backpressure().losses(),
                              server.clock().monotonic_us());
  deps_.on_tick();
}

void Housekeeper::rebase() {
  if (deps_.service.server().rebase_old_transactions()) rebase_.run_within(kRebaseInterval);
}

/// Files and domain handles are changed by administrators and toolstacks, so they are checked more
/// often while socket clients are active.
void Housekeeper::check_host() {
  const bool needs_repair = deps_.check_files();
  deps_.service.server().lifecycle().refresh_handles_if_due();
  const std::uint64_t requests = deps_.service.sockets().request_count();
  if (std::exchange(checked_requests_, requests) != requests || needs_repair) schedule_host_check();
}

/// Does all timed work in one wake-up, including the checks for conditions that raise no event.
void Housekeeper::run_periodic_work() {
  const std::chrono::microseconds interval = deps_.supervisor.max_idle_time(kPeriodicInterval);
  periodic_.run_within(interval);
  deps_.supervisor.heartbeat_now();
  // A short watchdog timeout shortens the interval, but must not multiply the disk writes.
  since_publication_ += interval;
  if (since_publication_ + interval > kPeriodicInterval) {
    since_publication_ = {};
    if (auto* process = deps_.history.process()) process->publish_periodically();
  }
  deps_.history.update();
  tick();
  if (RingServer* rings = deps_.service.rings()) {
    rings->scan(deps_.service.server().connection_count() / 2 + 1);  // A27
  }
  if (!host_check_.is_pending()) check_host();
}

}  // namespace vxs::daemon
