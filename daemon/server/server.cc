// The way of a request, from top to bottom, and the connections that requests come from.
#include "daemon/server/server.hh"

#include <algorithm>
#include <cassert>

namespace vxs::daemon {

using logging::TraceSwitch;
using protocol::Error;
using protocol::Header;

namespace {

Rings& rings_or_none(Rings* rings) {
  static NoRings none;
  return rings != nullptr ? *rings : none;
}

}  // namespace

Server::Server(const ServerOptions& options, store::Journal& journal, Clock& clock,
               transactions::Head& head, Domains& domains, Observer& observer, Xen xen)
    : clock_(clock),
      head_(head),
      domains_(domains),
      observer_(observer),
      log_(journal, head, clock, observer, options.spare_journal_us),
      accounts_(clock, observer, domains, options.journal_budget_bytes),
      branches_(options.pins),
      live_update_(*this),
      control_(*this),
      with_xen_(xen.hypervisor != nullptr),
      rings_(rings_or_none(xen.rings)),
      lifecycle_(*this, domains, xen.hypervisor, rings_, options.lifecycle),
      admission_(accounts_, journal, clock, observer),
      delivery_(connections_, watches_, domains, head, log_, clock, observer,
                options.max_event_bytes, options.watch_event_us),
      unused_tx_(first_unused_tx(options.run)),
      next_connection_(options.first_connection) {
  accounts_.add_tree(head_.tree());
  head_.set_ledger(&accounts_);
}

Server::~Server() { head_.set_ledger(nullptr); }

// --- the way of a request ------------------------------------------------------
//
//   handle()         1. admit the request, or let it wait
//     carry_out()    2. find its handler, which parses the payload and calls run()
//       run()        3. evaluate: the reply, and the changes
//         commit()   4. record   5. change the tree   6. fire watches
//     carry_out()    7. queue the reply
//   end_of_pass()    8. let output leave that waited for the journal

void Server::handle(Connection& connection, const Header& header, std::string_view payload) {
  assert(connection.ready());
  ++connection.ordinal;
  ++counters_.requests;
  if (observer_.wants(TraceSwitch::kIo)) observer_.request_in(connection, header, payload);

  // 1. Admit. A request that waits goes on in carry_out_held().
  const Admission::Verdict verdict = admission_.admit(connection, header, payload);
  if (verdict != Admission::Verdict::kWait) carry_out(connection, header, payload, verdict);
}

void Server::carry_out(Connection& connection, const Header& header, std::string_view payload,
                       Admission::Verdict verdict) {
  // A copy, because a handler may end the connection.
  const bool is_guest = connection.account != nullptr;
  if (is_guest) {
    delivery_.begin_cause(connection);
    no_room_ = verdict == Admission::Verdict::kNoRoom;
  }

  // 2. Find the handler and the transaction. Steps 3 to 6 happen within the handler.
  Request request{.connection = connection, .header = header, .payload = payload};
  const HandlerEntry entry =
      header.type < kHandlers.size() ? kHandlers[header.type] : HandlerEntry{};
  const bool in_transaction = header.tx_id != 0 && entry.transactional;
  if (in_transaction) {
    const auto found = connection.branches.find(header.tx_id);
    if (found != connection.branches.end()) request.branch = found->second.get();
  }
  Reply reply;
  if (entry.handler == nullptr) {
    reply = reply_error(Error::kNosys);
  } else if (entry.privileged && !connection.caller().privileged) {
    reply = reply_error(Error::kAcces);
  } else if (in_transaction && request.branch == nullptr) {
    reply = reply_error(Error::kNoent);
  } else {
    current_ = {connection.id(), connection.ordinal};
    reply = entry.handler(*this, request);
    current_ = {};
  }

  // 7. Reply.
  if (!reply.sent) delivery_.answer(request, reply);
  if (is_guest) {
    no_room_ = false;
    delivery_.end_cause();
  }
}

Reply Server::run(const Request& request, const transactions::Operation& operation) {
  Connection& connection = request.connection;
  if (request.branch != nullptr) {
    const auto answer = run_in_transaction(request, operation);
    return Reply{.ok = answer.ok, .error = answer.error, .data = answer.data};
  }
  // 3. Evaluate. Nothing changes yet.
  changes_.clear();
  const auto answer = transactions::evaluate(head_.tree(), head_.perm_table(), connection.caller(),
                                             operation, changes_, scratch_);
  Reply reply{.ok = answer.ok, .error = answer.error, .data = answer.data, .from_head = true};
  if (answer.ok && !changes_.empty()) {
    auto done = within_limits(connection, changes_);
    if (done) {
      const store::CommitRecord record = new_commit(connection.origin(), changes_);
      done = commit(record);
      if (done) connection.recorded(record.seq);
    }
    if (!done) reply = {.error = done.error(), .data = {}, .from_head = true};
  }
  return reply;
}

tl::expected<void, Error> Server::commit(const store::CommitRecord& record,
                                         transactions::Branch* branch) {
  // 4. Record. A commit of the daemon's own is charged to no guest, even if a guest caused it.
  const Connection* payer =
      record.kind == store::CommitKind::kDaemon ? nullptr : delivery_.causer();
  if (const auto appended = append(record, payer); !appended) return appended;

  // 5. Change the tree. The paths of events come first, because they depend on the old tree.
  const bool watched = watches_.size() != 0;
  const auto before = watched ? delivery_.find_events(record.changes, branch) : std::nullopt;
  if (branch != nullptr) {
    branches_.remove(*branch);
    branch->release_trees();
  }
  if (observer_.wants(TraceSwitch::kTdb)) {
    for (const auto& change : record.changes) observer_.changed(record.seq, change);
  }
  [[maybe_unused]] const bool fits = head_.commit(record.changes, record.seq, record.origin.domid);
  assert(fits);  // the changes were evaluated on this version of the tree
  if (with_xen_) lifecycle_.committed(record.changes);
  ++counters_.commits;

  // 6. Fire watches.
  if (watched) delivery_.fire(record.seq, before, branch != nullptr);
  return {};
}

Seq Server::end_of_pass() {
  if (admission_.holds_any()) carry_out_held();
  if (delivery_.has_unreported()) delivery_.report_more();
  if (lifecycle_.cleans_up()) lifecycle_.clean_up_some();
  // 8. Release. By default each record is safe as it is appended, so no output waits for this.
  if (log_.flush() == RecordLog::Flushed::kMoreIsSafe) delivery_.release();
  return delivery_.delivered_seq();
}

bool Server::has_more_work() const noexcept {
  return lifecycle_.cleans_up() || delivery_.has_unreported();
}

// --- details of those steps ----------------------------------------------------

void Server::carry_out_held() {
  const std::int64_t now = clock_.monotonic_us();
  for (const ConnectionId id : admission_.due(now)) {
    Connection* connection = find_connection(id);
    if (connection == nullptr) continue;
    const Admission::Verdict verdict = admission_.admit_held(*connection, now);
    if (verdict == Admission::Verdict::kWait) continue;
    const Connection::Held& held = connection->held;
    if (held.record_bytes != 0 && !prepare(*connection, held.header, held.payload)) continue;
    const Connection::Held request = admission_.take(*connection);
    carry_out(*connection, request.header, request.payload, verdict);
  }
}

tl::expected<std::string_view, Error> Server::canonical_path(const Connection& connection,
                                                             std::string_view raw, Names names) {
  // globals() is asked only where it counts, because it builds all settings anew.
  const bool by_default = !connection.caller().privileged && connection.account == nullptr;
  const std::uint32_t limit = by_default ? domains_.globals()[config::Quota::kPathMax] : 0;
  return connection.canonical_path(raw, names, limit, path_scratch_);
}

tl::expected<void, Error> Server::within_limits(const Connection& connection,
                                                std::span<const store::Change> changes) const {
  if (connection.account == nullptr) return {};
  const auto refused = transactions::refused_by_limits(*connection.account, connection.caller(),
                                                       head_.tree(), changes, nullptr);
  if (refused) return tl::unexpected(*refused);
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

tl::expected<void, Error> Server::append(const store::Record& record, const Connection* payer) {
  if (no_room_ && !std::holds_alternative<store::StateRecord>(record)) {
    return tl::unexpected(Error::kNospc);
  }
  const auto bytes = log_.append(record);
  if (!bytes) return tl::unexpected(bytes.error());
  if (payer != nullptr && payer->account) charge(*payer->account, record, *bytes);
  return {};
}

// --- connections -------------------------------------------------------------

Connection& Server::add_connection(Connection::Peer peer) {
  auto connection = std::make_unique<Connection>(std::move(peer));
  Connection& added = *connection;
  connections_.emplace(added.id(), std::move(connection));
  added.outbox.report_to(observer_, added);
  open_account(added);
  observer_.object(true, "connection", &added);
  if (domains_.session(added.id()).frozen) added.freeze();
  for (const auto& watch : domains_.session(added.id()).watches) watches_.add(*watch);
  return added;
}

void Server::open_account(Connection& connection) {
  // Sockets have no quotas, and neither has the domain that they act as (G1, A4).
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
  live_update_.connection_ended(connection.id());
  for (const auto& watch : domains_.session(connection.id()).watches) watches_.remove(*watch);
  drop_branches(connection);
  delivery_.forget(connection);
  admission_.take(connection);
  observer_.object(false, "connection", &connection);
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
  live_update_.connection_ended(connection.id());
  admission_.take(connection);
  connection.wait_for(Connection::Wait::kNothing);
  delivery_.drop_output(connection);
}

void Server::freeze(Connection& connection) {
  assert(connection.peer().ring);
  if (connection.is_frozen()) return;
  drop_session(connection);
  connection.freeze();
  record_fact(store::ConnectionReset{.connection = connection.id(), .frozen = true},
              Completes::kRequest);
}

void Server::reset_ring(Connection& connection) {
  assert(connection.peer().ring);
  drop_session(connection);
  connection.reopen();
  record_fact(store::ConnectionReset{.connection = connection.id(), .frozen = false},
              Completes::kRequest);
}

}  // namespace vxs::daemon
