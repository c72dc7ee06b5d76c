#include "daemon/server/delivery/backpressure.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "protocol/ring_page.hh"
#include "store/base/byte_size.hh"
#include "store/base/plural.hh"

namespace vxs::daemon {
namespace {

using config::Quota;

/// A guest is flooding a watcher if it has caused more than this many bytes of unread events, or
/// about a thousand typical events. The watcher's replies have to queue behind them.
constexpr std::size_t kFloodBytes = 64 * 1024;
/// A guest whose large transactions change more paths than this in about a second is flooding all
/// its watchers. Their queues in this daemon may stay short, but the backlog then builds up inside
/// Linux and xenopsd.
constexpr std::uint64_t kFloodPaths = 4096;
constexpr std::size_t kLargeCommitPaths = 100;
/// EventBudget::bytes. It allows about 2,000 typical events, which take 2 ms to queue.
constexpr std::size_t kCommitEventBytes = 256 * 1024;
/// If each of a guest's watches has fewer events than this, a large backlog must be due to long
/// tokens. The watching guest chose those tokens, so the writing domain is not blamed for a flood.
constexpr std::size_t kFloodEventsPerWatch = 32;
/// Writers are no longer throttled on behalf of a ring that has kept a guest waiting this long, or
/// of a dom0 client that has read nothing for this long.
constexpr std::int64_t kStallUs = 1'000'000;

/// A guest that reads just often enough could throttle its driver domain indefinitely. It therefore
/// gets a strike for each tick at which it has kept a writer waiting for kStrikeUs. After
/// kMaxStrikes it no longer throttles writers, until kStrikeResetUs have passed since the last
/// strike.
constexpr std::int64_t kStrikeUs = 20'000;
constexpr unsigned kMaxStrikes = 6;
constexpr std::int64_t kStrikeResetUs = 30'000'000;
/// The maximum delay per request of a throttled dom0 client, well below libxl's timeouts.
constexpr std::int64_t kMaxThrottleUs = 2'000'000;

std::int64_t as_signed(std::uint64_t bytes) { return static_cast<std::int64_t>(bytes); }

// Coalescing rewrites the whole queue, so it is deferred until it can free a fixed fraction of the
// queue. This keeps the amortised cost per event constant. At a memory limit the fraction is small,
// because the limit can be overshot by that fraction.
bool worth_coalescing(const Outbox& outbox, std::size_t bytes) {
  return bytes > outbox.unsent_bytes() / 2;
}
bool worth_coalescing_at_limit(const Outbox& outbox, std::size_t bytes) {
  return bytes > outbox.unsent_bytes() / 16;
}

}  // namespace

Backpressure::Backpressure(const Connections& connections, Clock& clock, Observer& observer,
                           CrashLedger& crashes, Wake wake, std::size_t max_event_bytes,
                           std::int64_t watch_event_timeout_us)
    : connections_(connections),
      clock_(clock),
      observer_(observer),
      crashes_(crashes),
      wake_(std::move(wake)),
      max_event_bytes_(max_event_bytes),
      watch_event_timeout_us_(watch_event_timeout_us) {}

Backpressure::Backlog& Backpressure::backlog_for(Connection& watcher) {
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

void Backpressure::add_connection(Connection& client) {
  if (client.account) {
    (void)backlog_for(client);  // so that inherited events expire
    return;
  }
  // Throttle new connections too. Otherwise clients that reconnect for each write, such as
  // xenstore-write, would never wait.
  for (const auto& [id, backlog] : backlogs_) throttle(backlog, client);
}

void Backpressure::remove_connection(Connection& watcher) {
  unthrottle_if([&](const Backlog& backlog, std::int64_t) { return backlog.watcher == &watcher; });
  backlogs_.erase(watcher.id());
}

// --- memory limits -----------------------------------------------------------------

std::int64_t Backpressure::free_bytes(const Connection& watcher) const noexcept {
  const std::int64_t queue_capacity_left =
      as_signed(max_event_bytes_) - as_signed(watcher.outbox.unsent_event_bytes());
  const std::uint32_t quota = watcher.account ? watcher.account->limit(Quota::kMemory) : 0;
  if (quota == 0) return queue_capacity_left;
  // Events inherited across a restart cannot be coalesced, so exempt them, up to half of the quota.
  const std::uint64_t exempt = std::min<std::uint64_t>(watcher.outbox.inherited_bytes(), quota / 2);
  return std::min(queue_capacity_left, as_signed(quota + exempt) -
                                           as_signed(watcher.account->usage(Quota::kMemory).used));
}

bool Backpressure::reserve_space(Connection& watcher, EventSource source, std::size_t bytes) {
  const Outbox& outbox = watcher.outbox;
  const auto is_flooding = [&](EventSource guest) {
    return outbox.coalescible_bytes(guest) > kFloodBytes;
  };
  if (source != kHostSource && is_flooding(source) &&
      worth_coalescing(outbox, outbox.coalescible_guest_bytes())) {
    std::vector<EventSource> guests = outbox.guest_sources();
    std::erase_if(guests, std::not_fn(is_flooding));
    coalesce_flood(watcher, guests);
  }

  // Events caused by guests may together use only half of the watcher's remaining memory, so that
  // many small floods cannot make the watcher's own requests fail with ENOMEM.
  const auto free_after = [&] { return free_bytes(watcher) - as_signed(bytes); };
  while (as_signed(outbox.coalescible_guest_charge()) > free_after() &&
         worth_coalescing_at_limit(outbox, outbox.coalescible_guest_bytes())) {
    coalesce_largest(watcher);
  }

  // Memory that coalescing guests' events could reclaim counts as free.
  if (free_after() + as_signed(outbox.coalescible_guest_charge()) >= 0) return true;
  const std::size_t reclaimable = outbox.coalescible_guest_bytes();
  if (outbox.unsent_event_bytes() - reclaimable + bytes <= max_event_bytes_) return false;  // D16

  if (worth_coalescing_at_limit(outbox, outbox.coalescible_bytes(kHostSource))) {
    coalesce_host_events(watcher);
  }
  return free_after() + as_signed(reclaimable + outbox.coalescible_bytes(kHostSource)) >= 0;
}

EventBudget Backpressure::budget_for(EventSource guest, std::size_t paths) {
  EventBudget budget{.bytes = kCommitEventBytes, .author = guest};
  if (paths <= kLargeCommitPaths) return budget;
  if (Connection* const author = find_connection(connections_, guest)) {
    const std::int64_t now = clock_.monotonic_us();
    author->bulk_changes.add(paths, now);
    if (author->bulk_changes.at(now) > kFloodPaths) budget.bytes = 0;
  }
  return budget;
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
  record_flood(watcher, guests.front(), watcher.outbox.coalesce(guests));
}

void Backpressure::record_flood(Connection& watcher, EventSource guest,
                                Outbox::CoalesceResult coalesced) {
  const auto [count, max_per_watch] = coalesced;
  if (count == 0) return;
  losses_.coalesced += count;
  const Connection* const author = find_connection(connections_, guest);
  const bool guest_destroyed = author == nullptr || !author->receives_events;
  const DomId domid = guest_destroyed ? kDomIdInvalid : author->caller().domid;
  warn(Warning::kFlood,
       fmt::format("coalesced {} that {} caused for {}; other domains' events are unaffected",
                   plural(count, "watch event"),
                   guest_destroyed ? "a destroyed domain" : fmt::format("domain {}", domid),
                   watcher.describe()));
  // Do not blame the writing domain for a backlog that a guest caused through its own watches or by
  // not reading its ring.
  const bool caused_by_watcher =
      watcher.account && (guest == watcher.id() || backlog_for(watcher).stalled ||
                          max_per_watch < kFloodEventsPerWatch);
  if (!guest_destroyed && !caused_by_watcher) record(losses_.floods, 1, domid, watcher);
}

void Backpressure::coalesce_host_events(Connection& watcher) {
  const std::size_t count = watcher.outbox.coalesce({&kHostSource, 1}).events;
  if (count == 0) return;
  losses_.coalesced += count;
  warn(Warning::kQueueLimit, fmt::format("coalesced {} for {}: its unread events reached "
                                         "the limit of {}",
                                         plural(count, "watch event"), watcher.describe(),
                                         format_size(max_event_bytes_)));
  if (!watcher.account) record_missed(watcher, count);
}

void Backpressure::record_dropped(Connection& watcher, EventSource source) {
  watcher.outbox.count_dropped();
  ++losses_.dropped;
  if (!watcher.account) {
    warn(Warning::kQueueLimit,
         fmt::format("dropped a watch event for {}: its unread events reached "
                     "the limit of {}",
                     watcher.describe(), format_size(max_event_bytes_)));
    return record_missed(watcher, 1);
  }
  Backlog& backlog = backlog_for(watcher);
  if (source != watcher.id()) {
    if (backlog.dropped == 0) backlog.first_drop_position = watcher.outbox.position();
    ++backlog.dropped;
  }
  warn(Warning::kQuota,
       fmt::format("dropping watch events for domain {0}: memory quota exceeded; see "
                   "'vxs quota {0}'",
                   watcher.caller().domid));
}

void Backpressure::record_too_long(Connection& watcher) {
  watcher.outbox.count_dropped();
  ++losses_.dropped;
  warn(Warning::kTooLong,
       fmt::format("dropped a watch event for {}: its path and token exceed {} bytes",
                   watcher.describe(), protocol::kMaxPayload));
}

void Backpressure::record_out_of_memory(Connection& watcher) {
  watcher.outbox.count_dropped();
  ++losses_.dropped;
  warn(Warning::kNoMemory,
       fmt::format("dropped a watch event for {}: no memory or connection slot to store it",
                   watcher.describe()));
  record_missed(watcher, 1);
}

// --- throttling --------------------------------------------------------------------

// Events caused by guests are excluded. Otherwise a guest's flood could throttle dom0.
bool Backpressure::is_congested(const Connection& watcher) const noexcept {
  const Outbox& outbox = watcher.outbox;
  return outbox.unsent_event_bytes() - outbox.coalescible_guest_bytes() > max_event_bytes_ / 2;
}

void Backpressure::on_event_queued(Connection& watcher, Connection* writer,
                                   const RequestRef& request) {
  Backlog& backlog = backlog_for(watcher);
  if (watcher.outbox.unsent_events() == 1) backlog.stalled = false;  // the watcher had caught up
  if (writer == &watcher) return;
  if (request) {
    const bool should_throttle = !backlog.stalled && backlog.strikes < kMaxStrikes;
    if (should_throttle) watcher.outbox.hold(request, clock_.monotonic_us());  // G5
  } else if (writer != nullptr) {
    throttle(backlog, *writer);
  }
}

void Backpressure::throttle(const Backlog& backlog, Connection& writer) {
  const Connection& watcher = *backlog.watcher;
  if (watcher.account) return;  // dom0 never waits for a guest
  if (backlog.idle || !is_congested(watcher)) return;
  if (throttled_.try_emplace({watcher.id(), writer.id()}, clock_.monotonic_us()).second) {
    ++writer.congested_watchers;
  }
}

void Backpressure::resume_writers() {
  if (throttled_.empty()) return;
  unthrottle_if(
      [this](const Backlog& backlog, std::int64_t) { return !is_congested(*backlog.watcher); });
}

void Backpressure::unthrottle_if(const std::function<bool(const Backlog&, std::int64_t)>& done) {
  std::erase_if(throttled_, [&](const auto& wait) {
    const auto [watcher, client] = wait.first;
    if (!done(backlogs_.at(watcher), wait.second)) return false;
    if (const auto writer = connections_.find(client); writer != connections_.end()) {
      --writer->second->congested_watchers;
      wake_(*writer->second);
    }
    return true;
  });
}

// --- periodic checks -----------------------------------------------------------------

void Backpressure::tick() {
  const std::int64_t now = clock_.monotonic_us();
  for (auto& [id, backlog] : backlogs_) {
    Connection& watcher = *backlog.watcher;
    // Output that is waiting for the journal cannot be read, so it does not count as a stall.
    if (watcher.outbox.position() != backlog.position || !watcher.outbox.has_sendable()) {
      backlog.position = watcher.outbox.position();
      backlog.progress_us = now;
    }
    if (watcher.unattached) backlog.unattached_us = now;
    backlog.idle = now - backlog.progress_us >= kStallUs;
    release_stalled(backlog, now);
    if (watcher.account) {
      classify_drops(backlog);
      crashes_.run(watcher.responsible_domain(), Work::kServing,
                   [this, &expiring = backlog, now] { expire(expiring, now); });
    } else if (is_congested(watcher)) {
      // Try to send, so that even slow progress is detected. Polling would miss it, because a
      // socket is reported as writable only when its buffer is mostly empty.
      wake_(watcher);
    }
  }
  unthrottle_if([&](const Backlog& backlog, std::int64_t since_us) {
    return backlog.idle || now - since_us >= kMaxThrottleUs || !is_congested(*backlog.watcher);
  });
  std::erase_if(backlogs_, [](const auto& entry) {
    const Backlog& backlog = entry.second;
    return backlog.watcher->outbox.unsent_events() == 0 && backlog.dropped == 0 &&
           backlog.strikes == 0;
  });
}

void Backpressure::release_stalled(Backlog& backlog, std::int64_t now_us) {
  Connection& watcher = *backlog.watcher;
  if (now_us - backlog.strike_us >= kStrikeResetUs) backlog.strikes = 0;
  const auto since = watcher.outbox.held_since();
  if (!since) return;
  if (watcher.account && now_us - *since >= kStrikeUs) {
    ++backlog.strikes;
    backlog.strike_us = now_us;
  }
  const std::int64_t timeout = watcher.peer().ring ? kStallUs : watch_event_timeout_us_;
  if (backlog.strikes < kMaxStrikes && (timeout == 0 || now_us - *since < timeout)) return;
  backlog.stalled = true;
  watcher.outbox.release_holds();
}

// Events expire only while the guest reads nothing at all. Otherwise a flood could delay other
// domains' events until they expire. The time during which its ring was unattached does not count.
void Backpressure::expire(const Backlog& backlog, std::int64_t now_us) {
  Connection& watcher = *backlog.watcher;
  const std::int64_t until_us = now_us - watch_event_timeout_us_;
  const std::int64_t active_us = std::max(backlog.progress_us, backlog.unattached_us);
  if (watch_event_timeout_us_ == 0 || active_us > until_us) return;
  const auto oldest = watcher.outbox.oldest_event_us();
  const std::size_t count = oldest && *oldest <= until_us ? watcher.outbox.expire(until_us) : 0;
  if (count == 0) return;
  losses_.expired += count;
  wake_(watcher);
  warn(Warning::kExpired, fmt::format("dropped {} for domain {}: it has not read its ring for {} s",
                                      plural(count, "watch event"), watcher.caller().domid,
                                      watch_event_timeout_us_ / 1'000'000));
}

// Dropped events are reported to the administrator only if the guest is reading its ring, because
// only then would a higher quota help. Up to one ring's worth of output can be sent without the
// guest reading any of it.
void Backpressure::classify_drops(Backlog& backlog) {
  if (backlog.dropped == 0) return;
  Connection& watcher = *backlog.watcher;
  const bool is_reading = backlog.position > backlog.first_drop_position + protocol::kRingSize;
  if (is_reading) record_missed(watcher, backlog.dropped);
  // If nothing is queued, the guest's other usage must be what exhausts the quota.
  const bool over_quota = is_reading || watcher.outbox.empty();
  if (over_quota) watcher.account->record_dropped_events();
  if (over_quota || backlog.idle) backlog.dropped = 0;
}

// --- reporting ---------------------------------------------------------------------

void Backpressure::record_missed(const Connection& watcher, std::uint64_t count) {
  record(watcher.account ? losses_.missed_by_guests : losses_.missed, count, watcher.caller().domid,
         watcher);
}

void Backpressure::record(EventLosses::Incident& incident, std::uint64_t count, DomId domid,
                          const Connection& watcher) {
  incident = {.count = incident.count + count,
              .time_us = clock_.wall_us(),
              .domid = domid,
              .watcher = watcher.describe()};
}

void Backpressure::warn(Warning kind, std::string_view message) {
  const auto line =
      limiter_.filter(static_cast<std::uint64_t>(kind),
                      logging::RateLimiter::to_time_point(clock_.monotonic_us()), message);
  if (line) observer_.warn(*line);
}

}  // namespace vxs::daemon
