#include "tests/fuzz/core/host.hh"

#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include "store/base/crash_point.hh"
#include "store/xen/uuid.hh"
#include "tests/fuzz/core/audit.hh"

namespace vxs::fuzz {

Host::Host(const HostOptions& options) : options_(options) {
  spdlog::set_level(spdlog::level::off);
  enabled_switches_ =
      options.has_small_limits ? 0xff : static_cast<std::uint8_t>(logging::TraceSwitch::kIo);
  conditions_.keeps_orphans = options.keeps_orphans;
  conditions_.has_small_limits = options.has_small_limits;
  machine_.xen.host_port = kStorePort;
  current_ = this;
#ifdef VXS_FUZZ
  crash_point_hook = [](const char* name) { current_->crash_point(name); };
#endif
  create_domain(0);
  start_daemon();
}

Host::~Host() {
  conditions_.may_crash = false;
  while (!processes_.empty()) processes_.pop_back();
}

protocol::RingPageView Host::page(DomId domid) {
  return protocol::RingPageView(machine_.xen.at(domid).page->bytes.data());
}

Client* Host::find_client(ConnectionId id) {
  const auto found = std::ranges::find(clients_, id, &Client::id);
  return found == clients_.end() ? nullptr : &*found;
}

// --- running -----------------------------------------------------------------

bool Host::exchange(unsigned index) {
  Client& client = clients_[index];
  const daemon::Connection* const connection = daemon().server().find_connection(client.id());
  if (connection == nullptr || connection->unattached) return false;
  bool has_moved = false;
  if (index > kGuests) {
    has_moved = client.exchange(model_);
  } else {
    const auto domid = static_cast<DomId>(index);
    const protocol::RingPageView ring = page(domid);
    // A crash can interrupt a reset after its record.
    if (client.is_checked() && ring.connection() == protocol::kRingReconnect) return false;
    const std::uint32_t written = ring.load(protocol::kRingReqProd);
    const std::uint32_t read = ring.load(protocol::kRingRspCons);
    const bool was_empty = written == ring.load(protocol::kRingReqCons);
    const bool was_full = ring.load(protocol::kRingRspProd) - read >= protocol::kRingSize;
    has_moved = client.exchange(model_);
    const bool must_signal = (was_empty && written != ring.load(protocol::kRingReqProd)) ||
                             (was_full && read != ring.load(protocol::kRingRspCons));
    if ((options_.has_quiet_guests ? must_signal : has_moved) && !loses_signals_)
      machine_.xen.signal(domid, kStorePort);
  }
  if (has_moved) progress_us_[index] = machine_.now_us;
  if (client.has_read_everything() && connection->outbox.empty())
    model_.on_everything_read(client.id());
  return has_moved;
}

bool Host::run_daemon() {
  struct Indices {
    std::uint32_t consumed = 0;
    std::uint32_t produced = 0;
    std::uint64_t notifications = 0;
  };
  const auto indices_of = [this](DomId domid) {
    return Indices{page(domid).load(protocol::kRingReqCons),
                   page(domid).load(protocol::kRingRspProd),
                   machine_.xen.at(domid).notification_count};
  };
  std::array<Indices, kGuests + 1> before;
  for (const auto& [domid, boot] : conditions_.boots) before[domid] = indices_of(domid);
  const unsigned resets = ring_resets_;
  const bool has_unattached = !daemon().server().introduced().unattached().empty();

  is_in_daemon_ = true;
  const bool has_work = daemon().iterate();
  is_in_daemon_ = false;
  model_.on_events_saved();
  for (const auto& [domid, boot] : conditions_.boots) {
    const Indices now = indices_of(domid);
    if (now.produced != before[domid].produced && clients_[domid].id() != 0)
      model_.on_ring_written(clients_[domid].id());
    if (std::exchange(rings_[domid].has_new_status, false) && !has_unattached)
      check_ring_status(domid, now.notifications != before[domid].notifications);
  }
  if (resets != ring_resets_ || has_unattached) return has_work;

  for (const auto& [domid, boot] : conditions_.boots) {
    const Indices& old = before[domid];
    const Indices now = indices_of(domid);
    if (now.consumed == old.consumed && now.produced == old.produced) continue;
    const std::uint32_t requests = page(domid).load(protocol::kRingReqProd) - old.consumed;
    const std::uint32_t replies = old.produced - page(domid).load(protocol::kRingRspCons);
    require(now.consumed - old.consumed <= (requests <= 1024 ? requests : 0) &&
                now.produced - old.produced <= (replies <= 1024 ? 1024 - replies : 0),
            kService, "the daemon overruns the ring of dom{}", domid);
    require(now.notifications != old.notifications || !rings_[domid].has_channel, kService,
            "dom{} is not notified", domid);
  }
  return has_work;
}

void Host::check_ring_status(DomId domid, bool is_notified) {
  const Ring& ring = rings_[domid];
  if (!ring.has_channel) return;
  const std::uint32_t features = model_.sessions().at(clients_[domid].id()).sender.features;
  const protocol::RingPageView view = page(domid);
  const bool is_shown = ring.is_disabled
                            ? view.error() != 0 || (features & daemon::kFeatureError) == 0
                            : view.error() == 0 && view.connection() != protocol::kRingReconnect &&
                                  (ring.was_damaged || (view.features() & features) == features);
  require(is_shown && is_notified, kService, "dom{} does not learn the status of its ring", domid);
}

bool Host::iterate() {
  bool is_busy = false;
  machine_.now_us += 10;
  for (unsigned index = 0; index < kClients; ++index) is_busy |= exchange(index);
  try {
    is_busy |= run_daemon();
  } catch (const Crash&) {
    start_daemon();
    return true;
  }
  return std::exchange(has_sent_, false) || is_busy;
}

void Host::settle() {
  // An iteration can read input without any visible effect.
  for (unsigned count = 0, idle = 0; idle == 0 || find_late_client(); ++count) {
    require(count < 100'000, kService, "the daemon never becomes idle");
    if (idle == 3) require(false, kService, "client {} is served late", *find_late_client());
    idle = iterate() ? 0 : idle + 1;
  }
  if (std::exchange(has_new_records_, false)) audit_state(daemon().server(), model_, kAccess);
  for (const auto& [domid, domain] : model_.world().domains) {
    // Until the guest's next request, a crash restores those that a failed RELEASE has discarded.
    if (!domain.is_released) note_lost_transactions(domid, domain.connection);
  }
  audit_accounts(daemon().server(), model_);
}

void Host::pass_time(std::int64_t us) {
  trace("{} us pass", us);
  machine_.now_us += us;
  model_.on_time_passed(us);
}

bool Host::is_waiting(unsigned index) const {
  if (index > kGuests) return clients_[index].is_waiting();
  const Ring& ring = rings_[index];
  return ring.has_channel &&
         (ring.awaits_shutdown_event || (!ring.is_blamed && clients_[index].is_waiting()));
}

bool Host::is_unserved(unsigned index) {
  const Client& client = clients_[index];
  const daemon::Connection* const connection = daemon().server().find_connection(client.id());
  const bool has_output = connection != nullptr && !connection->outbox.empty() &&
                          client.is_checked() && (index > kGuests || rings_[index].has_channel);
  return client.is_active() && (has_output || is_waiting(index));
}

bool Host::may_delay(unsigned index) {
  const bool is_guest = index != 0 && index <= kGuests;
  if (has_faults_ || (is_guest && machine_.now_us < fairness_until_us_)) return true;
  if (index <= kGuests && options_.has_quiet_guests) return true;  // until the next poll
  // A writer waits for watchers with unread events, but dom0 only for its own congested ones.
  for (unsigned other = 0; other < kClients; ++other) {
    const auto session = model_.sessions().find(clients_[other].id());
    if (other == index || session == model_.sessions().end()) continue;
    const std::size_t backlog = session->second.watcher.backlog();
    if (is_guest ? backlog != 0
                 : session->second.sender.domid == 0 && options_.has_small_limits &&
                       backlog > kSmallEventLimit / 2)
      return true;
  }
  return false;
}

std::optional<unsigned> Host::find_late_client() {
  if (has_faults_) return std::nullopt;
  for (unsigned index = 0; index < kClients; ++index) {
    if (is_unserved(index) && !may_delay(index)) return index;
  }
  // The end of a domain is announced at once.
  for (const auto& [domid, domain] : model_.world().domains) {
    if (!model_.world().is_running(domid) || rings_[domid].awaits_shutdown_event) return domid;
  }
  return std::nullopt;
}

void Host::await_replies() {
  constexpr std::int64_t kStepUs = 500'000;
  const std::int64_t start_us = machine_.now_us;
  std::int64_t end_us = start_us + 200'000'000;
  const bool has_stalled_socket =
      !clients_[kToolstack].is_active() || !clients_[kToolstack + 1].is_active();
  for (unsigned index = 0; index < kClients; ++index) {
    // A stalled socket holds guests up for the `watch-event` timeout. No other documented delay
    // exceeds two seconds.
    const std::int64_t limit_us =
        has_stalled_socket && index != 0 && index <= kGuests ? 22'000'000 : 2'500'000;
    while (is_unserved(index)) {
      require(machine_.now_us - std::max(start_us, progress_us_[index]) < limit_us &&
                  machine_.now_us < end_us,
              kService, "client {} waits too long", index);
      const std::int64_t progress_us = progress_us_[index];
      pass_time(kStepUs);
      settle();
      // A quiet guest reads one ring of its backlog per poll, and this loop polls far too slowly.
      if (options_.has_quiet_guests && index <= kGuests && progress_us_[index] != progress_us)
        end_us = std::min(end_us + kStepUs, start_us + 20'000 * kStepUs);
    }
  }
}

void Host::rest() {
  trace("rest");
  conditions_.may_crash = has_crashed_ = false;
  fail_journal(0, 0);
  fill_journal(0);
  fail_xen(false, false);
  settle();
  await_replies();  // a client that has stopped reading must not block the others
  for (Client& client : clients_) client.read_limit = client.write_limit = SIZE_MAX;
  settle();
  pass_time(1'000'000);
  settle();
  await_replies();
  has_faults_ = false;
  settle();
  audit_leftovers(daemon().server(), model_);
  for (const DomId domid : machine_.xen.domids()) {
    require(exists(domid) || *machine_.xen.at(domid).mappings == 0, kLifetime,
            "the page of the destroyed dom{} stays mapped", domid);
  }
  require(machine_.xen.bound_port_count() <= conditions_.boots.size() + 1, kLifetime,
          "an event channel leaks");
}

// --- Xen ---------------------------------------------------------------------

bool Host::create_domain(DomId domid) {
  machine_.xen.reap();
  if (std::ranges::count(machine_.xen.domids(), domid) != 0) return false;
  trace("Xen creates dom{}", domid);
  conditions_.boots[domid] = ++last_boot_;
  daemon::DomainInfo& info = machine_.xen.add_domain(domid, kStorePort).info;
  // A rebooted VM keeps its handle. Only a unique ID in the journal always distinguishes it
  // from its predecessor.
  if (options_.has_unique_ids) {
    info.unique_id = last_boot_;
    if (!options_.has_handles) info.handle.reset();
    if (has_lost_journal_) change_handle(domid);
  } else {
    machine_.xen.set_handle(domid, static_cast<std::uint8_t>(last_boot_));
  }
  return true;
}

void Host::destroy_domain(DomId domid) {
  if (conditions_.boots.erase(domid) == 0) return;
  trace("Xen destroys dom{}", domid);
  clients_[domid] = {};
  rings_[domid] = {};
  machine_.xen.destroy_domain(domid);
}

void Host::shut_down_domain(DomId domid, std::uint8_t reason) {
  if (clients_[domid].id() == 0 || machine_.xen.at(domid).info.shutdown) return;
  trace("dom{} shuts down with the reason {}", domid, reason);
  rings_[domid].awaits_shutdown_event =
      !rings_[domid].announced_shutdown || !rings_[domid].is_shutdown_recorded;
  rings_[domid].is_shutdown_new = true;
  machine_.xen.shutdown(domid, reason);
}

void Host::on_shutdown_checked(DomId domid) {
  if (has_faults_ || clients_[domid].id() == 0) return;
  const daemon::DomainInfo& info = machine_.xen.at(domid).info;
  Ring& ring = rings_[domid];
  if (info.shutdown && (!ring.is_shutdown_new || ring.announced_shutdown == info.shutdown_reason))
    return;
  ring.announced_shutdown.reset();
  ring.awaits_shutdown_event = info.shutdown;
}

void Host::after_domain_scan() {
  model_.on_domain_scan();
  for (const auto& [domid, boot] : conditions_.boots) {
    if (!machine_.xen.at(domid).info.shutdown) on_shutdown_checked(domid);
  }
}

void Host::resume_domain(DomId domid, bool is_soft_reset) {
  if (!exists(domid) || !machine_.xen.at(domid).info.shutdown) return;
  trace("Xen {} dom{}", is_soft_reset ? "resets" : "resumes", domid);
  rings_[domid].awaits_shutdown_event = false;
  if (!is_soft_reset) return machine_.xen.resume(domid);
  machine_.xen.soft_reset(domid);
  machine_.xen.at(domid).channels[kStorePort] = 0;
  rings_[domid].has_channel = false;
}

std::string Host::uuid(DomId domid) {
  return xen::format_uuid(machine_.xen.at(domid).info.handle.value_or(daemon::DomainHandle()));
}

void Host::change_handle(DomId domid) {
  if (exists(domid) && options_.has_unique_ids && options_.has_handles)
    machine_.xen.set_handle(domid, static_cast<std::uint8_t>(++last_boot_));
}

// --- clients -----------------------------------------------------------------

void Host::connect_socket(unsigned index) {
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) != 0) std::abort();
  ::setsockopt(ends[0], SOL_SOCKET, SO_SNDBUF, &kSocketBufferBytes, sizeof kSocketBufferBytes);
  clients_[index] = Client(daemon().accept(Descriptor(ends[0])), Descriptor(ends[1]));
  model_.on_connect(clients_[index].id());
}

void Host::reconnect_socket(unsigned index) {
  if (clients_[index].is_waiting() || machine_.sockets.size() > 8) return;
  trace("connection {} is closed", clients_[index].id());
  model_.on_disconnect(clients_[index].id());
  connect_socket(index);
}

void Host::hang_up(unsigned index, int how, const std::function<void()>& send) {
  Client& client = clients_[index];
  client.read_limit = client.write_limit = SIZE_MAX;
  cancel_crash();
  settle();
  if (may_delay(index) || options_.has_small_limits || machine_.sockets.size() > 8) return;
  send();
  trace("connection {} hangs up", client.id());
  client.hang_up(how);
  for (unsigned count = 0; count < 100 && daemon().server().find_connection(client.id()); ++count)
    iterate();
  while (client.exchange(model_)) continue;
  client.check_closed();
  model_.on_disconnect(client.id());
  connect_socket(index);
}

void Host::lose_signal(DomId domid, const std::function<void()>& send) {
  settle();
  loses_signals_ = true;
  send();
  exchange(domid);
  loses_signals_ = false;
  trace("a signal of dom{} is lost", domid);
  // Two periodic scans cover all rings (A27).
  for (int i = 0; i < 2; ++i) daemon().rings().scan(daemon().server().connection_count() / 2 + 1);
}

void Host::move_indices(DomId domid, std::uint32_t requests, std::uint32_t replies) {
  const daemon::Connection* const connection =
      daemon().server().find_connection(clients_[domid].id());
  if (connection == nullptr || connection->unattached || clients_[domid].has_misbehaved() ||
      clients_[domid].is_waiting())
    return;
  const protocol::RingPageView ring = page(domid);
  if (ring.load(protocol::kRingRspCons) != ring.load(protocol::kRingRspProd)) return;
  trace("the indices of dom{} move to {} and {}", domid, requests, replies);
  ring.store(protocol::kRingReqCons, requests);
  ring.store(protocol::kRingReqProd, requests);
  ring.store(protocol::kRingRspCons, replies);
  ring.store(protocol::kRingRspProd, replies);
  daemon().set_ring_indices(connection->id(), requests, replies);
}

void Host::request_ring_reset(DomId domid) {
  const auto session = model_.sessions().find(clients_[domid].id());
  if (session == model_.sessions().end() || (session->second.sender.features & 1) == 0) return;
  trace("dom{} requests a reset", domid);
  clients_[domid].request_reset();
  machine_.xen.signal(domid, kStorePort);
}

void Host::damage_ring(DomId domid, std::size_t offset, std::uint32_t delta) {
  if (clients_[domid].id() == 0) return;
  trace("dom{} adds {} to the word at {}", domid, delta, offset);
  clients_[domid].stop_checking();
  rings_[domid].was_damaged = true;
  page(domid).store(offset, page(domid).load(offset) + delta);
  machine_.xen.signal(domid, kStorePort);
}

// --- faults ------------------------------------------------------------------

void Host::start_daemon() {
  daemon::ServerOptions options;
  options.lifecycle.keep_orphans = options_.keeps_orphans;
  if (options_.has_small_limits) {
    options.max_event_bytes = kSmallEventLimit;
    options.snapshot_limits = {.bases = 2, .bytes = 16 * 1024, .steps = 4};
  }
  // Only a unique ID distinguishes a domain with a blank page and no channel from its successor
  // (docs/explanation/durability.md).
  for (DomId domid = 1; domid <= kGuests && !options_.has_unique_ids; ++domid) {
    if (clients_[domid].id() != 0 && !rings_[domid].has_channel && page(domid).features() == 0 &&
        page(domid).load(protocol::kRingReqCons) == 0)
      destroy_domain(domid);
  }
  trace("the daemon starts");
  fail_xen(false, conditions_.xen_fails_mappings);  // without a domain list, the start fails
  machine_.xen.simulate_daemon_crash(true);
  machine_.xen.on_each_call = [this] { crash_point(); };
  model_.on_restart();
  for (Client& client : clients_) client.on_restart();
  std::array<std::uint64_t, kGuests + 1> notifications{};
  for (const auto& [domid, boot] : conditions_.boots) {
    notifications[domid] = machine_.xen.at(domid).notification_count;
    rings_[domid].is_shutdown_new &= rings_[domid].awaits_shutdown_event;
    // The journal does not hold the reason, so the daemon assumes a suspend.
    if (rings_[domid].announced_shutdown)
      rings_[domid].announced_shutdown = daemon::kShutdownSuspend;
  }
  is_in_daemon_ = true;
  try {
    processes_.push_back(std::make_unique<DaemonProcess>(machine_, static_cast<Probe&>(*this)));
    daemon().start(options);
  } catch (const Crash&) {
    return start_daemon();
  }
  is_in_daemon_ = false;
  model_.on_started();
  for (const auto& [domid, boot] : conditions_.boots) {
    rings_[domid].has_new_status = false;
    // The crash may have preceded a notification.
    require(has_faults_ || !rings_[domid].has_channel ||
                machine_.xen.at(domid).notification_count != notifications[domid],
            kService, "dom{} is not notified after a restart", domid);
  }
  audit_state(daemon().server(), model_, kDurability);
  for (unsigned index = kToolstack; index < kClients; ++index) {
    if (clients_[index].id() == 0) connect_socket(index);
  }
}

void Host::restart(Exit exit, const std::function<void()>& meanwhile) {
  const bool loses_journal = exit == Exit::kStopAndLoseJournal;
  if (loses_journal) {
    // Unfinished messages are lost with the journal, so only idle and intact rings can continue.
    rest();
    for (DomId domid = 1; domid <= kGuests; ++domid) {
      if (clients_[domid].has_misbehaved() || !rings_[domid].has_channel) destroy_domain(domid);
    }
    rest();
  }
  trace(exit == Exit::kKill ? "the daemon is killed" : "the daemon stops");
  if (exit == Exit::kKill) {
    machine_.tree_hash = daemon().server().head().tree().state_hash();
    if (!has_faults_) machine_.system_hash = store::state_hash(daemon().server().domains().state());
  } else {
    cancel_crash();
    daemon().stop(loses_journal);
    for (unsigned index = kToolstack; index < kClients; ++index)
      model_.on_disconnect(std::exchange(clients_[index], {}).id());
  }
  if (loses_journal) {
    trace("the journal is lost");
    has_lost_journal_ = true;
    model_.on_journal_lost();
    clients_ = {};
    rings_ = {};
  }
  machine_.xen.simulate_daemon_crash(true);
  if (meanwhile) meanwhile();
  start_daemon();
}

void Host::blame_crashes_on(DomId domid) {
  if (clients_[domid].id() == 0) return;
  trace("dom{} is blamed for two crashes", domid);
  daemon::CrashLedger& ledger = daemon().server().crashes();
  for (unsigned i = 0; i < daemon::CrashLedger::kLimit; ++i) {
    ledger.switch_to(domid, daemon::Work::kServing);
    ledger.count_previous_exit(true);
  }
  clients_[domid].stop_checking();
  restart(Exit::kKill);
}

void Host::crash_later(unsigned calls) {
  // The daemon would reject a request that is interrupted twice.
  conditions_.may_crash = !has_crashed_;
  calls_until_crash_ = calls;
  crash_name_ = {};
}

void Host::crash_at(std::string_view point, unsigned passes) {
  const auto is_finished = [](const Client& client) {
    return !client.is_waiting() && !client.has_misbehaved();
  };
  if (std::ranges::all_of(clients_, is_finished)) has_crashed_ = false;
  crash_later(passes);
  crash_name_ = point;
}

void Host::write_checkpoint() {
  trace("the daemon writes a checkpoint");
  is_in_daemon_ = true;
  try {
    daemon().write_checkpoint();
  } catch (const Crash&) {
    start_daemon();
  }
  is_in_daemon_ = false;
}

void Host::damage_checkpoint(std::size_t position) {
  // The previous checkpoint is of no use if it is damaged too, or precedes a loss.
  if (has_lost_journal_ || std::exchange(has_damaged_checkpoint_, true)) return;
  cancel_crash();
  write_checkpoint();
  trace("the checkpoint is damaged");
  daemon().damage_checkpoint(position);
  restart(Exit::kKill);
}

void Host::crash_point(std::string_view name) {
  if (!conditions_.may_crash || !is_in_daemon_ || name != crash_name_ || calls_until_crash_-- != 0)
    return;
  trace("the daemon crashes {}", name);
  conditions_.may_crash = false;
  has_crashed_ = true;
  throw Crash();
}

void Host::fail_journal(unsigned accepted, unsigned rejected) {
  records_to_accept_ = accepted;
  records_to_reject_ = rejected;
  if (rejected != 0) has_faults_ = true;
}

void Host::fill_journal(std::uint64_t bytes) {
  if (bytes != machine_.journal_bytes) trace("the journal has {} bytes", bytes);
  machine_.journal_bytes = bytes;
  conditions_.journal_is_crowded = bytes > kJournalBudget / 2;
  if (bytes != 0) has_faults_ = true;
}

void Host::fail_xen(bool queries, bool mappings) {
  if (queries || mappings) trace("Xen fails queries: {}, mappings: {}", queries, mappings);
  conditions_.xen_fails_queries = queries;
  conditions_.xen_fails_mappings = mappings;
  if (queries || mappings) has_faults_ = true;
  machine_.xen.query_errno = queries ? ENOMEM : 0;
  machine_.xen.map_errno = mappings ? ENOMEM : 0;
}

// --- what the daemon does ----------------------------------------------------

bool Host::may_lose_session(DomId domid) const {
  return model_.world().has_ended(domid) || !clients_[domid].is_checked();
}

void Host::note_lost_transactions(DomId domid, ConnectionId id) {
  const daemon::Connection* const connection = daemon().server().find_connection(id);
  if (may_lose_session(domid) && connection != nullptr && !connection->has_transactions())
    model_.on_transactions_lost(id);
}

void Host::request_in(const daemon::Peer& peer, const protocol::Header& header,
                      std::string_view payload) {
  const DomId domid = peer.caller.domid;
  trace("dom{} on connection {}, transaction {}: {} {}", domid, peer.id, header.tx_id,
        protocol::message_name(header.type), payload);
  require(header.len <= 4096, kService, "dom{}: an oversized request is executed", domid);
  if (Client* const client = find_client(peer.id)) {
    require(!rings_[domid].is_disabled, kService, "the disabled ring of dom{} is read", domid);
    require(!model_.world().exceeds(domid, Quota::kOutstanding, client->outstanding() + 1), kQuota,
            "dom{} has too many outstanding requests", domid);
    client->on_request(header, payload);
  }
  const std::uint64_t ordinal = daemon().server().find_connection(peer.id)->ordinal;
  if (ordinal == 1 && may_lose_session(domid)) model_.on_session_lost(peer.id);
  model_.on_request(peer.id, ordinal, {header, payload});
  note_lost_transactions(domid, peer.id);
  for (const auto& [id, domain] : model_.world().domains) {
    if (!domain.is_released) continue;
    clients_[id].stop_checking();
    rings_[id].has_channel = false;
  }
  crash_point();
}

void Host::reply_queued(const daemon::Peer& peer, bool ok, std::string_view payload) {
  const Reply reply = to_reply(ok, payload);
  trace("  connection {} is answered {}", peer.id, reply);
  // A failed RELEASE can discard the transactions while a request waits for the journal.
  if (reply == "ENOENT" && model_.world().has_ended(peer.caller.domid))
    note_lost_transactions(peer.caller.domid, peer.id);
  model_.on_reply(peer.id, reply);
  const Request& request = model_.sessions().at(peer.id).latest->request;
  if (reply == kOk && request.domid(0) > 0 && request.domid(0) <= kGuests &&
      (request.type == MessageType::kResume || request.type == MessageType::kIntroduce))
    on_shutdown_checked(*request.domid(0));
  // A guest regains its credits within 300 ms of a conflict, and a retry is guarded for 50 ms.
  if (reply == "EAGAIN") has_conflicts_ = true;
  if (reply == "EAGAIN" || (has_conflicts_ && peer.caller.domid == 0 &&
                            request.type == MessageType::kTransactionStart)) {
    fairness_until_us_ =
        std::max(fairness_until_us_, machine_.now_us + (reply == "EAGAIN" ? 301'000 : 50'000));
  }
  if (Client* const client = find_client(peer.id)) client->on_reply(reply);
  crash_point();
}

bool Host::before_record(const store::Record& record) {
  crash_point();
  if (records_to_reject_ == 0) return true;
  // The daemon makes these changes even without a record, and the model would not learn of them.
  if (const auto* state = std::get_if<store::StateRecord>(&record)) {
    const auto* stub = std::get_if<store::DomainTarget>(&state->change);
    const auto* discovery = std::get_if<store::DomainDiscovered>(&state->change);
    if (std::holds_alternative<store::ConnectionReset>(state->change) ||
        (stub != nullptr && stub->target == kDomIdInvalid) ||
        (discovery != nullptr && model_.world().domains.contains(discovery->domid))) {
      return true;
    }
  }
  if (records_to_accept_ != 0) {
    --records_to_accept_;
    return true;
  }
  trace("  the journal rejects a record");
  --records_to_reject_;
  model_.on_rejected_record();
  return false;
}

void Host::after_record(const store::Record& record) {
  has_new_records_ = true;
  if (const auto* state = std::get_if<store::StateRecord>(&record)) on_state_change(*state);
  if (const auto* commit = std::get_if<store::CommitRecord>(&record))
    trace("  commit {} {}", commit->seq, commit->note);
  model_.on_record(record);
  crash_point();
}

void Host::on_state_change(const store::StateRecord& record) {
  if (const auto* introduction = std::get_if<store::DomainIntroduced>(&record.change)) {
    const DomId domid = introduction->domid;
    require(exists(domid), kLifetime, "the destroyed dom{} is introduced", domid);
    ++ring_resets_;
    if (clients_[domid].id() == 0) {
      clients_[domid] = Client(introduction->connection, page(domid));
      rings_[domid].has_new_status = true;
    }
    rings_[domid].has_channel = introduction->remote_port == kStorePort;
  } else if (const auto* removal = std::get_if<store::DomainRemoved>(&record.change)) {
    trace("  dom{} is removed", removal->domid);
    clients_[removal->domid] = {};
    rings_[removal->domid] = {};
  } else if (const auto* shutdown = std::get_if<store::DomainShutdown>(&record.change)) {
    Ring& ring = rings_[shutdown->domid];
    if (!shutdown->seen && !model_.world().is_running(shutdown->domid)) return;
    const daemon::DomainInfo& info = machine_.xen.at(shutdown->domid).info;
    const bool is_announced = info.shutdown && ring.announced_shutdown == info.shutdown_reason;
    if (shutdown->seen) {
      require(info.shutdown && !ring.is_shutdown_recorded, kNotification, "dom{} has not shut down",
              shutdown->domid);
      ring.announced_shutdown = info.shutdown_reason;
      ring.is_shutdown_new = false;
    } else {
      // RESUME ends a shutdown whatever Xen reports.
      require(!is_announced || record.request.connection != 0 || has_faults_, kNotification,
              "dom{} has not resumed", shutdown->domid);
      if (!is_announced) ring.announced_shutdown.reset();
    }
    ring.is_shutdown_recorded = shutdown->seen;
    if (shutdown->seen) ring.awaits_shutdown_event = false;
  } else if (const auto* reset = std::get_if<store::ConnectionReset>(&record.change)) {
    if (reset->connection != record.request.connection)  // otherwise, it is RESET_WATCHES
      on_ring_reset(*reset, record.request.connection != 0);
  }
}

void Host::on_ring_reset(const store::ConnectionReset& reset, bool is_by_toolstack) {
  trace("  connection {} is {}", reset.connection, reset.ring_disabled ? "disabled" : "reset");
  Client* const client = find_client(reset.connection);
  if (client == nullptr) return;
  const DomId domid = model_.sessions().at(reset.connection).sender.domid;
  if (client >= &clients_[kToolstack]) {
    return require(client->has_hung_up(), kService, "socket {} loses its watches",
                   reset.connection);
  }
  const bool is_requested = is_by_toolstack || page(domid).connection() == protocol::kRingReconnect;
  require(client->has_misbehaved() || (is_requested && !reset.ring_disabled), kService,
          "connection {} is reset or disabled without a reason", reset.connection);
  rings_[domid].has_new_status = true;
  require(!rings_[domid].is_blamed || is_by_toolstack || reset.until_enabled, kService,
          "dom{} enables its own ring after crashes", domid);
  rings_[domid].is_disabled = reset.ring_disabled;
  rings_[domid].is_blamed = reset.until_enabled;
  if (reset.ring_disabled) return client->stop_checking();
  ++ring_resets_;
  *client = Client(reset.connection, page(domid));
}

}  // namespace vxs::fuzz
