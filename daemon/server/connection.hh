// One client: who it is, its open transactions, its quotas, and the replies and events that it has
// not been sent yet. Sockets and rings use the same class.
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

#include "daemon/server/account.hh"
#include "daemon/server/outbox.hh"
#include "daemon/server/read_set.hh"
#include "daemon/server/transaction_log.hh"
#include "protocol/error.hh"
#include "protocol/ids.hh"
#include "protocol/path.hh"
#include "protocol/wire.hh"
#include "store/record.hh"
#include "transactions/branch.hh"

namespace vxs::daemon {

/// Feature bits of the ring page and of GET_FEATURE (A19).
enum Feature : std::uint32_t {
  kFeatureReconnect = 1,
  kFeatureError = 2,
  kFeatureWatchDepth = 4,
  kFeatureDomIdAny = 8,
};
/// The first transaction id for a client whose session was lost, in the daemon's nth run. The
/// client may still use ids of earlier runs, so none of those may be given again. New sessions use
/// the ids from 1 to 2^30. Each run begins somewhere in the next 2^30, far from other runs because
/// multiples of the golden ratio are spread evenly. Ids stay below 2^31, because some clients read
/// them as signed numbers.
[[nodiscard]] constexpr TxId first_unused_tx(std::uint64_t run) noexcept {
  return 0x4000'0000U | ((static_cast<std::uint32_t>(run) * 0x9E37'79B9U) >> 2);
}

inline constexpr std::uint32_t kSocketFeatures = 14;
inline constexpr std::uint32_t kOfferedFeatures = 15;

/// The most unsent output that a client's own requests may cause: Connection::is_backed_up().
inline constexpr std::size_t kMaxUnsent = 256 * 1024;

/// The kinds of path that a request accepts.
enum class Names : std::uint8_t {
  kOrdinary,    ///< "@name" is EINVAL
  kSpecialToo,  ///< WATCH, UNWATCH, GET_PERMS, SET_PERMS (C3)
};

class Connection {
 public:
  /// The client at the other end.
  struct Peer {
    ConnectionId id = 0;
    transactions::Caller caller;
    std::int32_t pid = 0;  ///< SO_PEERCRED; 0: not a socket
    std::uint32_t uid = 0;
    std::string command;  ///< the peer's command name, from its first request on; any bytes
    std::uint32_t features = kSocketFeatures;
    bool ring = false;  ///< served by Rings, else by SocketServer
  };

  /// How the connection lives. A socket is never frozen.
  ///
  ///   kOpen ──close()──► kClosing ──freeze()──► kFrozen     reopen() leads from each to kOpen
  ///     └─────────────────freeze()────────────────▲
  enum class Phase : std::uint8_t {
    kOpen,
    kClosing,  ///< the transport sends what is queued, then closes the socket or freezes the ring
    kFrozen,   ///< a ring that is neither read nor written until it begins anew (A17, A18)
  };
  /// The reason why the newest request has no reply yet. This is no Phase, because a request
  /// goes on waiting when its connection begins to close. Each wait begins and ends in kNothing.
  enum class Wait : std::uint8_t {
    kNothing,
    kAdmission,   ///< it is not carried out yet: Admission holds it
    kCompletion,  ///< it takes several passes: a live update, or the events of a large transaction
  };

  explicit Connection(Peer peer) : peer_(std::move(peer)) {}
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  [[nodiscard]] const Peer& peer() const noexcept { return peer_; }
  [[nodiscard]] ConnectionId id() const noexcept { return peer_.id; }
  [[nodiscard]] const transactions::Caller& caller() const noexcept { return peer_.caller; }
  /// SET_TARGET: the guest this one may act for from now on; kDomIdInvalid: nobody.
  void set_target(DomId target, Incarnation incarnation) noexcept {
    peer_.caller.target = target;
    peer_.caller.target_incarnation = incarnation;
  }
  [[nodiscard]] bool has_feature(Feature bit) const noexcept { return (peer_.features & bit) != 0; }
  /// The origin of this connection's next record. The first call reads in /proc what started the
  /// client, because a client that only reads needs no such look.
  [[nodiscard]] store::Origin origin() {
    if (ask_starter_) started_by_ = std::exchange(ask_starter_, nullptr)();
    return store::Origin{.domid = peer_.caller.domid,
                         .incarnation = peer_.caller.incarnation,
                         .connection = peer_.id,
                         .pid = peer_.pid,
                         .uid = peer_.uid,
                         .command = peer_.command,
                         .ordinal = ordinal,
                         .started_by = first_seq_ == 0 ? started_by_ : std::string_view(),
                         .first_seq = first_seq_};
  }
  /// The journal has a record with this origin now, as number `seq`.
  void recorded(Seq seq) noexcept {
    if (first_seq_ == 0 && !started_by_.empty()) first_seq_ = seq;
  }
  /// The peer's command name, once it is known.
  void set_command(std::string command) { peer_.command = std::move(command); }
  /// `ask` names the program that started the peer (store::Origin::started_by). origin() calls it.
  void set_starter(std::function<std::string()> ask) { ask_starter_ = std::move(ask); }
  /// A request's path, made canonical (C1..C5): a view into `raw`, or into `scratch` if it is
  /// relative. `default_limit`: the longest path of a guest without an account. Errors: kInval.
  [[nodiscard]] tl::expected<std::string_view, protocol::Error> canonical_path(
      std::string_view raw, Names names, std::uint32_t default_limit, std::string& scratch) const {
    protocol::PathContext context;
    context.base_domid = caller().domid;
    context.is_privileged = caller().privileged;
    context.allow_special = names == Names::kSpecialToo;
    if (!context.is_privileged) {
      const auto limit = account ? account->limit(config::Quota::kPathMax) : default_limit;
      if (limit != 0) context.guest_limit = limit;
    }
    auto path = protocol::canonicalize_path(raw, context, scratch);
    if (path && account) {
      account->saw(config::Quota::kPathMax, protocol::guest_path_length(*path));
    } else if (account && raw.size() > context.guest_limit) {
      account->hit(config::Quota::kPathMax);
    }
    return path;
  }

  [[nodiscard]] bool is_open() const noexcept { return phase_ == Phase::kOpen; }
  [[nodiscard]] bool is_closing() const noexcept { return phase_ == Phase::kClosing; }
  [[nodiscard]] bool is_frozen() const noexcept { return phase_ == Phase::kFrozen; }
  /// These three change only the Phase. Server::freeze() and reset_ring() do the rest.
  void close() noexcept {
    if (is_open()) phase_ = Phase::kClosing;
  }
  void freeze() noexcept { phase_ = Phase::kFrozen; }
  void reopen() noexcept { phase_ = Phase::kOpen; }

  [[nodiscard]] Wait waits_for() const noexcept { return wait_; }
  void wait_for(Wait what) noexcept {
    assert(wait_ == Wait::kNothing || what == Wait::kNothing);
    wait_ = what;
  }

  /// True if the next request may be carried out: the reply to the last one may leave, and no quota
  /// makes the client wait (G5, G6, E13).
  [[nodiscard]] bool ready() const noexcept {
    return !pending && is_open() && wait_ == Wait::kNothing && !reporting &&
           (account == nullptr || account->blocked() == 0);
  }
  /// Whether the transport should stop reading requests until output has drained. Events caused by
  /// other clients do not count here, or a flood would block the watcher's own requests.
  [[nodiscard]] bool is_backed_up() const noexcept {
    return outbox.unsent() >= kMaxUnsent + outbox.foreign_event_bytes() || throttled_by != 0;
  }
  /// Whether the guest may reset its ring now (A20). Each reset makes a record, so a guest that has
  /// used up its share of the journal has to wait.
  [[nodiscard]] bool may_reset() const noexcept {
    return account == nullptr || (account->blocked() & kPauseJournal) == 0;
  }
  /// "dom0 connection 7 (pid 123 xl)", escaped: for logs.
  [[nodiscard]] std::string describe() const;

  Outbox outbox;

  // --- owned by the Server and its parts -----------------------------------
  /// The number of the newest request, counted from 1 for each connection.
  std::uint64_t ordinal = 0;
  std::map<TxId, std::unique_ptr<transactions::Branch>> branches;
  /// Where open transactions are logged for the next process. nullptr: they end with this one.
  TransactionLog* log = nullptr;
  TxId next_tx = 1;
  /// False while the domain is being released, and after its death (F6). This is no Phase, because
  /// it holds in each of them, and a release that fails is taken back.
  bool gets_events = true;
  /// The ring could not be attached since the restart. Its events are queued, but the domain cannot
  /// read them yet, and no mapped page proves the domain's identity.
  bool unattached = false;
  /// The last transaction fired events that are not all queued yet, so the next request waits.
  /// Unlike a Wait, this goes on when the ring begins anew.
  bool reporting = false;
  /// On the list of connections at which the transport looks at the end of this pass.
  bool dirty = false;
  /// On the list of connections with output that waits for the journal.
  bool waiting = false;

  /// The record for which the reply to the last request waits. The next request waits for it too.
  /// 0: none.
  Seq pending = 0;

  /// How often Server::prepare() moved the base of the transaction that END names.
  unsigned moves = 0;
  /// The next request ends a long transaction, in one piece of a millisecond or two.
  bool ends_long = false;

  // --- quotas and fairness ---------------------------------------------------
  /// Counts what a guest uses, against its quotas. nullptr: the client has no quotas (G1).
  std::shared_ptr<Account> account;
  /// The request that waits, during Wait::kAdmission.
  struct Held {
    protocol::Header header;
    std::string payload;
    std::int64_t until_us = 0;       ///< it waits no longer than this
    bool start = false;              ///< TRANSACTION_START: waits for Admission::hold_starts(false)
    std::uint64_t record_bytes = 0;  ///< not 0: waits until the journal has room for them
  };
  Held held{};
  /// Guests only: the paths that its large transactions changed recently (Backpressure).
  RecentSum bulk_changes;
  /// dom0 clients only: the number of congested watchers that the next request waits for.
  unsigned throttled_by = 0;
  /// Privileged clients only: how many transactions in a row failed with EAGAIN, and what the last
  /// of them had read.
  unsigned losses = 0;
  std::shared_ptr<const ReadSet> read_set;

 private:
  Phase phase_ = Phase::kOpen;
  Wait wait_ = Wait::kNothing;
  Peer peer_;
  std::function<std::string()> ask_starter_;
  std::string started_by_;
  Seq first_seq_ = 0;  ///< the record that has started_by_; 0: none yet
};

}  // namespace vxs::daemon
