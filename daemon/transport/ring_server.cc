#include "daemon/transport/ring_server.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstring>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "store/base/crash_point.hh"
#include "store/base/error_text.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

/// Request budget that is divided among the rings in the backlog to size each turn.
constexpr std::size_t kRequestBudget = 16;
/// Maximum number of rings that get a turn in one loop iteration.
constexpr std::size_t kRingsPerIteration = 8;
/// Time slice for rings in one loop iteration. No new turn starts after it has elapsed, although a
/// single guest request may take twice as long.
constexpr std::int64_t kTimeSliceUs = 200;
/// Maximum number of pending ports read per loop iteration, so that an event storm cannot delay
/// guests that have requests.
constexpr std::size_t kEventsPerIteration = 64;
/// The daemon calls scan() often enough to check every ring in this time (A27).
constexpr int kScanSeconds = 20;

/// A ring whose guest may make progress without signalling is first polled after 0.25 ms. The
/// interval doubles after each poll without progress, up to about one second.
constexpr std::int64_t kInitialPollDelayUs = 250;
constexpr unsigned kMaxDoublings = 12;

/// Returns whether an error from bind_interdomain() means that the domain has no such unbound port.
bool is_missing_port(int code) { return code == EINVAL || code == ESRCH || code == ENOENT; }

/// Returns whether any of the page fields that a daemon writes is non-zero.
bool was_served(protocol::RingPageView page) {
  return page.features() != 0 || page.load(protocol::kRingReqCons) != 0 ||
         page.load(protocol::kRingRspProd) != 0;
}

/// Returns the watch events contained in `frames`.
std::string extract_watch_events(std::string_view frames) {
  std::string events;
  while (true) {
    const auto frame = protocol::decode_frame(frames);
    if (frame.status != protocol::DecodeStatus::kFrame) return events;
    if (frame.header.type == static_cast<std::uint32_t>(protocol::MessageType::kWatchEvent)) {
      events.append(frames.substr(0, frame.consumed));
    }
    frames.remove_prefix(frame.consumed);
  }
}

}  // namespace

RingServer::RingServer(EventLoop& loop, Hypervisor& hypervisor)
    : loop_(loop), hypervisor_(hypervisor) {}

RingServer::~RingServer() {
  if (!owns_ports_) return;
  for (const auto& [port, ring] : by_port_) hypervisor_.unbind(port);
  if (virq_) hypervisor_.unbind(*virq_);
}

void RingServer::start(Server& server, const RecoveryContext& recovered) {
  server_ = &server;
  recovered_.emplace(recovered);
  started_us_ = server.clock().wall_us();
  events_ = loop_.readable(hypervisor_.event_fd(), [this] { on_events(); });
  events_.enable();
  poll_timer_ = loop_.timer([this] { poll_due_rings(); });
  virq_timer_ = loop_.timer([this] { on_events(); });
}

HypervisorResult<void> RingServer::watch_domains(std::function<void()> on_change) {
  const auto port = VXS_TRY(hypervisor_.bind_domain_exception());
  virq_ = port;
  domains_changed_ = std::move(on_change);
  // Check now, because Xen does not report changes from before the VIRQ was bound.
  domains_changed_();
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

Result<Port, AttachError> RingServer::attach(DomId domid, Port remote_port, bool honour_page_port) {
  if (find(domid) != nullptr) return tl::unexpected(AttachError{.code = EBUSY});
  Sessions& sessions = recovered_->sessions;
  if (!waiting_sessions_.contains(domid) &&
      !sessions.has_slot_for(domid, server_->domains().served_from_startup(domid))) {
    const SessionArea& area = sessions.area();
    warn(domid,
         hinted(fmt::format(
                    "cannot attach its ring: no free connection slot ({} of {} ring slots in use, "
                    "socket clients: {}, total slots: {})",
                    area.ring_count(), area.ring_limit(), area.open_count() - area.ring_count(),
                    area.slot_count()),
                fmt::format("shut down or migrate a domain{}, then start this domain again",
                            area.ring_count() < area.ring_limit() ? " or close clients" : "")));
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
    const Port page_port = protocol::RingPageView((*page)->bytes()).evtchn_port();
    if (page_port != 0) remote_port = page_port;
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
    // The previous daemon rewrote the feature bits at its clean shutdown. If the page is zeroed
    // now, it belongs to a new domain.
    const auto waiting = waiting_sessions_.find(domid);
    const bool saved_with_features =
        waiting == waiting_sessions_.end()
            ? recovered_->sessions.was_saved_with_feature(domid, kFeatureReconnect)
            : waiting->second.from_checkpoint &&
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

HypervisorResult<Port> RingServer::attach_store_ring(DomId domid) {
  if (find(domid) != nullptr) return tl::unexpected(EBUSY);
  auto store_ring = hypervisor_.map_local_ring();
  if (!store_ring) {
    record_attach_failure(domid, fmt::format("cannot map the ring page or read its port: {}",
                                             std::strerror(store_ring.error())));
    return tl::unexpected(store_ring.error());
  }
  return add(domid, std::move(store_ring->page), store_ring->remote_port);
}

void RingServer::serve(DomId domid, Connection& connection, StartMode mode) {
  Ring* const ring = find(domid);
  if (ring == nullptr) return;
  by_connection_.erase(ring->connection);
  ring->connection = &connection;
  const auto needs_reset = open_session(*ring, mode);
  if (!needs_reset) {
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
  page.set_features(mode == StartMode::kFresh ? features : page.features() | features);
  if (server_->is_disabled_for_crashes(connection)) {
    disable_for_crashes(*ring);
  } else if (*needs_reset) {
    reset_ring(*ring);
  } else {
    // If the page already reports a ring violation to the guest, keep the ring disabled (A17).
    const auto error = static_cast<RingError>(page.error());
    const bool violation_reported = connection.has_feature(kFeatureError) &&
                                    (error == RingError::kIndex || error == RingError::kProtocol);
    if (violation_reported) server_->disable_ring(connection);
    if (resumed_) resume(*ring);
  }
  notify(*ring);
  queue(*ring);
}

void RingServer::reset_ring(Ring& ring) {
  const auto page = ring.page();
  VXS_CRASH_POINT("ring-reset-recorded");
  ring.session->reset_state(*server_);
  VXS_CRASH_POINT("ring-reset-slot");
  ring.reset_streams();
  VXS_CRASH_POINT("ring-reset-page");
  if (page.error() != 0) page.set_error(0);
  // After this store, a restart no longer repeats the reset.
  ring.session->slot().set_ring_reset_seq(server_->journal().last_seq());
  VXS_CRASH_POINT("ring-reset-begun");
  // This must come last, because the guest resumes as soon as it sees the change (A20, A21).
  if (page.connection() == protocol::kRingReconnect) page.set_connection(protocol::kRingConnected);
}

void RingServer::unbind(Ring& ring) {
  ring.masked = false;
  if (!ring.port) return;
  const Port port = *std::exchange(ring.port, std::nullopt);
  by_port_.erase(port);
  std::erase(unmask_list_, port);  // the next binding may get the same number
  hypervisor_.unbind(port);
}

void RingServer::reintroduce(DomId domid, Port remote_port) {
  Ring* const ring = find(domid);
  if (ring == nullptr || ring->connection == nullptr) return;
  unbind(*ring);
  const auto port = hypervisor_.bind_interdomain(domid, remote_port);
  if (port) {
    ring->port = *port;
    by_port_.insert_or_assign(*port, ring);
  } else {
    warn(domid, fmt::format("cannot bind event channel {}: {}; polling the ring every {} s until "
                            "the domain is reintroduced",
                            remote_port, std::strerror(port.error()), kScanSeconds));
  }
  if (!ring->connection->is_disabled()) reset(domid);
}

void RingServer::reset(DomId domid) {
  if (const auto waiting = waiting_sessions_.find(domid); waiting != waiting_sessions_.end())
    waiting->second.needs_reset = true;
  Ring* const ring = find(domid);
  if (ring == nullptr || ring->connection == nullptr) return;
  ring->page().set_features(ring->page().features() | ring->connection->peer().features);
  reset_ring(*ring);
  notify(*ring);
  queue(*ring);
}

void RingServer::detach(DomId domid) {
  outages_.erase(domid);
  const auto found = rings_.find(domid);
  if (const auto waiting = waiting_sessions_.extract(domid))
    close_session(*waiting.mapped().session);
  if (found == rings_.end()) {
    recovered_->sessions.close_unclaimed_rings(
        [domid](const SessionSlot& slot) { return slot.peer().domid != domid; });
    return;
  }
  Ring& ring = *found->second;
  by_connection_.erase(ring.connection);
  ring.connection = nullptr;
  if (ring.queued) {
    std::erase_if(backlog_, [&ring](const Turn& turn) { return turn.ring == &ring; });
    std::ranges::make_heap(backlog_, Turn::Later());
  }
  if (ring.in_notify_list) std::erase(notify_list_, &ring);
  cancel_poll(ring);
  unbind(ring);
  if (ring.session) close_session(*ring.session);
  ring.close();
  detached_.push_back(std::move(found->second));
  rings_.erase(found);
  limiter_.remove(domid);
}

void RingServer::set_throttled(DomId domid, bool throttled) {
  Ring* const ring = find(domid);
  if (ring == nullptr) return;
  ring->throttled = throttled;
  if (!throttled) queue(*ring);
}

// --- events ------------------------------------------------------------------

bool RingServer::read_events() {
  std::array<Port, kEventsPerIteration> ports;
  const auto count = hypervisor_.read_pending(ports);
  if (!count) {  // events were lost
    if (virq_) handle_event(*virq_);
    for (const auto& [port, ring] : by_port_) handle_event(port);
    return false;
  }
  for (const Port port : std::span(ports).first(*count)) handle_event(port);
  return count == ports.size();
}

void RingServer::handle_event(Port port) {
  if (port == virq_) {
    VXS_CRASH_POINT("domain-event-pending");
    hypervisor_.unmask({&port, 1});
    virq_pending_ = true;
    return;
  }
  const auto found = by_port_.find(port);
  if (found == by_port_.end()) return;  // already unbound, or not attached yet
  VXS_CRASH_POINT("event-pending");
  found->second->masked = true;
  queue(*found->second);
}

void RingServer::unmask_ports() {
  if (unmask_list_.empty()) return;
  hypervisor_.unmask(unmask_list_);
  unmask_list_.clear();
}

void RingServer::on_events() {
  read_events();
  if (std::exchange(virq_pending_, false) && domains_changed_) domains_changed_();
}

bool RingServer::domain_exception_pending() {
  if (!virq_) return true;
  // This loop terminates because a ring's port stays masked once it has been read.
  while (!virq_pending_ && read_events()) {
  }
  if (virq_pending_) virq_timer_.enable_after(0);
  return virq_pending_;
}

void RingServer::scan(std::size_t count) {
  auto ring = rings_.lower_bound(next_scan_);
  for (std::size_t remaining = std::min(count, rings_.size()); remaining > 0; --remaining) {
    if (ring == rings_.end()) ring = rings_.begin();
    Ring& next = *ring->second;
    if (next.connection != nullptr &&
        (next.has_input() || !next.connection->outbox.empty() || reconnect_requested(next))) {
      queue(next);
    }
    ++ring;
  }
  next_scan_ = ring == rings_.end() ? DomId{0} : ring->first;
}

void RingServer::queue(Ring& ring) {
  if (ring.queued || ring.connection == nullptr) return;
  cancel_poll(ring);
  ring.queued = true;
  ring.used_us = std::max(ring.used_us, min_used_us_);
  backlog_.push_back({.order = {ring.used_us, ++queue_counter_}, .ring = &ring});
  std::ranges::push_heap(backlog_, Turn::Later());
}

// --- turns -------------------------------------------------------------------

void RingServer::stop_reading() { stopping_ = true; }

bool RingServer::has_pending_io() const {
  return std::any_of(rings_.begin(), rings_.end(), [](const auto& entry) {
    const Ring& ring = *entry.second;
    if (ring.connection == nullptr || ring.connection->is_disabled()) return false;
    const Outbox& outbox = ring.connection->outbox;
    return ring.mid_request() || ring.mid_reply() || !outbox.empty() || outbox.has_deferred_reply();
  });
}

void RingServer::serve_backlog() {
  if (backlog_.empty()) return;
  const std::size_t budget = std::max<std::size_t>(1, kRequestBudget / (backlog_.size() + 1));
  std::int64_t now = server_->clock().monotonic_us();
  const std::int64_t deadline = now + kTimeSliceUs;
  const std::size_t max_rings = std::min(backlog_.size(), kRingsPerIteration);
  for (std::size_t served = 0; served < max_rings && !backlog_.empty() && now < deadline;
       ++served) {
    Ring& ring = *backlog_.front().ring;
    if (served > 0 && ring.is_slow) break;  // send the other rings' replies first
    std::ranges::pop_heap(backlog_, Turn::Later());
    backlog_.pop_back();
    ring.queued = false;
    min_used_us_ = ring.used_us;
    work_for(*ring.connection, Work::kServing, [&] { run_turn(ring, budget, deadline); });
    const std::int64_t turn_start = std::exchange(now, server_->clock().monotonic_us());
    ring.used_us += std::max<std::int64_t>(now - turn_start, 1);
    ring.is_slow = now - turn_start >= kTimeSliceUs / 2 ||
                   (ring.open() && ring.connection->large_commit_pending);
    if (ring.open()) finish_turn(ring);  // a request may have detached its own ring
  }
}

void RingServer::run_turn(Ring& ring, std::size_t budget, std::int64_t deadline_us) {
  if (may_reconnect(ring)) reconnect(ring);
  const Connection& connection = *ring.connection;
  const bool has_output =
      !connection.outbox.empty() || connection.outbox.has_deferred_reply() || ring.needs_space();
  if (has_output || !connection.is_open()) write(ring);
  read(ring, budget, deadline_us);
}

bool RingServer::may_read(const Ring& ring) const {
  return (!stopping_ || ring.mid_request()) && !ring.throttled && ring.connection->ready() &&
         ring.session->is_reply_released() && !ring.connection->is_backed_up();
}

void RingServer::read(Ring& ring, std::size_t budget, std::int64_t deadline_us) {
  for (bool past_deadline = false; budget > 0 && !past_deadline && may_read(ring); --budget) {
    protocol::DecodeResult frame;
    const RingInput input = ring.receive(frame);
    schedule_notify(ring);
    switch (input) {
      case RingInput::kBadIndex:
        disable_ring(ring, {RingError::kIndex, "invalid request indices"});
        return;
      case RingInput::kTooLong:
        disable_ring(ring, {RingError::kProtocol, "request payload exceeds 4096 bytes",
                            protocol::ErrorCode::k2big});
        return;
      case RingInput::kNeedMore:
        if (!ring.has_input()) return;
        break;
      case RingInput::kMessage: {
        if (!ring.session->prepare(*server_, frame)) return;
        ring.session->handle(*server_, frame);
        if (!ring.open()) return;  // the request released its own domain
        past_deadline = budget > 1 && server_->clock().monotonic_us() >= deadline_us;
        break;
      }
    }
  }
}

void RingServer::write(Ring& ring) {
  Connection& connection = *ring.connection;
  ring.session->publish(*server_);
  if (connection.is_disabled() || reconnect_requested(ring)) return;
  const RingOutput output = ring.send(connection.outbox);
  ring.session->output_sent();
  schedule_notify(ring);
  if (output == RingOutput::kBadIndex) {
    disable_ring(ring, {RingError::kIndex, "invalid reply indices"});
  } else if (output == RingOutput::kMore) {
    queue(ring);
  } else if (connection.is_closing() && connection.outbox.empty() &&
             !connection.outbox.has_deferred_reply()) {
    disable_ring(
        ring, {RingError::kProtocol, "unrecoverable connection error", protocol::ErrorCode::kIo});
  }
}

void RingServer::finish_turn(Ring& ring) {
  const bool needs_turn = may_reconnect(ring) || (ring.has_input() && may_read(ring));
  if (needs_turn) queue(ring);
  const bool may_miss_signal =
      (ring.has_incomplete_request() && may_read(ring)) || ring.needs_space();
  const bool needs_poll = may_miss_signal || ring.connection->outbox.has_deferred_reply();
  // The journal's limit can end without set_throttled(): if the ring stays throttled for another
  // reason, or if the limit began and ended between two checks of the accounts.
  const bool awaits_journal = !ring.connection->may_reset() &&
                              (reconnect_requested(ring) || (!ring.throttled && ring.has_input()));
  if (!ring.queued && (awaits_journal || (needs_poll && !ring.connection->is_disabled())))
    schedule_poll(ring);
  if (ring.queued || !ring.masked) return;
  VXS_CRASH_POINT("event-served");
  ring.masked = false;
  if (ring.port) unmask_list_.push_back(*ring.port);
}

void RingServer::schedule_poll(Ring& ring) {
  if (ring.poll_at_us) return;
  const std::int64_t delay = kInitialPollDelayUs << std::min(ring.poll_count, kMaxDoublings);
  ring.poll_at_us = server_->clock().monotonic_us() + delay;
  ++ring.poll_count;
  poll_queue_.emplace(*ring.poll_at_us, &ring);
  arm_poll_timer();
}

void RingServer::cancel_poll(Ring& ring) {
  if (!ring.poll_at_us) return;
  poll_queue_.erase({*ring.poll_at_us, &ring});
  ring.poll_at_us.reset();
}

void RingServer::arm_poll_timer() {
  if (poll_queue_.empty()) return;
  const std::int64_t next = poll_queue_.begin()->first;
  if (poll_timer_due_us_ && *poll_timer_due_us_ <= next)
    return;  // the timer is already armed early enough
  poll_timer_due_us_ = next;
  poll_timer_.enable_after(std::max<std::int64_t>(next - server_->clock().monotonic_us(), 0));
}

void RingServer::poll_due_rings() {
  poll_timer_due_us_.reset();
  const std::int64_t now = server_->clock().monotonic_us();
  while (!poll_queue_.empty() && poll_queue_.begin()->first <= now) {
    Ring& ring = *poll_queue_.begin()->second;
    cancel_poll(ring);
    queue(ring);
  }
  arm_poll_timer();
}

// --- reconnection, outages and handover --------------------------------------

bool RingServer::reconnect_requested(const Ring& ring) const {
  return ring.connection->has_feature(kFeatureReconnect) &&
         ring.page().connection() == protocol::kRingReconnect;
}

bool RingServer::may_reconnect(const Ring& ring) const {
  return reconnect_requested(ring) && ring.connection->may_reset() &&
         !server_->is_disabled_for_crashes(*ring.connection);
}

void RingServer::reconnect(Ring& ring) {
  server_->reset_ring(*ring.connection);
  reset_ring(ring);
  notify(ring);
}

void RingServer::disable_ring(Ring& ring, const RingViolation& violation) {
  if (ring.connection->has_feature(kFeatureError)) {
    ring.page().set_error(static_cast<std::uint32_t>(violation.error));
  }
  server_->disable_ring(*ring.connection, violation.reason);
  outages_[ring.domid()] = {.disabled = true,
                            .since_us = server_->clock().wall_us(),
                            .cause = std::string(violation.description)};
  ring.session->reset_state(*server_);
  notify(ring);
  warn(ring.domid(), fmt::format("{}; ring disabled until the domain reconnects or is reintroduced",
                                 violation.description));
}

void RingServer::disable_for_crashes(Ring& ring) {
  Connection& connection = *ring.connection;
  Session& session = *ring.session;
  // Beyond the limit, this attempt to reply may have caused the last crash.
  const bool may_reply = connection.is_open() && !ring.restore_failed &&
                         server_->crashes().count(ring.domid()) == CrashLedger::kLimit;
  if (std::exchange(ring.needs_resume, false) && may_reply) {
    session.reply_to_executed(*server_, recovered_->report.executed_requests);
    if (session.has_poison_request()) session.handle(*server_, session.next_frame());
    session.publish(*server_);
    (void)ring.send(connection.outbox);
  }
  if (connection.has_feature(kFeatureError))
    ring.page().set_error(static_cast<std::uint32_t>(RingError::kProtocol));
  server_->disable_ring(connection);
  connection.outbox.clear();
  session.reset_state(*server_);
  ring.restore_failed = false;
}

void RingServer::record_attach_failure(DomId domid, std::string cause) {
  Outage& outage = outages_[domid];
  if (outage.since_us == 0) outage.since_us = server_->clock().wall_us();
  outage.cause = std::move(cause);
}

std::optional<RingServer::Outage> RingServer::outage(DomId domid) const {
  const Ring* const ring = find(domid);
  const bool attached = ring != nullptr && ring->connection != nullptr;
  if (attached && !ring->connection->is_disabled()) return std::nullopt;
  if (const auto recorded = outages_.find(domid); recorded != outages_.end())
    return recorded->second;
  // The failure occurred in a previous process.
  return Outage{.disabled = attached,
                .since_us = started_us_,
                .cause = attached ? "protocol violation before the daemon last restarted"
                                  : "unknown event channel"};
}

std::vector<store::migration::LiveConnection> RingServer::hand_over(std::uint32_t features) {
  std::vector<store::migration::LiveConnection> live;
  for (const auto& [domid, ring] : rings_) {
    if (ring->port && std::exchange(ring->masked, false)) unmask_list_.push_back(*ring->port);
    if (ring->connection == nullptr) continue;
    ring->page().set_features(ring->page().features() & features);
    const SessionSlot& slot = ring->session->slot();
    const std::string_view output = ring->connection->outbox.sendable();
    // A ring that was disabled in the middle of a reply has discarded the rest.
    const std::size_t partial = std::min(ring->frame_remaining(), output.size());
    live.push_back({.id = ring->connection->id(),
                    .ring = domid,
                    .local_port = ring->port.value_or(0),
                    .input = std::string(slot.input(slot.progress().in_begin)),
                    .output = std::string(output),
                    .partial = static_cast<std::uint16_t>(partial)});
  }
  unmask_ports();
  if (virq_) hypervisor_.unbind(*std::exchange(virq_, std::nullopt));
  return live;
}

// --- output ------------------------------------------------------------------

void RingServer::flush() {
  detached_.clear();
  server_->delivery().take_dirty_rings(dirty_);
  for (const Connection* connection : dirty_) {
    const auto found = by_connection_.find(connection);
    if (found == by_connection_.end()) {
      // Publish the events of an unattached ring so that they survive a restart.
      const auto waiting = waiting_sessions_.find(connection->caller().domid);
      if (waiting != waiting_sessions_.end()) waiting->second.session->publish(*server_);
      continue;
    }
    Ring& ring = *found->second;
    work_for(*connection, Work::kServing, [&] { write(ring); });
    finish_turn(ring);
  }
  unmask_ports();
  for (Ring* ring : notify_list_) {
    ring->in_notify_list = false;
    if (std::exchange(ring->needs_notify, false)) notify(*ring);
  }
  notify_list_.clear();
}

void RingServer::schedule_notify(Ring& ring) {
  if (!ring.needs_notify) return;
  ring.poll_count = 0;
  if (ring.in_notify_list) return;
  ring.in_notify_list = true;
  notify_list_.push_back(&ring);
}

void RingServer::notify(Ring& ring) {
  if (ring.port) hypervisor_.notify(*ring.port);
}

void RingServer::warn(DomId domid, std::string_view message) {
  const auto line =
      limiter_.filter(domid, logging::RateLimiter::to_time_point(server_->clock().monotonic_us()),
                      fmt::format("dom{}: {}", domid, message));
  if (line) server_->observer().warn(*line);
}

// --- Creating and resuming sessions -----------------------------------------

SessionSlot* RingServer::add_slot(const Connection& connection, Seq reset_seq) {
  // Leave the features at 0 until open_session(), because was_replaced() assumes that the features
  // in the slot have also been written to the page.
  Connection::Peer peer = connection.peer();
  peer.features = 0;
  SessionSlot* const slot = recovered_->sessions.add_ring(
      peer, reset_seq, server_->domains().served_from_startup(peer.caller.domid));
  if (slot != nullptr) slot->set_next_tx(connection.next_tx);
  return slot;
}

std::optional<RingServer::WaitingSession> RingServer::take_session(Connection& connection,
                                                                   StartMode mode) {
  Sessions& sessions = recovered_->sessions;
  SessionSlot* slot = sessions.take_ring(connection.id(), connection.caller().domid);
  if (slot != nullptr && server_->is_disabled_for_crashes(connection) &&
      server_->crashes().is_abandoned(connection.caller().domid, Work::kSession)) {
    sessions.close_ring(*std::exchange(slot, nullptr));
  }
  const bool inherited = slot != nullptr;
  const Seq reset_seq = recovered_->resets.take(connection.id());
  const bool reset =
      mode == StartMode::kFresh || reset_seq > (inherited ? slot->ring_reset_seq() : 0);
  if (inherited) {
    const auto executed = recovered_->report.executed_requests.find(connection.id());
    // Never reuse a request ordinal, because recovery uses it to identify the request that was
    // executed before a crash.
    const bool skip_executed = reset && executed != recovered_->report.executed_requests.end();
    const std::uint64_t handled = slot->progress().handled;
    connection.ordinal = skip_executed ? std::max(handled, executed->second.ordinal) : handled;
    connection.next_tx = slot->next_tx();
  } else {
    slot = add_slot(connection, reset ? Seq{0} : server_->log().released_seq());
    if (slot == nullptr) return std::nullopt;
  }
  const std::int64_t now = server_->clock().monotonic_us();
  if (connection.account) connection.account->restore_credits(slot->credit_refill_time(), now);
  auto session = std::make_unique<Session>(sessions, *slot);
  session->attach(connection, now);
  return WaitingSession{.connection = &connection,
                        .session = std::move(session),
                        .needs_reset = reset,
                        .needs_resume = inherited && !reset,
                        .from_checkpoint = inherited && sessions.restored_from_checkpoint()};
}

void RingServer::buffer_output(DomId domid, Connection& connection) {
  if (waiting_sessions_.contains(domid)) return;
  auto waiting = take_session(connection, StartMode::kResumed);
  if (!waiting) return;
  if (waiting->needs_reset) {
    waiting->session->slot().finish_send(0);
    connection.outbox.clear();
    waiting->session->reset_state(*server_);
  }
  waiting_sessions_.emplace(domid, std::move(*waiting));
}

std::optional<bool> RingServer::open_session(Ring& ring, StartMode mode) {
  Connection& connection = *ring.connection;
  auto waiting = waiting_sessions_.extract(ring.domid());
  auto opened = waiting ? std::move(waiting.mapped()) : take_session(connection, mode);
  if (!opened) return std::nullopt;
  ring.session = std::move(opened->session);
  ring.needs_resume = opened->needs_resume;
  const bool reset = opened->needs_reset || mode == StartMode::kFresh;
  if (reset) {
    ring.session->slot().finish_send(0);
    connection.outbox.clear();
  } else {
    // If a ring index has moved since the session was saved, another process has used the ring and
    // the saved session is stale.
    const SessionSlot& saved = ring.session->slot();
    const bool stale =
        opened->from_checkpoint && (saved.req_cons() != ring.page().load(protocol::kRingReqCons) ||
                                    saved.rsp_prod() != ring.page().load(protocol::kRingRspProd));
    if (stale && !replace_session(ring)) return std::nullopt;
    ring.restore_failed = !ring.restore_indices();
    connection.outbox.discard(ring.session->slot().sent() - connection.outbox.position());
    ring.restore_partial_reply();
  }
  ring.session->slot().set_features(connection.peer().features);
  return reset;
}

bool RingServer::replace_session(Ring& ring) {
  Connection& connection = *ring.connection;
  const SessionSlot& old_slot = ring.session->slot();
  const std::uint32_t credit_refill_time = old_slot.credit_refill_time();
  const std::string events = extract_watch_events(
      old_slot.output().view(connection.outbox.frame_begin(), connection.outbox.end()));
  server_->drop_branches(connection);
  close_session(*std::exchange(ring.session, nullptr));
  ring.needs_resume = false;
  connection.ordinal = 0;
  connection.next_tx = server_->unused_tx_id();
  SessionSlot* const slot = add_slot(connection, server_->log().released_seq());
  if (slot == nullptr) return false;
  slot->set_credit_refill_time(credit_refill_time);
  if (!slot->output().append(events))
    server_->delivery().backpressure().record_out_of_memory(connection);
  ring.session = std::make_unique<Session>(recovered_->sessions, *slot);
  ring.session->attach(connection, server_->clock().monotonic_us());
  ring.session->publish(*server_);
  return true;
}

void RingServer::resume() {
  resumed_ = true;
  for (const auto& [domid, ring] : rings_) {
    if (ring->needs_resume) resume(*ring);
  }
  for (auto& [domid, waiting] : waiting_sessions_) {
    if (std::exchange(waiting.needs_resume, false)) {
      resume_session(*waiting.connection, *waiting.session);
    }
  }
  recovered_->sessions.close_unclaimed_rings();
}

void RingServer::resume(Ring& ring) {
  const bool needs_resume = std::exchange(ring.needs_resume, false);
  if (ring.restore_failed && !reconnect_requested(ring)) {
    disable_ring(
        ring, {RingError::kIndex, "the guest modified rsp_prod while the daemon was not running"});
    return;
  }
  if (needs_resume) resume_session(*ring.connection, *ring.session);
  queue(ring);
}

void RingServer::resume_session(Connection& connection, Session& session) {
  if (session.slot().ring_reset_seq() > recovered_->report.last_seq &&
      !server_->is_disabled_for_crashes(connection)) {
    // The ring was reset, but the journal record of the reset was not durable and has been lost.
    // The contents of the slot date from after the reset.
    if (connection.is_disabled()) connection.reopen();
    server_->force_record_state(
        store::ConnectionReset{.connection = connection.id(), .ring_disabled = false});
    session.slot().set_ring_reset_seq(server_->journal().last_seq());
  }
  if (connection.is_disabled()) {
    connection.outbox.clear();
    session.reset_state(*server_);
  } else {
    work_for(connection, Work::kSession, [&] {
      server_->resume_session(connection, session.preserved_state());
      session.reply_to_executed(*server_, recovered_->report.executed_requests);
      session.publish(*server_);
    });
  }
}

void RingServer::close_session(Session& session) {
  if (session.attached()) session.detach();
  recovered_->sessions.close_ring(session.slot());
}

void RingServer::record_indices() {
  for (const auto& [domid, ring] : rings_) {
    if (!ring->session) continue;
    const auto page = ring->page();
    page.set_features(page.features() | ring->session->slot().peer().features);
    ring->session->slot().set_ring_indices(page.load(protocol::kRingReqCons),
                                           page.load(protocol::kRingRspProd));
  }
}

void RingServer::save_credit_deficit(DomId domid, std::uint32_t credit_refill_time) {
  const Ring* const ring = find(domid);
  if (ring != nullptr && ring->session)
    ring->session->slot().set_credit_refill_time(credit_refill_time);
}

void RingServer::reset_recorded(DomId domid, Seq seq) {
  const Ring* const ring = find(domid);
  if (ring != nullptr && ring->session) ring->session->slot().set_ring_reset_seq(seq);
}

}  // namespace vxs::daemon
