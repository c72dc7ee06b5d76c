#include "tests/fuzz/core/host.hh"

#include <spdlog/spdlog.h>
#include <sys/socket.h>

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
  const bool has_moved = client.exchange(model_);
  if (has_moved && index <= kGuests) machine_.xen.signal(static_cast<DomId>(index), kStorePort);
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

  const bool has_work = daemon().iterate();
  model_.on_events_saved();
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
  for (unsigned count = 0; iterate(); ++count)
    require(count < 100'000, kService, "the daemon never becomes idle");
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

void Host::await_replies() {
  for (unsigned index = 0; index < kClients; ++index) {
    if (clients_[index].read_limit == 0 || clients_[index].write_limit == 0) continue;
    for (unsigned seconds = 0; is_waiting(index); ++seconds) {
      require(seconds < 100, kService, "client {} waits for ever", index);
      pass_time(1'000'000);
      settle();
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
    const auto& known = model_.world().domains;
    if (known.contains(domid) && known.at(domid).is_forgotten) change_handle(domid);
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
  rings_[domid].awaits_shutdown_event = !rings_[domid].is_shutdown_announced;
  machine_.xen.shutdown(domid, reason);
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
  const int buffer_bytes = 16 * 1024;  // so that a slow reader soon has a queue in the daemon
  ::setsockopt(ends[0], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
  clients_[index] = Client(daemon().accept(Descriptor(ends[0])), Descriptor(ends[1]));
  model_.on_connect(clients_[index].id());
}

void Host::reconnect_socket(unsigned index) {
  if (clients_[index].is_waiting() || machine_.sockets.size() > 8) return;
  trace("connection {} is closed", clients_[index].id());
  model_.on_disconnect(clients_[index].id());
  connect_socket(index);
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
  try {
    processes_.push_back(std::make_unique<DaemonProcess>(machine_, static_cast<Probe&>(*this)));
    daemon().start(options);
  } catch (const Crash&) {
    return start_daemon();
  }
  model_.on_started();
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
  if (exit != Exit::kKill) {
    cancel_crash();
    daemon().stop(loses_journal);
    for (unsigned index = kToolstack; index < kClients; ++index)
      model_.on_disconnect(std::exchange(clients_[index], {}).id());
  }
  if (loses_journal) {
    trace("the journal is lost");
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
}

void Host::crash_point() {
  if (!conditions_.may_crash || calls_until_crash_-- != 0) return;
  trace("the daemon crashes");
  conditions_.may_crash = false;
  has_crashed_ = true;
  throw Crash();
}

void Host::fail_journal(unsigned accepted, unsigned rejected) {
  records_to_accept_ = accepted;
  records_to_reject_ = rejected;
}

void Host::fill_journal(std::uint64_t bytes) {
  if (bytes != machine_.journal_bytes) trace("the journal has {} bytes", bytes);
  machine_.journal_bytes = bytes;
  conditions_.journal_is_crowded = bytes > kJournalBudget / 2;
}

void Host::fail_xen(bool queries, bool mappings) {
  if (queries || mappings) trace("Xen fails queries: {}, mappings: {}", queries, mappings);
  conditions_.xen_fails_queries = queries;
  conditions_.xen_fails_mappings = mappings;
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
    if (clients_[domid].id() == 0) clients_[domid] = Client(introduction->connection, page(domid));
    rings_[domid].has_channel = introduction->remote_port == kStorePort;
  } else if (const auto* removal = std::get_if<store::DomainRemoved>(&record.change)) {
    trace("  dom{} is removed", removal->domid);
    clients_[removal->domid] = {};
    rings_[removal->domid] = {};
  } else if (const auto* shutdown = std::get_if<store::DomainShutdown>(&record.change)) {
    Ring& ring = rings_[shutdown->domid];
    require(!shutdown->seen ||
                (!ring.is_shutdown_announced && machine_.xen.at(shutdown->domid).info.shutdown),
            kNotification, "dom{} has not shut down", shutdown->domid);
    ring.is_shutdown_announced = shutdown->seen;
    ring.awaits_shutdown_event = false;
  } else if (const auto* reset = std::get_if<store::ConnectionReset>(&record.change)) {
    if (reset->connection != record.request.connection)  // otherwise, it is RESET_WATCHES
      on_ring_reset(*reset, record.request.connection != 0);
  }
}

void Host::on_ring_reset(const store::ConnectionReset& reset, bool is_by_toolstack) {
  trace("  connection {} is {}", reset.connection, reset.ring_disabled ? "disabled" : "reset");
  Client* const client = find_client(reset.connection);
  if (client == nullptr) return;
  require(client->has_misbehaved() || (is_by_toolstack && !reset.ring_disabled), kService,
          "connection {} is reset or disabled without a reason", reset.connection);
  const DomId domid = model_.sessions().at(reset.connection).sender.domid;
  require(!rings_[domid].is_blamed || is_by_toolstack || reset.until_enabled, kService,
          "dom{} enables its own ring after crashes", domid);
  rings_[domid].is_disabled = reset.ring_disabled;
  rings_[domid].is_blamed = reset.until_enabled;
  if (reset.ring_disabled) return client->stop_checking();
  ++ring_resets_;
  *client = Client(reset.connection, page(domid));
}

}  // namespace vxs::fuzz
