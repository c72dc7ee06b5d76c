// The policy for watchers that read events more slowly than other clients cause them
// (docs/explanation/architecture.md, "Slow watchers"; conformance D15, D16, G5, G6). In order of
// escalation:
//
// 1. Throttle the clients that cause the events.
// 2. Coalesce the events of a flooding guest, and no others.
// 3. At the watcher's memory limit, drop a guest's new events or coalesce a dom0 client's queue.
//    Expire the events of a guest that has stopped reading.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/watches/event_plan.hh"

namespace vxs::daemon {

/// Counts watch events that were dropped or coalesced, for `CONTROL vxs-status`. The three counters
/// start at zero in each process; the incidents are restored after a restart.
struct EventLosses {
  std::uint64_t expired = 0;    ///< left unread by a guest (D15)
  std::uint64_t dropped = 0;    ///< too long (B9), over the watcher's limit (D16), or no memory
  std::uint64_t coalesced = 0;  ///< replaced by an event for an ancestor

  /// A kind of loss that needs the administrator's attention, and its latest occurrence.
  struct Incident {
    std::uint64_t count = 0;
    std::int64_t time_us = 0;  ///< wall clock
    DomId domid = 0;
    std::string watcher;  ///< Connection::describe()
  };
  /// Events that a dom0 client lost. `domid` is the watcher's domain.
  Incident missed;
  /// Events from other domains that a guest lost even though it was reading its ring. They are
  /// counted separately so that a guest's losses cannot mask those of dom0. `domid` is the
  /// watcher's domain.
  Incident missed_by_guests;
  /// How often guest `domid` flooded another domain's watcher.
  Incident floods;
};

/// Main thread only. A watcher is a guest if its connection has an account.
class Backpressure {
 public:
  /// Asks the transport to service a connection again.
  using Wake = std::function<void(Connection&)>;

  /// All references must outlive this object. See ServerOptions for the last two parameters.
  Backpressure(const Connections& connections, Clock& clock, Observer& observer,
               CrashLedger& crashes, Wake wake, std::size_t max_event_bytes,
               std::int64_t watch_event_timeout_us);

  /// Coalesces queued events where necessary. Returns whether `watcher` may be given another event
  /// of `bytes` bytes from `source`. Amortised cost: proportional to `bytes`.
  [[nodiscard]] bool reserve_space(Connection& watcher, EventSource source, std::size_t bytes);
  /// Counts an event that was merged into an already queued, coalesced event.
  void count_coalesced() noexcept { ++losses_.coalesced; }
  /// Counts and logs an event for which reserve_space() failed.
  void record_dropped(Connection& watcher, EventSource source);
  /// Counts and logs an event that does not fit into a message (B9).
  void record_too_long(Connection& watcher);
  /// Counts and logs an event that is within all limits, but that the outbox could not store.
  void record_out_of_memory(Connection& watcher);
  /// Call this after queueing an event. Throttles the client whose request fired the event, if
  /// necessary. `writer` is that client, or nullptr. `request` is set if the writer is a guest.
  void on_event_queued(Connection& watcher, Connection* writer, const RequestRef& request);
  /// Records that `guest` made a commit with `paths` changed paths, and returns the budget for its
  /// events. The budget is empty while the guest makes large commits at the rate of a flood.
  [[nodiscard]] EventBudget budget_for(EventSource guest, std::size_t paths);
  /// Counts and logs that the events which `guest` caused for `watcher` were coalesced.
  void record_flood(Connection& watcher, EventSource guest, Outbox::CoalesceResult coalesced);

  /// Resumes the dom0 clients whose watchers have caught up. Call it once per loop iteration.
  void resume_writers();
  /// Detects stalled watchers and expires events. Call it several times a second while
  /// needs_tick().
  void tick();
  [[nodiscard]] bool needs_tick() const noexcept { return !backlogs_.empty(); }
  /// Must be called for each new or resumed connection.
  void add_connection(Connection& client);
  /// Must be called before a connection is destroyed.
  void remove_connection(Connection& watcher);

  void set_watch_event_timeout_us(std::int64_t timeout) noexcept {
    watch_event_timeout_us_ = timeout;
  }
  /// Restores the losses recorded by the previous process. Must be called before the first event.
  void restore_losses(EventLosses losses) noexcept { losses_ = std::move(losses); }
  [[nodiscard]] const EventLosses& losses() const noexcept { return losses_; }

 private:
  /// The state of a watcher with recent events. tick() removes it when it is no longer needed.
  struct Backlog {
    Connection* watcher = nullptr;
    std::uint64_t position = 0;      ///< outbox position at `progress_us`
    std::int64_t progress_us = 0;    ///< when the watcher last read any output
    std::int64_t unattached_us = 0;  ///< when its ring was last found unattached
    /// The watcher kept a guest waiting too long. Guests are not throttled on its behalf until it
    /// has read all its events.
    bool stalled = false;
    /// The number of recent ticks at which the watcher was keeping a guest waiting, and the time of
    /// the last one.
    unsigned strikes = 0;
    std::int64_t strike_us = 0;
    /// The watcher has read nothing for a second. dom0 clients are not throttled on its behalf
    /// until it reads again.
    bool idle = false;
    /// Events dropped for a guest, while it is not yet known whether the guest reads its ring.
    std::uint64_t dropped = 0;
    std::uint64_t first_drop_position = 0;  ///< outbox position at the first of these drops
  };
  /// Each kind of warning is logged at most once every ten seconds.
  enum class Warning : std::uint8_t { kFlood, kQuota, kQueueLimit, kExpired, kTooLong, kNoMemory };

  /// Finds or creates the watcher's Backlog, and updates its progress.
  [[nodiscard]] Backlog& backlog_for(Connection& watcher);
  /// Bytes until the watcher reaches its memory quota or the queue limit. May be negative.
  [[nodiscard]] std::int64_t free_bytes(const Connection& watcher) const noexcept;
  /// Whether the watcher's queue is long enough to throttle dom0 clients.
  [[nodiscard]] bool is_congested(const Connection& watcher) const noexcept;
  /// Coalesces the events caused by `guests`. The first guest is the one with the largest backlog.
  void coalesce_flood(Connection& watcher, std::span<const EventSource> guests);
  /// Coalesces the events of the guests with the largest backlogs, until at least half of all
  /// guests' queued event bytes are covered.
  void coalesce_largest(Connection& watcher);
  void coalesce_host_events(Connection& watcher);
  void release_stalled(Backlog& backlog, std::int64_t now_us);
  void expire(const Backlog& backlog, std::int64_t now_us);
  void classify_drops(Backlog& backlog);
  /// Throttles `writer`, a dom0 client, if the watcher is a congested dom0 client that is still
  /// reading.
  void throttle(const Backlog& backlog, Connection& writer);
  /// Ends each wait for which `done` returns true. `done` is passed the watcher's Backlog and the
  /// start time of the wait.
  void unthrottle_if(const std::function<bool(const Backlog&, std::int64_t since_us)>& done);
  void record_missed(const Connection& watcher, std::uint64_t count);
  void record(EventLosses::Incident& incident, std::uint64_t count, DomId domid,
              const Connection& watcher);
  void warn(Warning kind, std::string_view message);

  const Connections& connections_;
  Clock& clock_;
  Observer& observer_;
  CrashLedger& crashes_;
  const Wake wake_;
  const std::size_t max_event_bytes_;
  std::int64_t watch_event_timeout_us_;
  std::map<ConnectionId, Backlog> backlogs_;
  /// The start time of each wait, keyed by the watcher (which has a Backlog) and the dom0 client
  /// that is waiting for it.
  std::map<std::pair<ConnectionId, ConnectionId>, std::int64_t> throttled_;
  EventLosses losses_;
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
