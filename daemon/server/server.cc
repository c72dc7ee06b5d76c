// The main request path, in execution order, followed by connection management.
#include "daemon/server/server.hh"

#include <algorithm>
#include <cassert>

#include "store/base/result.hh"

namespace vxs::daemon {

using logging::TraceSwitch;
using protocol::ErrorCode;
using protocol::Header;

namespace {

Rings& rings_or_null(Rings* rings) {
  static NullRings null_rings;
  return rings != nullptr ? *rings : null_rings;
}

/// Returns the handler entry for the request's type and sets `request.branch`. On failure, returns
/// the error to reply with.
Result<HandlerEntry, ErrorCode> find_handler(Request& request) {
  const Header& header = request.header;
  const HandlerEntry entry =
      header.type < kHandlers.size() ? kHandlers[header.type] : HandlerEntry{};
  if (entry.parser == nullptr && entry.handler == nullptr) return tl::unexpected(ErrorCode::kNosys);
  if (entry.privileged && !request.connection.caller().privileged) {
    return tl::unexpected(ErrorCode::kAcces);
  }
  if (header.tx_id != 0 && entry.transactional) {
    const auto found = request.connection.branches.find(header.tx_id);
    if (found == request.connection.branches.end()) return tl::unexpected(ErrorCode::kNoent);
    request.branch = found->second.get();
  }
  return entry;
}

}  // namespace

Server::Server(const ServerOptions& options, store::Journal& journal, Clock& clock,
               transactions::Head& head, Domains& domains, Observer& observer, Xen xen)
    : clock_(clock),
      head_(head),
      domains_(domains),
      observer_(observer),
      log_(journal, head, clock, observer, options.journal_retry_delay_us),
      accounts_(clock, observer, domains, options.journal_budget_bytes),
      branches_(options.snapshot_limits),
      live_update_(*this),
      control_(*this),
      has_xen_(xen.hypervisor != nullptr),
      rings_(rings_or_null(xen.rings)),
      lifecycle_(*this, domains, xen.hypervisor, rings_, options.lifecycle),
      admission_(accounts_, journal, clock, observer),
      delivery_(connections_, watches_, domains, head, log_, clock, observer,
                options.max_event_bytes, options.watch_event_timeout_us),
      unused_tx_id_(first_unused_tx(options.start_count)),
      next_connection_(options.first_connection) {
  accounts_.add_tree(head_.tree());
  head_.set_ledger(&accounts_);
}

Server::~Server() { head_.set_ledger(nullptr); }

// --- request path --------------------------------------------------------------

void Server::handle(Connection& connection, const Header& header, std::string_view payload) {
  assert(connection.ready());
  ++connection.ordinal;
  ++counters_.requests;
  if (observer_.wants(TraceSwitch::kIo)) observer_.request_in(connection, header, payload);
  // If the request has to wait, execute_held() executes it later.
  const Admission::Verdict verdict = admission_.admit(connection, header, payload);
  if (verdict != Admission::Verdict::kWait) execute(connection, header, payload, verdict);
}

void Server::execute(Connection& connection, const Header& header, std::string_view payload,
                     Admission::Verdict verdict) {
  Request request{.connection = connection, .header = header, .payload = payload};
  current_request_ = {connection.id(), connection.ordinal};
  delivery_.begin_request(connection);
  journal_full_ = connection.account && verdict == Admission::Verdict::kNoSpace;
  // Every return path calls this to queue the reply.
  const auto finish = [&](const Reply& reply) {
    current_request_ = {};
    if (!reply.sent) delivery_.respond(request, reply);
    journal_full_ = false;
    delivery_.end_request();
  };

  // 1. Look up the message type and transaction. Requests other than tree operations have handlers.
  const auto entry = find_handler(request);
  if (!entry) return finish(reply_error(entry.error()));
  if (entry->handler != nullptr) return finish(entry->handler(*this, request));

  // 2. Parse the payload. Within a transaction, changes stay on its branch until it ends.
  const auto operation = entry->parser(*this, request);
  if (!operation) return finish(reply_error(operation.error()));
  if (request.branch != nullptr) {
    const auto result = run_in_transaction(request, *operation);
    return finish({.ok = result.ok, .error = result.error, .data = result.data});
  }

  // 3. Evaluate the operation to get the reply and the list of changes. Reads finish here.
  changes_.clear();
  const auto result = transactions::evaluate(head_.tree(), head_.perm_table(), connection.caller(),
                                             *operation, changes_, scratch_);
  const Reply reply{.ok = result.ok, .error = result.error, .data = result.data, .from_head = true};
  if (!result.ok || changes_.empty()) return finish(reply);

  // 4. Append the journal record. If a quota or the journal rejects it, nothing has changed.
  const auto reject = [&](ErrorCode error) {
    finish({.error = error, .data = {}, .from_head = true});
  };
  if (const auto allowed = check_quotas(connection, changes_); !allowed)
    return reject(allowed.error());
  const store::CommitRecord record = new_commit(connection.origin(), changes_);
  if (const auto appended = append(record, delivery_.requesting_guest()); !appended)
    return reject(appended.error());
  connection.on_record_appended(record.seq);

  // 5. Update the tree and fire watches.
  apply(record);

  // 6. Queue the reply. It is sent with the events after end_iteration(), once the record is
  //    durable.
  finish(reply);
}

void Server::apply(const store::CommitRecord& record, transactions::Branch* branch) {
  // Determine the event paths first, because they depend on the old tree.
  const bool has_watches = watches_.size() != 0;
  const auto before = has_watches ? delivery_.collect_events(record.changes, branch) : std::nullopt;
  if (branch != nullptr) {
    branches_.remove(*branch);
    branch->release_trees();
  }
  if (observer_.wants(TraceSwitch::kTdb)) {
    for (const auto& change : record.changes) observer_.node_changed(record.seq, change);
  }
  [[maybe_unused]] const bool applied =
      head_.commit(record.changes, record.seq, record.origin.domid);
  assert(applied);  // the changes were evaluated on this version of the tree
  if (has_xen_) lifecycle_.on_commit(record.changes);
  ++counters_.commits;
  if (has_watches) delivery_.fire(record, before, branch != nullptr);
}

Seq Server::end_iteration() {
  if (admission_.has_held_requests()) execute_held();
  if (delivery_.has_deferred_events()) delivery_.queue_deferred_batch();
  if (lifecycle_.cleanup_pending()) lifecycle_.clean_up_batch();
  delivery_.backpressure().resume_writers();
  // With the default durability, records are durable when appended and no output waits for this.
  if (log_.flush() == RecordLog::FlushResult::kAdvanced) delivery_.release();
  return delivery_.delivered_seq();
}

bool Server::has_more_work() const noexcept {
  return lifecycle_.cleanup_pending() || delivery_.has_deferred_events();
}

// --- request path helpers ------------------------------------------------------

void Server::execute_held() {
  const std::int64_t now = clock_.monotonic_us();
  for (const ConnectionId id : admission_.due_connections(now)) {
    Connection* connection = find_connection(id);
    if (connection == nullptr) continue;
    const Admission::Verdict verdict = admission_.admit_held(*connection, now);
    if (verdict == Admission::Verdict::kWait) continue;
    const Connection::HeldRequest& held = connection->held;
    if (held.record_bytes != 0 && !prepare(*connection, held.header, held.payload)) continue;
    const Connection::HeldRequest request = admission_.take(*connection);
    execute(*connection, request.header, request.payload, verdict);
  }
}

Result<std::string_view, ErrorCode> Server::canonical_path(const Connection& connection,
                                                           std::string_view raw, PathKinds kinds) {
  // Call globals() only if its result is needed, because it rebuilds all quota settings.
  const bool use_global_limit = !connection.caller().privileged && connection.account == nullptr;
  const std::uint32_t limit =
      use_global_limit ? domains_.global_quotas()[config::Quota::kPathMax] : 0;
  return connection.canonical_path(raw, kinds, limit, path_scratch_);
}

Result<void, ErrorCode> Server::check_quotas(const Connection& connection,
                                             std::span<const store::Change> changes) const {
  if (connection.account == nullptr) return {};
  const auto error = transactions::check_request_limits(*connection.account, connection.caller(),
                                                        head_.tree(), changes, nullptr);
  if (error) return tl::unexpected(*error);
  return {};
}

store::CommitRecord Server::new_commit(const store::Origin& origin,
                                       std::span<const store::Change> changes) {
  return {.seq = log_.next_seq(),
          .time_us = clock_.wall_us(),
          .origin = origin,
          .kind = store::CommitKind::kSingle,
          .tx_id = 0,
          .base_seq = 0,
          .changes = changes,
          .note = {}};
}

Result<void, ErrorCode> Server::append(const store::Record& record, const Connection* payer) {
  if (journal_full_ && !std::holds_alternative<store::StateRecord>(record)) {
    return tl::unexpected(ErrorCode::kNospc);
  }
  const auto bytes = VXS_TRY(log_.append(record));
  if (payer != nullptr && payer->account) charge(*payer->account, record, bytes);
  return {};
}

// --- connections -------------------------------------------------------------

Connection& Server::add_connection(Connection::Peer peer) {
  auto connection = std::make_unique<Connection>(std::move(peer));
  Connection& added = *connection;
  connections_.emplace(added.id(), std::move(connection));
  added.outbox.report_to(observer_, added);
  open_account(added);
  delivery_.backpressure().add_connection(added);
  observer_.object_event(true, "connection", &added);
  if (domains_.session(added.id()).ring_disabled) added.disable();
  for (const auto& watch : domains_.session(added.id()).watches) watches_.add(*watch);
  return added;
}

void Server::open_account(Connection& connection) {
  // Quotas apply neither to sockets nor to the store domain, whose identity sockets use (G1, A4).
  if (!connection.peer().ring || connection.caller().privileged ||
      connection.caller().domid == domains_.store_domid()) {
    return;
  }
  const Domain* domain = domains_.find(connection.caller().domid);
  if (domain == nullptr) return;
  connection.account = accounts_.open({connection.caller().domid, connection.caller().incarnation},
                                      domains_.quotas_of(*domain));
  connection.outbox.charge_to(connection.account);
}

void Server::remove_connection(Connection& connection) {
  live_update_.on_connection_closed(connection.id());
  for (const auto& watch : domains_.session(connection.id()).watches) watches_.remove(*watch);
  drop_branches(connection);
  delivery_.remove_connection(connection);
  admission_.take(connection);
  observer_.object_event(false, "connection", &connection);
  const auto account = connection.account;
  connections_.erase(connection.id());
  if (account) accounts_.close(account->owner());
}

Connection* Server::find_connection(ConnectionId id) noexcept {
  const auto found = connections_.find(id);
  return found == connections_.end() ? nullptr : found->second.get();
}

void Server::drop_session(Connection& connection) {
  drop_branches(connection);
  live_update_.on_connection_closed(connection.id());
  admission_.take(connection);
  connection.set_wait_reason(Connection::Wait::kNone);
  delivery_.drop_output(connection);
}

void Server::disable_ring(Connection& connection) {
  assert(connection.peer().ring);
  if (connection.is_disabled()) return;
  drop_session(connection);
  connection.disable();
  force_record_state(store::ConnectionReset{.connection = connection.id(), .ring_disabled = true},
                     Completes::kRequest);
}

void Server::reset_ring(Connection& connection) {
  assert(connection.peer().ring);
  drop_session(connection);
  connection.reopen();
  force_record_state(store::ConnectionReset{.connection = connection.id(), .ring_disabled = false},
                     Completes::kRequest);
}

}  // namespace vxs::daemon
