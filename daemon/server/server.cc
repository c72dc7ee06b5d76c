#include "daemon/server/server.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cassert>
#include <utility>

#include "protocol/arguments.hh"

namespace vxs::daemon {

using logging::TraceSwitch;
using protocol::ErrorCode;
using protocol::Header;
using protocol::MessageType;

namespace {

Rings& rings_or_null(Rings* rings) {
  static NullRings null_rings;
  return rings != nullptr ? *rings : null_rings;
}

}  // namespace

Server::Server(const ServerOptions& options, store::Journal& journal, Clock& clock,
               transactions::Head& head, Domains& domains, Observer& observer, Xen xen)
    : clock_(clock),
      head_(head),
      domains_(domains),
      observer_(observer),
      rings_(rings_or_null(xen.rings)),
      crashes_(options.crashes.value_or(CrashLedger(private_crash_table_))),
      log_(journal, head, clock, observer),
      request_counters_(clock.monotonic_us()),
      accounts_(clock, observer, domains, options.journal_budget_bytes),
      node_index_(domains, head.tree()),
      watches_(connections_, observer),
      delivery_(connections_, watches_, domains, head, log_, clock, observer, crashes_,
                options.max_event_bytes, options.watch_event_timeout_us),
      admission_(head, accounts_, journal, clock, observer),
      committer_(head, domains, log_, accounts_, delivery_,
                 xen.hypervisor != nullptr ? &node_index_ : nullptr, clock, observer),
      recorder_(domains, watches_, connections_, log_, committer_, delivery_, rings_, clock),
      refusals_(accounts_, request_counters_, recorder_, log_, clock),
      transactions_(head, log_, committer_, delivery_, accounts_, admission_.guards(), rings_,
                    clock, observer, crashes_, options.snapshot_limits),
      live_update_(connections_, delivery_),
      connection_manager_(connections_, domains, accounts_, watches_, delivery_, admission_,
                          transactions_, recorder_, refusals_, live_update_, observer, crashes_,
                          options.first_connection, options.start_count),
      node_cleaner_(head, domains, node_index_, committer_, accounts_, journal, observer, crashes_,
                    options.lifecycle.keep_orphans),
      identity_checker_(domains, connections_, recorder_, xen.hypervisor, rings_, observer),
      zombies_(xen.hypervisor, domains, clock),
      introduced_(domains, journal, recorder_, delivery_, connection_manager_, xen.hypervisor,
                  rings_, observer, crashes_),
      remover_(domains, recorder_, delivery_, admission_, node_cleaner_, introduced_, zombies_,
               xen.hypervisor),
      domain_recovery_(domains, recorder_, identity_checker_, introduced_, remover_, xen.hypervisor,
                       rings_, observer, options.lifecycle.control_port),
      lifecycle_(domains, journal, recorder_, identity_checker_, introduced_, remover_,
                 xen.hypervisor, clock, observer, crashes_),
      quotas_(domains, recorder_, accounts_),
      control_({.head = head,
                .domains = domains,
                .connections = connections_,
                .watches = watches_,
                .accounts = accounts_,
                .lifecycle = lifecycle_,
                .introduced = introduced_,
                .quotas = quotas_,
                .node_index = node_index_,
                .counters = request_counters_,
                .clock = clock,
                .observer = observer},
               live_update_),
      context_{.head = head,
               .domains = domains,
               .journal = journal,
               .delivery = delivery_,
               .transactions = transactions_,
               .recorder = recorder_,
               .lifecycle = lifecycle_,
               .introduced = introduced_,
               .remover = remover_,
               .quotas = quotas_,
               .control = control_} {
  accounts_.add_tree(head_.tree());
  head_.set_ledger(&accounts_);
  if (xen.hypervisor == nullptr) return;  // no domain can die
  head_.perm_table().hide_entries(
      [&domains](const protocol::PermEntry& entry) { return domains.state().is_dead(entry); });
}

Server::~Server() {
  head_.perm_table().hide_entries({});
  head_.set_ledger(nullptr);
}

// --- request path --------------------------------------------------------------

void Server::handle(Connection& connection, const Header& header, std::string_view payload) {
  assert(connection.ready() && !connection.branch_loader);
  ++connection.ordinal;
  if (!connection.counters) [[unlikely]] {
    connection.counters = request_counters_.open(connection.peer());
  }
  request_counters_.count_request(*connection.counters, connection.peer(), header, payload);
  if (observer_.wants(TraceSwitch::kIo)) observer_.request_in(connection.peer(), header, payload);
  // If the request has to wait, execute_held() executes it later.
  const Admission::Verdict verdict = admission_.admit(connection, header, payload);
  if (verdict != Admission::Verdict::kWait) execute(connection, header, payload, verdict);
}

void Server::execute(Connection& connection, const Header& header, std::string_view payload,
                     Admission::Verdict verdict) {
  Request request{.connection = connection, .header = header, .payload = payload};
  recorder_.set_current_request({connection.id(), connection.ordinal});
  delivery_.begin_request(connection);
  committer_.set_journal_full(connection.account && verdict == Admission::Verdict::kNoSpace);
  // Every return path calls this to queue the reply.
  const auto finish = [&](const Reply& reply) {
    recorder_.set_current_request({});
    if (const auto domid = reply.ok ? std::nullopt : remover_.take_blocking_domain()) {
      admission_.hold_for_cleanup(connection, header, payload, *domid);
    } else if (!reply.sent) {
      if (const auto error = delivery_.respond(request, reply)) [[unlikely]] {
        refusals_.on_error(request, *error);
      }
    }
    committer_.set_journal_full(false);
    delivery_.end_request();
  };

  // 1. Look up the message type and transaction. Requests other than tree operations have handlers.
  const auto entry = find_handler(request);
  if (!entry) return finish(reply_error(entry.error()));
  if (entry->handler != nullptr) return finish(entry->handler(context_, request));

  // 2. Parse the payload. Within a transaction, changes stay on its branch until it ends.
  const auto operation = entry->parser(context_, request);
  if (!operation) return finish(reply_error(operation.error()));
  if (request.branch != nullptr) {
    const auto result = transactions_.execute(request, *operation);
    return finish({.ok = result.ok, .error = result.error, .data = result.data});
  }

  // 3. Evaluate the operation to get the reply and the list of changes. Reads finish here.
  changes_.clear();
  const auto result = transactions::evaluate(head_.tree(), head_.perm_table(), connection.caller(),
                                             *operation, changes_, context_.scratch);
  const Reply reply{.ok = result.ok, .error = result.error, .data = result.data, .from_head = true};
  if (!result.ok || changes_.empty()) return finish(reply);

  // 4. Append the journal record. If a quota or the journal rejects it, nothing has changed.
  const auto reject = [&](ErrorCode error) {
    finish({.error = error, .data = {}, .from_head = true});
  };
  if (const auto allowed = check_quotas(connection, changes_); !allowed)
    return reject(allowed.error());
  const store::CommitRecord record = committer_.new_commit(connection.origin(), changes_);
  if (const auto appended = committer_.append(record, delivery_.requesting_guest()); !appended)
    return reject(appended.error());
  connection.on_record_appended(record.seq);

  // 5. Update the tree and fire watches.
  committer_.apply(record);

  // 6. Queue the reply. It is sent with the events after end_iteration(), once the record is
  //    durable.
  finish(reply);
}

Seq Server::end_iteration() {
  if (remover_.cleanup_pending() && transactions_.free_old_versions()) remover_.clean_up_batch();
  if (admission_.has_held_requests()) execute_held();
  delivery_.backpressure().resume_writers();
  // Except in an HA store, records are durable when appended and no output waits for this.
  if (log_.advance()) delivery_.release();
  return log_.released_seq();
}

bool Server::has_more_work() const noexcept { return remover_.cleanup_pending(); }

// --- request path helpers ------------------------------------------------------

void Server::execute_held() {
  const std::int64_t now = clock_.monotonic_us();
  for (const ConnectionId id : admission_.due_connections(now)) {
    Connection* connection = find_connection(id);
    if (connection == nullptr) continue;
    crashes_.run(connection->responsible_domain(), Work::kServing, [&] {
      const Admission::Verdict verdict = admission_.admit_held(*connection, now);
      if (verdict == Admission::Verdict::kWait) return;
      const Connection::HeldRequest& held = connection->held;
      if (!prepare(*connection, held.header, held.payload)) return;
      const Connection::HeldRequest request = admission_.take(*connection);
      execute(*connection, request.header, request.payload, verdict);
    });
  }
}

Result<void, ErrorCode> Server::check_quotas(const Connection& connection,
                                             std::span<const store::Change> changes) const {
  if (connection.account == nullptr) return {};
  const auto error = transactions::check_request_limits(*connection.account, connection.caller(),
                                                        head_.tree(), changes, nullptr);
  if (error) return tl::unexpected(*error);
  return {};
}

// --- start-up and maintenance ------------------------------------------------

void Server::start(std::function<bool()> write_records) {
  startup_writer_ = std::move(write_records);
  write_startup_records();
}

void Server::write_startup_records() {
  if (startup_writer_ && startup_writer_()) startup_writer_ = nullptr;
}

void Server::recover(store::SystemState state, std::span<const DomainInfo> domain_list,
                     const DomainRecovery::AttachHostRing& attach_store_ring) {
  domains_.restore(std::move(state));
  if (lifecycle_.has_xen()) node_index_.start_build();
  domain_recovery_.recover(head_.tree(), domain_list, attach_store_ring);
  end_iteration();
}

void Server::clean_up_dead_domains() {
  remover_.clean_up_after_restart();
  end_iteration();
}

bool Server::domains_need_retry() const noexcept {
  return !introduced_.unattached().empty() || remover_.needs_retry() || lifecycle_.needs_rescan();
}

bool Server::tick() {
  if (log_.retry()) {
    // This must precede the retries below, which also append records.
    write_startup_records();
    (void)recorder_.write_deferred_records();
  }
  if (domains_need_retry() && !journal().failing()) {
    domain_recovery_.retry_unattached(clock_.monotonic_us());
    remover_.retry();
    if (lifecycle_.needs_rescan()) lifecycle_.rescan();
  }
  lifecycle_.refresh_handles_if_due();
  is_index_complete_ = node_cleaner_.build_index();
  delivery_.backpressure().tick();
  refusals_.tick();
  request_counters_.advance(clock_.monotonic_us());
  requests_at_tick_ = request_counters_.totals().requests;
  // Replenish the guests' credits and recompute their journal shares, so that apply_throttling()
  // can resume the guests that no longer need to wait.
  wake();
  apply_throttling();
  return rebase_old_transactions();
}

bool Server::needs_tick() {
  // Keeps the request rates of `vxs top` current while the daemon is busy.
  constexpr std::uint64_t kRequestsPerTick = 1024;
  return request_counters_.totals().requests - requests_at_tick_ >= kRequestsPerTick ||
         delivery_.backpressure().needs_tick() || transactions_.open_count() != 0 ||
         admission_.has_held_requests() || accounts_.journal_space_low() ||
         refusals_.needs_tick() || domains_need_retry() || !is_index_complete_ || startup_writer_ ||
         journal().failing();
}

void Server::apply_throttling() {
  if (!accounts_.has_throttling_changes()) return;
  accounts_.apply_throttling(
      [this](DomId domid, bool throttled) { rings_.set_throttled(domid, throttled); });
}

std::optional<std::int64_t> Server::next_wake_us() const noexcept {
  const auto held_us = admission_.next_deadline_us();
  const auto credit_us = accounts_.next_deadline_us();
  if (held_us && credit_us) return std::min(*held_us, *credit_us);
  return held_us ? held_us : credit_us;
}

void Server::wake() { accounts_.advance(journal().bytes()); }

std::vector<std::pair<const Connection*, std::int64_t>> Server::open_transactions() const {
  std::vector<std::pair<const Connection*, std::int64_t>> open;
  for (const auto& [id, connection] : connections_) {
    if (!connection->has_transactions()) continue;
    // The monotonic start times do not survive a restart.
    std::int64_t oldest_us = connection->branch_loader ? 0 : clock_.monotonic_us();
    for (const auto& [tx, branch] : connection->branches) {
      oldest_us = std::min(oldest_us, branch->started_us());
    }
    open.emplace_back(connection.get(), oldest_us);
  }
  return open;
}

ServerCounters Server::counters() const noexcept {
  const RequestCounters::Totals& totals = request_counters_.totals();
  return {.requests = totals.requests,
          .errors = totals.errors,
          .refusals = totals.refusals,
          .commits = committer_.commit_count(),
          .merges = transactions_.merge_count(),
          .conflicts = transactions_.conflict_count()};
}

// --- preserved connections ---------------------------------------------------

Connection& Server::resume_connection(Connection::Peer peer, const PreservedSession& session) {
  assert(find_connection(peer.id) == nullptr);
  connection_manager_.reserve_id(peer.id);
  Connection& connection = add_connection(std::move(peer));
  resume_session(connection, session);
  return connection;
}

void Server::resume_session(Connection& connection, const PreservedSession& session) {
  connection.ordinal = session.handled;
  connection.next_tx = session.next_tx;
  connection.log = session.log;
  transactions_.resume(connection);
}

void Server::reply_to_executed(Connection& connection, const Header& header,
                               std::string_view payload, const store::ExecutedRequest& executed) {
  ++connection.ordinal;
  if (executed.tx_id != 0) transactions_.drop(connection, executed.tx_id);
  const auto type = static_cast<MessageType>(header.type);
  if (type == MessageType::kResetWatches) transactions_.drop_all(connection);
  delivery_.send_reply(connection, header,
                       executed.error ? reply_error(*executed.error) : reply_data());
  if (type != MessageType::kWatch) return;
  // Every new watch fires an initial event (B9).
  const auto strings = protocol::split_strings<3>(payload);
  if (strings.count < 2) return;
  const auto path =
      context_.canonical_path(connection, strings.items[0], PathKinds::kOrdinaryOrSpecial);
  if (!path) return;
  const auto* watch = domains_.session(connection.id()).watches.find(*path, strings.items[1]);
  if (watch == nullptr) return;
  delivery_.send_event(connection, *watch, Watches::visible_path(*watch, watch->path()), 0);
}

void Server::reject_poison_request(Connection& connection, const Header& header,
                                   std::string_view payload, unsigned crash_count) {
  ++connection.ordinal;
  // Keep a host ring open: all users of the host's kernel share it, and the kernel never
  // reconnects.
  const bool stays_open =
      connection.peer().ring && domains_.served_from_startup(connection.caller().domid);
  observer_.error(fmt::format(
      "rejecting request {} from {} with EIO{}: it crashed the daemon {} times in a row "
      "(type {}, length {})",
      connection.ordinal, connection.describe(), stays_open ? "" : " and closing the connection",
      crash_count, header.type, payload.size()));
  // After more than two crashes, do not save the request: saving it may be the cause of the crash.
  if (crash_count <= 2)
    observer_.poison_request(connection.peer(), connection.ordinal, header, payload);
  // The client considers its transaction ended regardless of the reply.
  if (static_cast<MessageType>(header.type) == MessageType::kTransactionEnd) {
    transactions_.drop(connection, header.tx_id);
  }
  delivery_.send_reply(connection, header, reply_error(ErrorCode::kIo));
  if (!stays_open) connection.close();
}

}  // namespace vxs::daemon
