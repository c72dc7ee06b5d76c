// Adds, resets and removes connections. Several components hold state for each connection: its
// account, watches, transactions, held request and queued output. This class sets up and discards
// that state in the right order, for the transports and for IntroducedDomains alike.
#pragma once

#include <algorithm>
#include <cstdint>

#include "daemon/server/common/observer.hh"
#include "daemon/server/common/peer.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/delivery/delivery.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/execution/admission.hh"
#include "daemon/server/execution/live_update.hh"
#include "daemon/server/execution/refusal_recorder.hh"
#include "daemon/server/execution/state_recorder.hh"
#include "daemon/server/execution/transactions.hh"
#include "daemon/server/quotas/accounts.hh"
#include "daemon/server/watches/watches.hh"

namespace vxs::daemon {

/// Main thread only.
class ConnectionManager {
 public:
  /// All references must outlive this object. See ServerOptions for the last two parameters.
  ConnectionManager(Connections& connections, const Domains& domains, Accounts& accounts,
                    Watches& watches, Delivery& delivery, Admission& admission,
                    Transactions& transactions, StateRecorder& recorder, RefusalRecorder& refusals,
                    LiveUpdate& live_update, Observer& observer, const CrashLedger& crashes,
                    ConnectionId first_id, std::uint64_t start_count);

  /// Adds a connection, with the watches that are recorded for its ID. It is valid until remove().
  Connection& add(Peer peer);
  void remove(Connection& connection);
  /// Returns nullptr if there is no such connection.
  [[nodiscard]] Connection* find(ConnectionId id) const noexcept {
    return find_connection(connections_, id);
  }

  /// Stops serving a ring after a protocol violation (A17, J10), and drops its watches,
  /// transactions and queued output. The connection is no longer ready() and receives no events,
  /// but its domain stays introduced. Also records is_disabled_for_crashes(). Does nothing if the
  /// ring is already disabled in the same way. `reason` is for the history (store::kRingRequest).
  /// REQUIRES: peer().ring. Must not be called during a request of the same connection.
  void disable_ring(Connection& connection, protocol::ErrorCode reason = protocol::ErrorCode::kIo);
  /// Returns whether this is the ring of a guest that has reached the limit on crashes. Such a ring
  /// must stay disabled until IntroducedDomains::enable_ring().
  [[nodiscard]] bool is_disabled_for_crashes(const Connection& connection) const noexcept;
  /// Starts a new session on the same ring (F3, A20). Drops the watches, transactions, queued
  /// output and any held request, and undoes disable_ring().
  /// REQUIRES: peer().ring. Must not be called during a request of the same connection.
  void reset_ring(Connection& connection);
  /// See Transactions::abandon_all().
  void abandon_transactions(Connection& connection) { transactions_.abandon_all(connection); }
  /// Records the end of a disconnected client's transactions and watches. Call remove() next.
  void session_closed(Connection& connection);
  /// Like session_closed(), for all connections that did not survive the restart.
  void close_lost_sessions();

  /// Allocates a connection ID. IDs are never reused within a state directory.
  [[nodiscard]] ConnectionId new_id() noexcept { return next_id_++; }
  /// Marks `id` as used by a connection from an earlier run.
  void reserve_id(ConnectionId id) noexcept { next_id_ = std::max(next_id_, id + 1); }
  /// Returns the first transaction ID for a ring that stays connected although its session was
  /// lost.
  [[nodiscard]] TxId unused_tx_id() const noexcept { return unused_tx_id_; }
  /// Returns the ID that new_id() will allocate next.
  [[nodiscard]] ConnectionId next_id() const noexcept { return next_id_; }

 private:
  void open_account(Connection& connection);
  /// The common part of disable_ring() and reset_ring().
  void drop_session(Connection& connection);

  Connections& connections_;
  const Domains& domains_;
  Accounts& accounts_;
  Watches& watches_;
  Delivery& delivery_;
  Admission& admission_;
  Transactions& transactions_;
  StateRecorder& recorder_;
  RefusalRecorder& refusals_;
  LiveUpdate& live_update_;
  Observer& observer_;
  const CrashLedger& crashes_;
  const TxId unused_tx_id_;
  ConnectionId next_id_;
};

}  // namespace vxs::daemon
