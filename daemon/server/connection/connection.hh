// The state of one client: its identity, open transactions, quota account, and unsent replies and
// events. The same class is used for sockets and rings. Main thread only.
#pragma once

#include <cassert>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/server/common/peer.hh"
#include "daemon/server/common/request_counters.hh"
#include "daemon/server/connection/outbox.hh"
#include "daemon/server/connection/transaction_log.hh"
#include "daemon/server/quotas/accounts.hh"
#include "daemon/server/quotas/read_set.hh"
#include "daemon/session/crash_ledger.hh"
#include "protocol/error.hh"
#include "protocol/ids.hh"
#include "protocol/path.hh"
#include "protocol/ring_page.hh"
#include "protocol/wire.hh"
#include "store/base/result.hh"
#include "store/state/record.hh"
#include "transactions/branch.hh"
#include "transactions/branch_loader.hh"
#include "transactions/retry_tracker.hh"

namespace vxs::daemon {

/// Returns the first transaction ID for a client whose session was lost. `run` is the daemon's
/// start count. The client may still use IDs from earlier runs, so those must not be reissued. New
/// sessions use the IDs from 1 to 2^30. Each run starts at a point in the following 2^30 IDs,
/// chosen by Fibonacci hashing so that runs are far apart. IDs stay below 2^31, because some
/// clients parse them as signed integers.
[[nodiscard]] constexpr TxId first_unused_tx(std::uint64_t run) noexcept {
  return 0x4000'0000U | ((static_cast<std::uint32_t>(run) * 0x9E37'79B9U) >> 2);
}

/// The limit, in bytes, on unsent output caused by a client's own requests. See
/// Connection::is_backed_up().
inline constexpr std::size_t kMaxUnsent = 256 * 1024;

/// The kinds of path that a request accepts.
enum class PathKinds : std::uint8_t {
  kOrdinary,           ///< "@name" fails with EINVAL
  kOrdinaryOrSpecial,  ///< also "@name": WATCH, UNWATCH, GET_PERMS, SET_PERMS (C3)
};

class Connection {
 public:
  using Peer = daemon::Peer;

  /// The lifecycle of a connection. Only rings can be disabled.
  ///
  ///   kOpen ──close()──► kClosing ──disable()──► kDisabled    reopen() returns to kOpen
  ///     └─────────────────disable()────────────────▲
  enum class Phase : std::uint8_t {
    kOpen,
    kClosing,   ///< the transport flushes the output, then closes the socket or disables the ring
    kDisabled,  ///< the ring is neither read nor written until it is reset (A17, A18)
  };
  /// Why the current request has no reply yet. This is independent of Phase, because a request
  /// keeps waiting while its connection is closing. Every transition is from or to kNone.
  enum class Wait : std::uint8_t {
    kNone,
    kAdmission,   ///< held by Admission and not yet executed
    kCompletion,  ///< spans loop iterations: a live update
  };

  explicit Connection(Peer peer) : peer_(std::move(peer)) {}
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  [[nodiscard]] const Peer& peer() const noexcept { return peer_; }
  [[nodiscard]] ConnectionId id() const noexcept { return peer_.id; }
  [[nodiscard]] const transactions::Caller& caller() const noexcept { return peer_.caller; }
  /// The domain to which a crash during work for this client is attributed.
  [[nodiscard]] DomId responsible_domain() const noexcept {
    return account ? peer_.caller.domid : CrashLedger::kHost;
  }
  /// Sets the domain on whose behalf this client may act (SET_TARGET). kDomIdInvalid clears it.
  /// This applies to its open transactions too.
  void set_target(DomId target, Incarnation incarnation) {
    peer_.caller.target = target;
    peer_.caller.target_incarnation = incarnation;
    for (const auto& [id, branch] : branches) branch->set_caller(peer_.caller);
    if (branch_loader) branch_loader->set_caller(peer_.caller);
  }
  [[nodiscard]] bool has_feature(Feature bit) const noexcept { return (peer_.features & bit) != 0; }
  /// Returns the origin for this connection's next record. The first call looks up in /proc which
  /// program started the client; this is deferred because read-only clients do not need it.
  [[nodiscard]] store::Origin origin() {
    if (started_by_lookup_) started_by_ = std::exchange(started_by_lookup_, nullptr)();
    return store::Origin{.domid = peer_.caller.domid,
                         .incarnation = peer_.caller.incarnation,
                         .connection = peer_.id,
                         .pid = peer_.pid,
                         .uid = peer_.uid,
                         .command = peer_.command,
                         .ordinal = ordinal,
                         .started_by = first_seq_ == 0 ? started_by_ : std::string_view(),
                         .first_seq = first_seq_,
                         .host = peer_.host};
  }
  /// Call this after a record with this connection's origin() has been appended as `seq`.
  void on_record_appended(Seq seq) noexcept {
    // The caller of a standard tool is the author of all its records (store::tool_caller()).
    if (peer_.command.starts_with("xenstore")) return;
    if (first_seq_ == 0 && !started_by_.empty()) first_seq_ = seq;
  }
  /// Sets the process that uses this connection, once it is known.
  void set_process(std::int32_t pid, std::string command) {
    peer_.pid = pid;
    peer_.command = std::move(command);
  }
  /// Marks the connection as forwarded for a process of user `uid` on `host`.
  void set_forwarded(std::string host, std::uint32_t uid) {
    peer_.host = std::move(host);
    peer_.uid = uid;
  }
  /// Sets the callback that origin() uses to find the program that started the client
  /// (store::Origin::started_by).
  void set_started_by_lookup(std::function<std::string()> lookup) {
    started_by_lookup_ = std::move(lookup);
  }
  /// Canonicalises a request's path (C1..C5). The result is a view into `raw`, or into `scratch` if
  /// the path is relative. `default_limit` is the maximum path length for a guest without an
  /// account. Errors: kInval.
  [[nodiscard]] Result<std::string_view, protocol::ErrorCode> canonical_path(
      std::string_view raw, PathKinds kinds, std::uint32_t default_limit,
      std::string& scratch) const {
    protocol::PathContext context;
    context.base_domid = caller().domid;
    context.is_privileged = caller().privileged;
    context.allow_special = kinds == PathKinds::kOrdinaryOrSpecial;
    if (!context.is_privileged) {
      const auto limit = account ? account->limit(config::Quota::kPathMax) : default_limit;
      if (limit != 0) context.guest_limit = limit;
    }
    auto path = protocol::canonicalize_path(raw, context, scratch);
    if (path && account) {
      account->record_peak(config::Quota::kPathMax, protocol::guest_path_length(*path));
    } else if (account && raw.size() > context.guest_limit) {
      account->record_exceeded(config::Quota::kPathMax);
    }
    return path;
  }

  [[nodiscard]] bool is_open() const noexcept { return phase_ == Phase::kOpen; }
  [[nodiscard]] bool is_closing() const noexcept { return phase_ == Phase::kClosing; }
  [[nodiscard]] bool is_disabled() const noexcept { return phase_ == Phase::kDisabled; }
  /// close(), disable() and reopen() change only the Phase. ConnectionManager::disable_ring() and
  /// reset_ring() perform the complete transition.
  void close() noexcept {
    if (is_open()) phase_ = Phase::kClosing;
  }
  void disable() noexcept { phase_ = Phase::kDisabled; }
  void reopen() noexcept { phase_ = Phase::kOpen; }

  [[nodiscard]] Wait wait_reason() const noexcept { return wait_; }
  void set_wait_reason(Wait reason) noexcept {
    assert(wait_ == Wait::kNone || reason == Wait::kNone);
    wait_ = reason;
  }

  /// Returns whether the next request may be executed: the previous reply has been released and the
  /// client is not throttled (G5, G6, E13).
  [[nodiscard]] bool ready() const noexcept {
    return !pending_seq && is_open() && wait_ == Wait::kNone &&
           (account == nullptr || account->throttle_reasons() == 0);
  }
  /// Whether the transport should stop reading requests until output has drained. Events caused by
  /// other clients do not count here, or a flood would block the watcher's own requests.
  [[nodiscard]] bool is_backed_up() const noexcept {
    return outbox.unsent_bytes() >= kMaxUnsent + outbox.foreign_event_bytes() ||
           congested_watchers != 0;
  }
  /// Returns whether the guest may reset its ring now (A20). Each reset appends a record, so a
  /// guest that has exhausted its share of the journal has to wait.
  [[nodiscard]] bool may_reset() const noexcept {
    return account == nullptr || (account->throttle_reasons() & kThrottleJournal) == 0;
  }
  [[nodiscard]] bool has_transactions() const noexcept {
    return !branches.empty() || branch_loader != nullptr;
  }
  [[nodiscard]] std::string describe() const { return peer_.describe(); }

  Outbox outbox;

  // --- managed by the Server and its components ----------------------------
  /// The number of the latest request on this connection, starting at 1.
  std::uint64_t ordinal = 0;
  /// Set at the first request in this process. Shared by the socket connections of one command.
  std::shared_ptr<ClientCounters> counters;
  /// The open transactions. Each one is a branch of the tree.
  std::map<TxId, std::unique_ptr<transactions::Branch>> branches;
  /// Set after a restart until the transactions have been read from `log`. Until then, `branches`
  /// is empty and no request is executed.
  std::unique_ptr<transactions::BranchLoader> branch_loader;
  /// Logs open transactions so that they survive a restart. If nullptr, they are not preserved.
  TransactionLog* log = nullptr;
  TxId next_tx = 1;
  transactions::RetryTracker retries;
  /// False while the domain is being released and after it has been destroyed (F6). This is
  /// independent of Phase, because it applies in every phase and a failed release is rolled back.
  bool receives_events = true;
  /// The ring could not be attached since the restart. Its events are queued, but the domain cannot
  /// read them yet, and no mapped page proves the domain's identity.
  bool unattached = false;
  /// Whether the connection is listed for the transport to service at the end of this loop
  /// iteration.
  bool dirty = false;
  /// Whether the connection is listed as having output that is waiting for the journal.
  bool waiting_for_journal = false;

  /// The record that must be durable before the last reply is released and the next request is
  /// executed, or 0 if there is none.
  Seq pending_seq = 0;

  /// The number of times that Transactions::prepare() has rebased the transaction that is being
  /// committed.
  unsigned rebase_count = 0;
  /// The next request commits a large transaction, which takes 1 to 2 ms and cannot be split up.
  bool large_commit_pending = false;

  // --- quotas and fairness ---------------------------------------------------
  /// The guest's quota account, or nullptr if no quotas apply to the client (G1).
  std::shared_ptr<Account> account;
  /// The request that is held during Wait::kAdmission.
  struct HeldRequest {
    protocol::Header header;
    std::string payload;
    std::int64_t until_us = 0;  ///< monotonic deadline of the wait
    bool is_transaction_start =
        false;  ///< TRANSACTION_START, held until Admission::hold_transaction_starts(false)
    std::uint64_t record_bytes = 0;  ///< if non-zero, the journal space that the request needs
    std::optional<DomId> cleanup{};  ///< the dead domain whose nodes must be removed first
    bool is_cleanup_running = false;
  };
  HeldRequest held{};
  /// Guests only: the number of paths recently changed by large transactions (see Backpressure).
  DecayingSum bulk_changes;
  /// dom0 clients only: the number of congested watchers that the next request waits for.
  unsigned congested_watchers = 0;
  /// Privileged clients only: the number of consecutive transactions that failed with EAGAIN, and
  /// the read set of the last one.
  unsigned consecutive_conflicts = 0;
  std::shared_ptr<const ReadSet> read_set;

 private:
  Phase phase_ = Phase::kOpen;
  Wait wait_ = Wait::kNone;
  Peer peer_;
  std::function<std::string()> started_by_lookup_;
  std::string started_by_;
  Seq first_seq_ = 0;  ///< the record that contains started_by_; 0 if none yet
};

/// All current connections, by ID. Only ConnectionManager adds and removes entries.
using Connections = std::map<ConnectionId, std::unique_ptr<Connection>>;

/// Returns nullptr if there is no such connection.
[[nodiscard]] inline Connection* find_connection(const Connections& connections,
                                                 ConnectionId id) noexcept {
  const auto found = connections.find(id);
  return found == connections.end() ? nullptr : found->second.get();
}

}  // namespace vxs::daemon
