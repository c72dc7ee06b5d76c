#include "daemon/server/backpressure.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "protocol/ring_page.hh"

namespace vxs::daemon {
namespace {

using config::Quota;

/// A guest with more unread events than this at one watcher is flooding it. That is about a
/// thousand typical events, and the most that the watcher's replies have to queue behind.
constexpr std::size_t kFloodBytes = 64 * 1024;
/// A guest whose large transactions change more paths than this in about a second is flooding all
/// its watchers. Their queues here may stay short, but Linux and xenopsd queue events internally.
constexpr std::uint64_t kFloodPaths = 4096;
/// Coalescing rewrites the whole queue, so it waits until it can free one part in this many. The
/// cost per event then stays constant, and a memory limit is exceeded by at most that part.
constexpr std::size_t kAmortisation = 16;
/// A ring that keeps a guest waiting this long, or a dom0 client that reads nothing for this long,
/// no longer throttles writers.
constexpr std::int64_t kStallUs = 1'000'000;

std::int64_t as_signed(std::uint64_t bytes) { return static_cast<std::int64_t>(bytes); }

bool worth_coalescing(const Outbox& outbox, std::size_t bytes) {
  return bytes > outbox.unsent() / kAmortisation;
}

}  // namespace

Backpressure::Backpressure(const Watches::Connections& connections, Clock& clock,
                           Observer& observer, Wake wake, std::size_t max_event_bytes,
                           std::int64_t watch_event_us)
    : connections_(connections),
      clock_(clock),
      observer_(observer),
      wake_(std::move(wake)),
      max_event_bytes_(max_event_bytes),
      watch_event_us_(watch_event_us) {}

Backpressure::Backlog& Backpressure::backlog_of(Connection& watcher) {
  const auto [entry, added] = backlogs_.try_emplace(watcher.id());
  Backlog& backlog = entry->second;
  backlog.watcher = &watcher;
  if (added || watcher.outbox.position() != backlog.position) {
    backlog.position = watcher.outbox.position();
    backlog.progress_us = clock_.monotonic_us();
    backlog.idle = false;
  }
  return backlog;
}

void Backpressure::forget(Connection& watcher) {
  unthrottle_if([&](const Backlog& backlog) { return backlog.watcher == &watcher; });
  backlogs_.erase(watcher.id());
}

// --- memory limits -----------------------------------------------------------------

std::int64_t Backpressure::free_bytes(const Connection& watcher) const noexcept {
  const std::int64_t in_queue =
      as_signed(max_event_bytes_) - as_signed(watcher.outbox.unsent_event_bytes());
  const std::uint32_t quota = watcher.account ? watcher.account->limit(Quota::kMemory) : 0;
  if (quota == 0) return in_queue;
  return std::min(in_queue, quota - as_signed(watcher.account->level(Quota::kMemory).now));
}

bool Backpressure::make_room(Connection& watcher, EventSource source, std::size_t bytes) {
  const Outbox& outbox = watcher.outbox;
  if (source != kHostSource) {
    const std::size_t queued = outbox.coalescible_bytes(source);
    if (queued > kFloodBytes && worth_coalescing(outbox, queued)) {
      coalesce_flood(watcher, {&source, 1});
    }
  }

  // All guests together get half of the memory that is otherwise free, so that many small floods
  // cannot make the watcher's own requests fail with ENOMEM.
  const auto free_after = [&] { return free_bytes(watcher) - as_signed(bytes); };
  while (as_signed(outbox.coalescible_guest_bytes()) > free_after() &&
         worth_coalescing(outbox, outbox.coalescible_guest_bytes())) {
    coalesce_largest(watcher);
  }

  // Guests' events that are still to be coalesced do not count against other events.
  const std::size_t reclaimable = outbox.coalescible_guest_bytes();
  if (free_after() + as_signed(reclaimable) >= 0) return true;
  if (outbox.unsent_event_bytes() - reclaimable + bytes <= max_event_bytes_) return false;  // D16

  if (worth_coalescing(outbox, outbox.coalescible_bytes(kHostSource))) {
    coalesce_host_events(watcher);
  }
  return free_after() + as_signed(reclaimable + outbox.coalescible_bytes(kHostSource)) >= 0;
}

bool Backpressure::is_sustained_flood(Connection& guest, std::size_t paths) {
  const std::int64_t now = clock_.monotonic_us();
  guest.bulk_changes.add(paths, now);
  return guest.bulk_changes.at(now) > kFloodPaths;
}

void Backpressure::coalesce_sustained_flood(Connection& watcher, EventSource guest) {
  if (worth_coalescing(watcher.outbox, watcher.outbox.coalescible_bytes(guest))) {
    coalesce_flood(watcher, {&guest, 1});
  }
}

void Backpressure::coalesce_largest(Connection& watcher) {
  const Outbox& outbox = watcher.outbox;
  const std::vector<EventSource> guests = outbox.guest_sources();
  std::size_t count = 0;
  for (std::size_t bytes = 0; 2 * bytes < outbox.coalescible_guest_bytes(); ++count) {
    bytes += outbox.coalescible_bytes(guests[count]);
  }
  coalesce_flood(watcher, std::span(guests).first(count));
}

void Backpressure::coalesce_flood(Connection& watcher, std::span<const EventSource> guests) {
  const std::size_t count = watcher.outbox.coalesce(guests);
  if (count == 0) return;
  losses_.coalesced += count;
  const auto guest = connections_.find(guests.front());
  const bool gone = guest == connections_.end();
  const DomId domid = gone ? kDomIdInvalid : guest->second->caller().domid;
  warn(Warning::kFlood, fmt::format("coalesced {} watch events for {}: {} is flooding it; "
                                    "other domains' events are unaffected",
                                    count, watcher.describe(),
                                    gone ? "a destroyed domain" : fmt::format("domain {}", domid)));
  // A guest that floods itself, or does not read its ring, harms no other domain.
  const bool own_fault =
      guests.front() == watcher.id() || (watcher.account && backlog_of(watcher).stalled);
  if (!gone && !own_fault) record(losses_.floods, 1, domid, watcher);
}

void Backpressure::coalesce_host_events(Connection& watcher) {
  const std::size_t count = watcher.outbox.coalesce({&kHostSource, 1});
  if (count == 0) return;
  losses_.coalesced += count;
  warn(Warning::kQueueLimit,
       fmt::format("coalesced {} watch events for {}: it has stopped reading, and its queue "
                   "reached the limit of {} KiB",
                   count, watcher.describe(), max_event_bytes_ / 1024));
  if (!watcher.account) record(losses_.missed, count, watcher.caller().domid, watcher);
}

void Backpressure::dropped(Connection& watcher) {
  watcher.outbox.count_dropped();
  ++losses_.dropped;
  if (!watcher.account) {
    warn(Warning::kQueueLimit,
         fmt::format("dropped a watch event for {}: it has stopped reading, and its queue reached "
                     "the limit of {} KiB",
                     watcher.describe(), max_event_bytes_ / 1024));
    return record(losses_.missed, 1, watcher.caller().domid, watcher);
  }
  Backlog& backlog = backlog_of(watcher);
  if (backlog.dropped++ != 0) return;
  backlog.dropped_at = watcher.outbox.position();
  warn(Warning::kQuota,
       fmt::format("dropping watch events for domain {0}: memory quota exceeded; see "
                   "`vxs quota {0}`",
                   watcher.caller().domid));
}

void Backpressure::too_long(Connection& watcher) {
  watcher.outbox.count_dropped();
  ++losses_.dropped;
  warn(Warning::kTooLong,
       fmt::format("dropped a watch event for {}: its path and token exceed {} bytes",
                   watcher.describe(), protocol::kMaxPayload));
}

void Backpressure::out_of_memory(Connection& watcher) {
  watcher.outbox.count_dropped();
  ++losses_.dropped;
  warn(Warning::kNoMemory,
       fmt::format("dropped a watch event for {}: no memory or connection slot to store it",
                   watcher.describe()));
  record(losses_.missed, 1, watcher.caller().domid, watcher);
}

// --- throttling --------------------------------------------------------------------

// Guests' events do not count, or a flood could make dom0 wait.
bool Backpressure::is_congested(const Connection& watcher) const noexcept {
  const Outbox& outbox = watcher.outbox;
  return outbox.unsent_event_bytes() - outbox.coalescible_guest_bytes() > max_event_bytes_ / 2;
}

void Backpressure::queued(Connection& watcher, Connection* writer, const Cause& request) {
  Backlog& backlog = backlog_of(watcher);
  if (watcher.outbox.unsent_events() == 1) backlog.stalled = false;  // it had read all others
  if (writer == &watcher) return;
  if (request) {
    if (!backlog.stalled) watcher.outbox.hold(request, clock_.monotonic_us());  // G5
    return;
  }
  // dom0 never waits for a guest.
  if (writer == nullptr || watcher.account || backlog.idle || !is_congested(watcher)) return;
  if (throttled_.emplace(watcher.id(), writer->id()).second) ++writer->throttled_by;
}

void Backpressure::resume_writers() {
  if (throttled_.empty()) return;
  unthrottle_if([this](const Backlog& backlog) { return !is_congested(*backlog.watcher); });
}

void Backpressure::unthrottle_if(const std::function<bool(const Backlog&)>& done) {
  std::erase_if(throttled_, [&](const auto& pair) {
    if (!done(backlogs_.at(pair.first))) return false;
    if (const auto writer = connections_.find(pair.second); writer != connections_.end()) {
      --writer->second->throttled_by;
      wake_(*writer->second);
    }
    return true;
  });
}

// --- the passage of time -------------------------------------------------------------

void Backpressure::tick() {
  const std::int64_t now = clock_.monotonic_us();
  for (auto& [id, backlog] : backlogs_) {
    Connection& watcher = *backlog.watcher;
    // A watcher cannot read output that waits for the journal.
    if (watcher.outbox.position() != backlog.position || !watcher.outbox.has_sendable()) {
      backlog.position = watcher.outbox.position();
      backlog.progress_us = now;
    }
    if (watcher.unattached) backlog.unattached_us = now;
    backlog.idle = now - backlog.progress_us >= kStallUs;
    release_stalled(backlog, now);
    if (watcher.account) {
      classify_drops(backlog);
      expire(backlog, now);
    } else if (is_congested(watcher)) {
      // A socket polls as writable only when it is mostly empty. Sending detects slower progress.
      wake_(watcher);
    }
  }
  unthrottle_if(
      [this](const Backlog& backlog) { return backlog.idle || !is_congested(*backlog.watcher); });
  std::erase_if(backlogs_, [](const auto& entry) {
    return entry.second.watcher->outbox.unsent_events() == 0 && entry.second.dropped == 0;
  });
}

void Backpressure::release_stalled(Backlog& backlog, std::int64_t now_us) {
  Outbox& outbox = backlog.watcher->outbox;
  const std::int64_t timeout = backlog.watcher->peer().ring ? kStallUs : watch_event_us_;
  const auto since = outbox.held_since();
  if (!since || timeout == 0 || now_us - *since < timeout) return;
  backlog.stalled = true;
  outbox.release_holds();
}

// Events expire only while the guest reads nothing at all. Otherwise a flood could delay other
// domains' events until they expire. The time during which its ring was unattached does not count.
void Backpressure::expire(const Backlog& backlog, std::int64_t now_us) {
  Connection& watcher = *backlog.watcher;
  const std::int64_t until_us = now_us - watch_event_us_;
  if (watch_event_us_ == 0 || std::max(backlog.progress_us, backlog.unattached_us) > until_us)
    return;
  const auto oldest = watcher.outbox.oldest_event_us();
  const std::size_t count = oldest && *oldest <= until_us ? watcher.outbox.expire(until_us) : 0;
  if (count == 0) return;
  losses_.expired += count;
  wake_(watcher);
  warn(Warning::kExpired,
       fmt::format("dropped {} watch events for domain {}: it has not read its ring for {} s",
                   count, watcher.caller().domid, watch_event_us_ / 1'000'000));
}

// Dropped events are a host problem only if the guest reads its ring, so that a higher quota would
// help. Up to a ring's worth of output can be sent without the guest reading any of it.
void Backpressure::classify_drops(Backlog& backlog) {
  if (backlog.dropped == 0) return;
  Connection& watcher = *backlog.watcher;
  const bool reads =
      watcher.outbox.empty() || backlog.position > backlog.dropped_at + protocol::kRingSize;
  if (reads) {
    watcher.account->hit(Quota::kMemory);
    record(losses_.missed, backlog.dropped, watcher.caller().domid, watcher);
  }
  if (reads || backlog.idle) backlog.dropped = 0;
}

// --- reporting ---------------------------------------------------------------------

void Backpressure::record(EventLosses::Incident& incident, std::uint64_t count, DomId domid,
                          const Connection& watcher) {
  incident = {.count = incident.count + count,
              .time_us = clock_.wall_us(),
              .domid = domid,
              .watcher = watcher.describe()};
}

void Backpressure::warn(Warning kind, std::string_view message) {
  const auto line = limiter_.line(static_cast<std::uint64_t>(kind),
                                  logging::RateLimiter::at(clock_.monotonic_us()), message);
  if (line) observer_.warn(*line);
}

}  // namespace vxs::daemon
