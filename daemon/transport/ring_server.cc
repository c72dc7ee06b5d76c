#include "daemon/transport/ring_server.hh"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <utility>

#include "store/crash_point.hh"

namespace vxs::daemon {
namespace {

/// Request budget that is divided among the rings in the backlog to size each turn.
constexpr std::size_t kMostTurns = 16;
/// Maximum number of rings that get a turn in one loop iteration.
constexpr std::size_t kRingsPerPass = 8;
/// Time slice for rings in one loop iteration. No new turn starts after it has elapsed, although a
/// single guest request may take twice as long.
constexpr std::int64_t kPassUs = 200;
/// Maximum number of pending ports read per loop iteration, so that an event storm cannot delay
/// guests that have requests.
constexpr int kEventsPerPass = 64;
/// Every ring is checked once per kScanTicks ticks (20 s), even without a notification (A27).
constexpr std::int64_t kScanTickUs = 1'000'000;
constexpr std::size_t kScanTicks = 20;

/// A ring whose guest may make progress without signalling is first polled after 0.25 ms. The
/// interval doubles after each poll without progress, up to about one second.
constexpr std::int64_t kFirstLookUs = 250;
constexpr unsigned kMaxDoublings = 12;

/// Returns whether an error from bind_interdomain() means that the domain has no such unbound port.
bool is_missing_port(int code) { return code == EINVAL || code == ESRCH || code == ENOENT; }

/// Returns whether any of the page fields that a daemon writes is non-zero.
bool was_served(protocol::RingPageView page) {
  return page.features() != 0 || page.load(protocol::kRingReqCons) != 0 ||
         page.load(protocol::kRingRspProd) != 0;
}

}  // namespace

RingServer::RingServer(EventLoop& loop, Hypervisor& hypervisor)
    : loop_(loop), hypervisor_(hypervisor) {}

RingServer::~RingServer() {
  for (const auto& [port, ring] : by_port_) hypervisor_.unbind(port);
  if (virq_) hypervisor_.unbind(*virq_);
}

void RingServer::start(Server& server, const Recovered& recovered) {
  server_ = &server;
  recovered_.emplace(recovered);
  started_us_ = server.clock().wall_us();
  events_ = loop_.readable(hypervisor_.event_fd(), [this] { on_events(); });
  events_.enable();
  scan_ = loop_.timer([this] {
    scan((rings_.size() + kScanTicks - 1) / kScanTicks);
    scan_.enable_after(kScanTickUs);
  });
  scan_.enable_after(kScanTickUs);
  hurry_ = loop_.timer([this] { look_at_expected(); });
  virq_due_ = loop_.timer([this] { on_events(); });
}

HypervisorResult<void> RingServer::watch_domains(std::function<void()> changed) {
  const auto port = hypervisor_.bind_domain_exception();
  if (!port) return tl::unexpected(port.error());
  virq_ = *port;
  domains_changed_ = std::move(changed);
  domains_changed_();  // events raised before the VIRQ was bound are lost
  return {};
}

// --- attaching and detaching -------------------------------------------------

Ring* RingServer::find(DomId domid) const {
  const auto found = rings_.find(domid);
  return found == rings_.end() ? nullptr : found->second.get();
}

HypervisorResult<Port> RingServer::add(DomId domid, std::unique_ptr<RingPage> page,
                                       Port remote_port) {
  const auto port = hypervisor_.bind_interdomain(domid, remote_port);
  if (!port) {
    record_attach_failure(domid, fmt::format("cannot bind event channel {}: {}", remote_port,
                                             std::strerror(port.error())));
    return tl::unexpected(port.error());
  }
  auto ring = std::make_unique<Ring>(domid, std::move(page));
  ring->port = *port;
  by_port_.insert_or_assign(*port, ring.get());
  rings_.insert_or_assign(domid, std::move(ring));
  return remote_port;
}

tl::expected<Port, AttachError> RingServer::attach(DomId domid, Port remote_port,
                                                   bool honour_page_port) {
  if (find(domid) != nullptr) return tl::unexpected(AttachError{.code = EBUSY});
  Sessions& sessions = recovered_->sessions;
  if (!waiting_.contains(domid) &&
      !sessions.has_room_for(domid, server_->domains().served_always(domid))) {
    const SessionArea& area = sessions.area();
    warn(domid,
         fmt::format("cannot attach its ring: no free connection slot ({} of {} ring slots in use, "
                     "socket clients: {}, total slots: {}). hint: shut down or migrate "
                     "a domain{}, then start this domain again",
                     area.ring_count(), area.ring_limit(), area.open_count() - area.ring_count(),
                     area.slot_count(),
                     area.ring_count() < area.ring_limit() ? " or close clients" : ""));
    record_attach_failure(domid, "no free connection slot");
    return tl::unexpected(AttachError{.code = ENOSPC});
  }
  auto page = hypervisor_.map_ring(domid);
  if (!page) {
    warn(domid, fmt::format("cannot map the ring page (grant reference 1): {}",
                            std::strerror(page.error())));
    record_attach_failure(domid,
                          fmt::format("cannot map the ring page: {}", std::strerror(page.error())));
    return tl::unexpected(AttachError{.code = page.error()});
  }
  if (honour_page_port) {
    const Port wanted = protocol::RingPageView((*page)->bytes()).evtchn_port();
    if (wanted != 0) remote_port = wanted;
  }
  const auto bound = add(domid, std::move(*page), remote_port);
  if (!bound) {
    warn(domid, fmt::format("cannot bind event channel {}: {}", remote_port,
                            std::strerror(bound.error())));
    return tl::unexpected(AttachError{.code = bound.error()});
  }
  return *bound;
}

// A new domain has a zeroed page or no page yet, whereas a soft reset preserves the page. Neither
// the page nor the port is sufficient evidence alone: a guest may clear its page, and a soft reset
// closes all ports.
bool RingServer::was_replaced(DomId domid, Port remote_port) {
  using State = InheritedChannel::State;
  const State channel = hypervisor_.inherited_channel(domid).state;
  if (channel == State::kConnected) return false;
  if (const auto page = hypervisor_.map_ring(domid)) {
    if (was_served(protocol::RingPageView((*page)->bytes()))) return false;
    // A clean shutdown republishes the features, so the guest cannot merely have cleared them.
    const auto waiting = waiting_.find(domid);
    const bool saved_with_features =
        waiting == waiting_.end()
            ? recovered_->sessions.saved_with(domid, kFeatureReconnect)
            : waiting->second.saved &&
                  (waiting->second.session->slot().peer().features & kFeatureReconnect) != 0;
    if (saved_with_features) return true;
  } else if (page.error() != EINVAL) {
    return false;  // a local failure; the grant may still exist
  }
  if (channel == State::kClosed) return true;
  if (remote_port == 0) return false;
  const auto port = hypervisor_.bind_interdomain(domid, remote_port);
  if (port) hypervisor_.unbind(*port);
  return !port && is_missing_port(port.error());
}

bool RingServer::is_connected(DomId domid) {
  if (const Ring* ring = find(domid)) return ring->port && hypervisor_.is_connected(*ring->port);
  return hypervisor_.inherited_channel(domid).state == InheritedChannel::State::kConnected;
}

HypervisorResult<Port> RingServer::attach_own(DomId domid) {
  if (find(domid) != nullptr) return tl::unexpected(EBUSY);
  auto own = hypervisor_.map_own_ring();
  if (!own) {
    record_attach_failure(domid, fmt::format("cannot map the ring page or read its port: {}",
                                             std::strerror(own.error())));
    return tl::unexpected(own.error());
  }
  return add(domid, std::move(own->page), own->remote_port);
}

void RingServer::serve(DomId domid, Connection& connection, Begin begin) {
  Ring* const ring = find(domid);
  if (ring == nullptr) return;
  by_connection_.erase(ring->connection);
  ring->connection = &connection;
  const auto anew = open_session(*ring, begin);
  if (!anew) {
    ring->connection = nullptr;
    record_attach_failure(domid, "cannot create a session: out of memory");
    warn(domid,
         "cannot create a session: out of memory; the domain cannot use Xenstore until it is "
         "released and reintroduced");
    return;
  }
  by_connection_.insert_or_assign(&connection, ring);
  outages_.erase(domid);

  const auto page = ring->page();
  const std::uint32_t features = connection.peer().features;
  page.set_features(begin == Begin::kFresh ? features : page.features() | features);
  if (*anew) {
    begin_anew(*ring);
  } else {
    // If the page already reports a ring violation to the guest, keep the ring disabled (A17).
    const auto error = static_cast<RingError>(page.error());
    const bool told = connection.has_feature(kFeatureError) &&
                      (error == RingError::kIndex || error == RingError::kProtocol);
    if (told) server_->freeze(connection);
    // The port is still masked if the previous daemon crashed between reading and unmasking it.
    ring->masked = true;
    if (resumed_) resume(*ring);
  }
  notify(*ring);
  queue(*ring);
}

void RingServer::begin_anew(Ring& ring) {
  const auto page = ring.page();
  VXS_CRASH_POINT("ring-reset-recorded");
  ring.session->begin_anew(*server_);
  VXS_CRASH_POINT("ring-reset-slot");
  ring.reset_streams();
  VXS_CRASH_POINT("ring-reset-page");
  if (page.error() != 0) page.set_error(0);
  // After this store, a restart no longer repeats the reset.
  ring.session->slot().set_ring_begun(server_->journal().last_seq());
  VXS_CRASH_POINT("ring-reset-begun");
  // This must come last, because the guest resumes as soon as it sees the change (A20, A21).
  if (page.connection() == protocol::kRingReconnect) page.set_connection(protocol::kRingConnected);
}

void RingServer::reintroduce(DomId domid, Port remote_port) {
  Ring* const ring = find(domid);
  if (ring == nullptr || ring->connection == nullptr) return;
  if (ring->port) {
    by_port_.erase(*ring->port);
    hypervisor_.unbind(*std::exchange(ring->port, std::nullopt));
  }
  ring->masked = false;
  const auto port = hypervisor_.bind_interdomain(domid, remote_port);
  if (port) {
    ring->port = *port;
    by_port_.insert_or_assign(*port, ring);
  } else {
    warn(domid, fmt::format("cannot bind event channel {}: {}; polling the ring every {} s until "
                            "the domain is reintroduced",
                            remote_port, std::strerror(port.error()), kScanTicks));
  }
  ring->page().set_features(ring->page().features() | ring->connection->peer().features);
  begin_anew(*ring);
  notify(*ring);
  queue(*ring);
}

void RingServer::detach(DomId domid) {
  outages_.erase(domid);
  const auto found = rings_.find(domid);
  if (const auto waiting = waiting_.extract(domid)) close_session(*waiting.mapped().session);
  if (found == rings_.end()) {
    recovered_->sessions.forget_rings(
        [domid](const SessionSlot& slot) { return slot.peer().domid != domid; });
    return;
  }
  Ring& ring = *found->second;
  by_connection_.erase(ring.connection);
  ring.connection = nullptr;
  if (ring.queued) backlog_.erase(ring.place);
  if (ring.listed) std::erase(touched_, &ring);
  expect_no_more(ring);
  if (ring.port) {
    by_port_.erase(*ring.port);
    hypervisor_.unbind(*ring.port);
  }
  if (ring.session) close_session(*ring.session);
  ring.close();
  gone_.push_back(std::move(found->second));
  rings_.erase(found);
  limiter_.forget(domid);
}

void RingServer::pause(DomId domid, bool paused) {
  Ring* const ring = find(domid);
  if (ring == nullptr) return;
  ring->paused = paused;
  if (!paused) queue(*ring);
}

// --- events ------------------------------------------------------------------

bool RingServer::take_event() {
  const auto port = hypervisor_.next_pending();
  if (!port) return false;
  if (port == virq_) {
    VXS_CRASH_POINT("domain-event-pending");
    hypervisor_.unmask(*port);
    virq_taken_ = true;
    return true;
  }
  const auto found = by_port_.find(*port);
  if (found == by_port_.end()) return true;  // already unbound, or not attached yet
  VXS_CRASH_POINT("event-pending");
  found->second->masked = true;
  queue(*found->second);
  return true;
}

void RingServer::on_events() {
  for (int i = 0; i < kEventsPerPass; ++i) {
    if (!take_event()) break;
  }
  if (std::exchange(virq_taken_, false) && domains_changed_) domains_changed_();
}

bool RingServer::domain_exception_pending() {
  if (!virq_) return true;
  // This loop terminates because a ring's port stays masked once it has been read.
  while (!virq_taken_ && take_event()) {
  }
  if (virq_taken_) virq_due_.enable_after(0);
  return virq_taken_;
}

void RingServer::scan(std::size_t count) {
  auto ring = rings_.lower_bound(next_scan_);
  for (std::size_t left = std::min(count, rings_.size()); left > 0; --left) {
    if (ring == rings_.end()) ring = rings_.begin();
    queue(*ring->second);
    ++ring;
  }
  next_scan_ = ring == rings_.end() ? DomId{0} : ring->first;
}

void RingServer::queue(Ring& ring) {
  if (ring.queued || ring.connection == nullptr) return;
  expect_no_more(ring);
  ring.queued = true;
  ring.used_us = std::max(ring.used_us, least_used_us_);
  ring.place = {ring.used_us, ++queued_};
  backlog_.emplace(ring.place, &ring);
}

// --- turns -------------------------------------------------------------------

void RingServer::stop_reading() { stopping_ = true; }

bool RingServer::unfinished() const {
  return std::any_of(rings_.begin(), rings_.end(), [](const auto& one) {
    const Ring& ring = *one.second;
    if (ring.connection == nullptr || ring.connection->is_frozen()) return false;
    const Outbox& outbox = ring.connection->outbox;
    return ring.mid_request() || ring.mid_reply() || !outbox.empty() || outbox.has_deferred_reply();
  });
}

void RingServer::serve_backlog() {
  if (backlog_.empty()) return;
  const std::size_t share = std::max<std::size_t>(1, kMostTurns / (backlog_.size() + 1));
  std::int64_t now = server_->clock().monotonic_us();
  const std::int64_t until = now + kPassUs;
  const std::size_t most = std::min(backlog_.size(), kRingsPerPass);
  for (std::size_t served = 0; served < most && !backlog_.empty() && now < until; ++served) {
    Ring& ring = *backlog_.begin()->second;
    if (served > 0 && ring.is_slow) break;  // send the other rings' replies first
    backlog_.erase(backlog_.begin());
    ring.queued = false;
    least_used_us_ = ring.used_us;
    turn(ring, share, until);
    const std::int64_t begun = std::exchange(now, server_->clock().monotonic_us());
    ring.used_us += std::max<std::int64_t>(now - begun, 1);
    ring.is_slow = now - begun >= kPassUs / 2 || (ring.open() && ring.connection->ends_long);
    if (ring.open()) finish_turn(ring);  // a request may have detached its own ring
  }
}

void RingServer::turn(Ring& ring, std::size_t budget, std::int64_t until_us) {
  if (may_reconnect(ring)) reconnect(ring);
  write(ring);
  read(ring, budget, until_us);
}

bool RingServer::may_read(const Ring& ring) const {
  return (!stopping_ || ring.mid_request()) && !ring.paused && ring.connection->ready() &&
         ring.session->is_answered() && !ring.connection->is_backed_up();
}

void RingServer::read(Ring& ring, std::size_t budget, std::int64_t until_us) {
  for (bool late = false; budget > 0 && !late && may_read(ring); --budget) {
    protocol::DecodeResult frame;
    const RingInput input = ring.receive(frame);
    note_touched(ring);
    switch (input) {
      case RingInput::kBadIndex:
        freeze(ring, {RingError::kIndex, "invalid request indices"});
        return;
      case RingInput::kTooLong:
        freeze(ring, {RingError::kProtocol, "request payload exceeds 4096 bytes"});
        return;
      case RingInput::kNeedMore:
        if (!ring.has_input()) return;
        break;
      case RingInput::kMessage: {
        if (!ring.session->prepare(*server_, frame)) return;
        ring.session->handle(*server_, frame);
        if (!ring.open()) return;  // the request released its own domain
        late = budget > 1 && server_->clock().monotonic_us() >= until_us;
        break;
      }
    }
  }
}

void RingServer::write(Ring& ring) {
  Connection& connection = *ring.connection;
  ring.session->publish(*server_);
  if (connection.is_frozen() || asks_to_reconnect(ring)) return;
  const RingOutput output = ring.send(connection.outbox);
  ring.session->output_sent();
  note_touched(ring);
  if (output == RingOutput::kBadIndex) {
    freeze(ring, {RingError::kIndex, "invalid reply indices"});
  } else if (output == RingOutput::kMore) {
    queue(ring);
  } else if (connection.is_closing() && connection.outbox.empty() &&
             !connection.outbox.has_deferred_reply()) {
    freeze(ring, {RingError::kProtocol, "unrecoverable connection error"});
  }
}

void RingServer::finish_turn(Ring& ring) {
  const bool wants_turn = may_reconnect(ring) || (may_read(ring) && ring.has_input());
  if (wants_turn) queue(ring);
  const bool unannounced = (may_read(ring) && ring.half_read()) || ring.short_of_room();
  const bool needs_poll = unannounced || ring.connection->outbox.has_deferred_reply();
  if (needs_poll && !ring.queued && !ring.connection->is_frozen()) expect(ring);
  if (ring.queued || !ring.masked) return;
  VXS_CRASH_POINT("event-served");
  ring.masked = false;
  if (ring.port) hypervisor_.unmask(*ring.port);
}

void RingServer::expect(Ring& ring) {
  if (ring.look_at_us) return;
  const std::int64_t delay = kFirstLookUs << std::min(ring.looks, kMaxDoublings);
  ring.look_at_us = server_->clock().monotonic_us() + delay;
  ++ring.looks;
  expected_.emplace(*ring.look_at_us, &ring);
  hurry();
}

void RingServer::expect_no_more(Ring& ring) {
  if (!ring.look_at_us) return;
  expected_.erase({*ring.look_at_us, &ring});
  ring.look_at_us.reset();
}

void RingServer::hurry() {
  if (expected_.empty()) return;
  const std::int64_t next = expected_.begin()->first;
  if (hurry_at_us_ && *hurry_at_us_ <= next) return;  // the timer is already armed early enough
  hurry_at_us_ = next;
  hurry_.enable_after(std::max<std::int64_t>(next - server_->clock().monotonic_us(), 0));
}

void RingServer::look_at_expected() {
  hurry_at_us_.reset();
  const std::int64_t now = server_->clock().monotonic_us();
  while (!expected_.empty() && expected_.begin()->first <= now) {
    Ring& ring = *expected_.begin()->second;
    expect_no_more(ring);
    queue(ring);
  }
  hurry();
}

// --- reconnection, outages and handover --------------------------------------

bool RingServer::asks_to_reconnect(const Ring& ring) const {
  return ring.connection->has_feature(kFeatureReconnect) &&
         ring.page().connection() == protocol::kRingReconnect;
}

bool RingServer::may_reconnect(const Ring& ring) const {
  return asks_to_reconnect(ring) && ring.connection->may_reset();
}

void RingServer::reconnect(Ring& ring) {
  server_->reset_ring(*ring.connection);
  begin_anew(ring);
  notify(ring);
}

void RingServer::freeze(Ring& ring, const Offence& offence) {
  if (ring.connection->has_feature(kFeatureError)) {
    ring.page().set_error(static_cast<std::uint32_t>(offence.error));
  }
  server_->freeze(*ring.connection);
  outages_[ring.domid()] = {
      .frozen = true, .since_us = server_->clock().wall_us(), .cause = std::string(offence.what)};
  ring.session->begin_anew(*server_);
  notify(ring);
  warn(ring.domid(), fmt::format("{}; ring disabled until the domain reconnects or is reintroduced",
                                 offence.what));
}

void RingServer::record_attach_failure(DomId domid, std::string cause) {
  Outage& outage = outages_[domid];
  if (outage.since_us == 0) outage.since_us = server_->clock().wall_us();
  outage.cause = std::move(cause);
}

std::optional<RingServer::Outage> RingServer::outage(DomId domid) const {
  const Ring* const ring = find(domid);
  const bool attached = ring != nullptr && ring->connection != nullptr;
  if (attached && !ring->connection->is_frozen()) return std::nullopt;
  if (const auto known = outages_.find(domid); known != outages_.end()) return known->second;
  // The failure occurred in a previous process.
  return Outage{.frozen = attached,
                .since_us = started_us_,
                .cause = attached ? "protocol violation before the daemon last restarted"
                                  : "unknown event channel"};
}

std::vector<store::migration::LiveConnection> RingServer::hand_over(std::uint32_t features) {
  std::vector<store::migration::LiveConnection> live;
  for (const auto& [domid, ring] : rings_) {
    if (ring->port && std::exchange(ring->masked, false)) hypervisor_.unmask(*ring->port);
    if (ring->connection == nullptr) continue;
    ring->page().set_features(ring->page().features() & features);
    const SessionSlot& slot = ring->session->slot();
    live.push_back({.id = ring->connection->id(),
                    .ring = domid,
                    .local_port = ring->port.value_or(0),
                    .input = std::string(slot.input(slot.progress().in_begin)),
                    .output = std::string(ring->connection->outbox.sendable()),
                    .partial = static_cast<std::uint16_t>(ring->frame_left())});
  }
  if (virq_) hypervisor_.unbind(*std::exchange(virq_, std::nullopt));
  return live;
}

// --- output ------------------------------------------------------------------

void RingServer::flush() {
  gone_.clear();
  server_->delivery().take_dirty_rings(dirty_);
  for (const Connection* connection : dirty_) {
    const auto found = by_connection_.find(connection);
    if (found == by_connection_.end()) {
      // Publish the events of an unattached ring so that they survive a restart.
      const auto waiting = waiting_.find(connection->caller().domid);
      if (waiting != waiting_.end()) waiting->second.session->publish(*server_);
      continue;
    }
    Ring& ring = *found->second;
    write(ring);
    finish_turn(ring);
  }
  for (Ring* ring : touched_) {
    ring->listed = false;
    if (std::exchange(ring->touched, false)) notify(*ring);
  }
  touched_.clear();
}

void RingServer::note_touched(Ring& ring) {
  if (!ring.touched) return;
  ring.looks = 0;
  if (ring.listed) return;
  ring.listed = true;
  touched_.push_back(&ring);
}

void RingServer::notify(Ring& ring) {
  if (ring.port) hypervisor_.notify(*ring.port);
}

void RingServer::warn(DomId domid, std::string_view sentence) {
  const auto line = limiter_.line(domid, logging::RateLimiter::at(server_->clock().monotonic_us()),
                                  fmt::format("dom{}: {}", domid, sentence));
  if (line) server_->observer().warn(*line);
}

}  // namespace vxs::daemon
