#include "daemon/server/execution/connection_manager.hh"

#include <fmt/format.h>

#include <cassert>
#include <memory>
#include <set>
#include <utility>

#include "store/base/error_text.hh"

namespace vxs::daemon {

ConnectionManager::ConnectionManager(Connections& connections, const Domains& domains,
                                     Accounts& accounts, Watches& watches, Delivery& delivery,
                                     Admission& admission, Transactions& transactions,
                                     StateRecorder& recorder, RefusalRecorder& refusals,
                                     LiveUpdate& live_update, Observer& observer,
                                     const CrashLedger& crashes, ConnectionId first_id,
                                     std::uint64_t start_count)
    : connections_(connections),
      domains_(domains),
      accounts_(accounts),
      watches_(watches),
      delivery_(delivery),
      admission_(admission),
      transactions_(transactions),
      recorder_(recorder),
      refusals_(refusals),
      live_update_(live_update),
      observer_(observer),
      crashes_(crashes),
      unused_tx_id_(first_unused_tx(start_count)),
      next_id_(first_id) {}

Connection& ConnectionManager::add(Peer peer) {
  auto connection = std::make_unique<Connection>(std::move(peer));
  Connection& added = *connection;
  connections_.emplace(added.id(), std::move(connection));
  added.outbox.report_to(observer_, added.peer());
  open_account(added);
  delivery_.backpressure().add_connection(added);
  observer_.object_event(true, "connection", &added.peer());
  if (domains_.session(added.id()).ring_disabled) added.disable();
  if (is_disabled_for_crashes(added) && crashes_.is_abandoned(added.caller().domid, Work::kSession))
    disable_ring(added);  // drops the watches before they are indexed
  for (const auto& watch : domains_.session(added.id()).watches) watches_.add(*watch);
  return added;
}

void ConnectionManager::open_account(Connection& connection) {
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

void ConnectionManager::remove(Connection& connection) {
  live_update_.on_connection_closed(connection.id());
  for (const auto& watch : domains_.session(connection.id()).watches) watches_.remove(*watch);
  transactions_.drop_all(connection);
  delivery_.remove_connection(connection);
  admission_.take(connection);
  observer_.object_event(false, "connection", &connection.peer());
  const auto account = connection.account;
  connections_.erase(connection.id());
  if (account) accounts_.close(account->owner());
}

void ConnectionManager::drop_session(Connection& connection) {
  transactions_.abandon_all(connection);
  live_update_.on_connection_closed(connection.id());
  admission_.take(connection);
  connection.set_wait_reason(Connection::Wait::kNone);
  delivery_.drop_output(connection);
}

void ConnectionManager::disable_ring(Connection& connection, protocol::ErrorCode reason) {
  assert(connection.peer().ring);
  const bool until_enabled = is_disabled_for_crashes(connection);
  if (connection.is_disabled() && domains_.session(connection.id()).until_enabled == until_enabled)
    return;
  if (until_enabled) {
    observer_.error(hinted(
        fmt::format(
            "dom{}: the daemon crashed repeatedly while working for this guest; ring disabled",
            connection.caller().domid),
        fmt::format("to enable it, run 'xenstore-control vxs-enable-ring {}'",
                    connection.caller().domid)));
  }
  drop_session(connection);
  // This comes first, so that a crash repeats the record instead of losing it.
  if (!connection.is_disabled()) refusals_.on_ring_disabled(connection, reason);
  connection.disable();
  recorder_.force_record(
      store::ConnectionReset{
          .connection = connection.id(), .ring_disabled = true, .until_enabled = until_enabled},
      Completes::kRequest);
}

bool ConnectionManager::is_disabled_for_crashes(const Connection& connection) const noexcept {
  const DomId domid = connection.responsible_domain();
  return domid != CrashLedger::kHost && (crashes_.count(domid) >= CrashLedger::kLimit ||
                                         domains_.session(connection.id()).until_enabled);
}

void ConnectionManager::reset_ring(Connection& connection) {
  assert(connection.peer().ring);
  drop_session(connection);
  if (connection.is_disabled()) refusals_.on_ring_reconnected(connection);
  connection.reopen();
  recorder_.force_record(
      store::ConnectionReset{.connection = connection.id(), .ring_disabled = false},
      Completes::kRequest);
}

void ConnectionManager::session_closed(Connection& connection) {
  transactions_.abandon_all(connection);
  if (domains_.session(connection.id()).watches.empty()) return;
  recorder_.force_record(
      store::ConnectionReset{.connection = connection.id(), .ring_disabled = false});
}

void ConnectionManager::close_lost_sessions() {
  std::set<ConnectionId> lost;
  for (const auto& [id, session] : domains_.state().connections) {
    if (!connections_.contains(id)) lost.insert(id);
  }
  for (const ConnectionId id : lost) {
    recorder_.force_record(store::ConnectionReset{.connection = id, .ring_disabled = false});
  }
}

}  // namespace vxs::daemon
