// One client: who it is, its open transactions, its quotas, and the replies and events that it has
// not been sent yet. Sockets and rings use the same class.
#pragma once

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

class Connection {
 public:
  /// Who is at the other end.
  struct Peer {
    ConnectionId id = 0;
    transactions::Caller caller;
    std::int32_t pid = 0;  ///< SO_PEERCRED; 0: not a socket
    std::uint32_t uid = 0;
    std::string command;  ///< the peer's command name, from its first request on; any bytes
    std::uint32_t features = kSocketFeatures;
    bool ring = false;  ///< served by Rings, else by SocketServer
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
  /// Says who started the peer (store::Origin::started_by). Called once at most, because who only
  /// reads makes no record.
  void set_starter(std::function<std::string()> ask) { ask_starter_ = std::move(ask); }
  /// True if the next request may be carried out: the reply to the last one may leave, and no quota
  /// makes the client wait (G5, G6, E13).
  [[nodiscard]] bool ready() const noexcept {
    return !pending && !doomed && !frozen && !held && !parked && !reporting &&
           (account == nullptr || account->blocked() == 0);
  }
  /// Whether the guest may reset its ring now (A20). Each reset makes a record, so a guest that has
  /// used up its share of the journal has to wait.
  [[nodiscard]] bool may_reset() const noexcept {
    return account == nullptr || (account->blocked() & kPauseJournal) == 0;
  }
  /// "dom0 connection 7 (pid 123 xl)", escaped: for logs.
  [[nodiscard]] std::string describe() const;

  Outbox outbox;

  // --- owned by the Server -------------------------------------------------
  /// The number of the newest request, counted from 1 for each connection.
  std::uint64_t ordinal = 0;
  std::map<TxId, std::unique_ptr<transactions::Branch>> branches;
  /// Where open transactions are logged for the next process. nullptr: they end with this one.
  TransactionLog* log = nullptr;
  TxId next_tx = 1;
  /// Set when the connection must go; the transport closes it. A ring is frozen instead.
  bool doomed = false;
  /// A ring that misbehaved: neither read nor written until it is introduced or connected anew
  /// (A17, A18). Set by Server::freeze(), cleared by Server::reset_ring().
  bool frozen = false;
  /// Gets no watch events any more, because its domain is dead or being released (F6).
  bool deaf = false;
  /// The last request takes longer, such as a live update. Server::answer_parked() or the next
  /// process answers it. Until then the connection's next request waits.
  bool parked = false;
  /// Its last transaction fired events that are not all queued yet. The next request waits, also if
  /// the ring begins anew meanwhile.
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
  /// A request that was read and is not carried out yet: a guest's write that waits for a
  /// privileged transaction or for room in the journal, or a TRANSACTION_START that waits for a
  /// live update (H6). The connection's next request waits for it.
  struct Held {
    protocol::Header header;
    std::string payload;
    std::int64_t until_us = 0;       ///< it waits no longer than this
    bool start = false;              ///< TRANSACTION_START: waits for Server::hold_starts(false)
    std::uint64_t record_bytes = 0;  ///< not 0: waits until the journal has room for them
  };
  std::optional<Held> held;
  /// On the list of connections with unread events that may expire or hold guests up (D15, G5).
  bool expiring = false;
  /// The client left too many events unread, and one more was queued for each of its watches, from
  /// this position of the output on. Until the first of them leaves, no other event is needed,
  /// because a client that hears of a change reads anew.
  std::optional<std::uint64_t> summary{};
  [[nodiscard]] bool has_summary() const noexcept {
    return summary && outbox.position() <= *summary && *summary < outbox.end();
  }
  /// The guest left an event unread for a second. Until it has read all, nobody waits for it.
  bool stuck = false;
  /// Privileged clients only: how many transactions in a row failed with EAGAIN, and what the last
  /// of them had read.
  unsigned losses = 0;
  std::shared_ptr<const ReadSet> read_set;

 private:
  Peer peer_;
  std::function<std::string()> ask_starter_;
  std::string started_by_;
  Seq first_seq_ = 0;  ///< the record that has started_by_; 0: none yet
};

}  // namespace vxs::daemon
