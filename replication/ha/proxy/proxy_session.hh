// One client of an HA store. The session outlives its connections to the leader's daemon, and
// restores the client's watches on each new one. It does no I/O and reads no clock.
//
// It sends one request at a time, as the daemon executes them, so at most one outcome is unknown
// when a connection ends. The errors that it adds are:
// - EBUSY: the leader did not answer in time, and the request had no effect.
// - EIO: the request may or may not have changed the store. It is never sent again.
// - EAGAIN: the transaction was open when a connection ended, and had no effect. Its snapshot is
//   gone, so its reads fail too, and so does its end, even if that is an abort.
//
// It also enforces the leader's byte budget, by delaying a write before it is sent. Delaying the
// upload instead would hold up every client's replies, and let the requests time out.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/client/forwarding.hh"
#include "protocol/error.hh"
#include "protocol/ids.hh"
#include "protocol/wire.hh"

namespace vxs::replication {

/// Call advance() after any other non-const method, after changing a buffer, and at deadline().
class ProxySession {
 public:
  using Time = std::chrono::microseconds;  ///< on any monotonic clock

  /// The caller appends to the inputs, and removes what it has sent from the outputs.
  struct Buffers {
    std::string input, output;
  };
  Buffers client, daemon;

  /// `timeout` bounds the wait for a connection, and the wait for each reply.
  ProxySession(const client::ForwardedClient& origin, Time timeout, Time now);

  /// Reports a new connection to the daemon. REQUIRES: !is_connected()
  void connect();
  /// Processes the remaining input from the daemon, and ends the connection if there is one.
  void close(Time now);
  /// Processes the inputs and timeouts. The caller must close the connection if is_connected()
  /// becomes false.
  void advance(Time now);

  /// Delays each later write by `overdraft` for every 64 KiB that it adds to etcd, and extends its
  /// timeout accordingly. The overdraft thus stops growing at about 64 KiB per busy client, and
  /// small writes wait least. A transaction pays for its writes one by one, before its commit.
  void set_overdraft(Time overdraft) noexcept { overdraft_ = overdraft; }

  [[nodiscard]] bool is_connected() const noexcept { return is_connected_; }
  /// Returns the time since which no daemon has answered, or nullopt if one is serving the session.
  [[nodiscard]] std::optional<Time> unavailable_since() const noexcept {
    return unavailable_since_;
  }
  [[nodiscard]] Time deadline() const noexcept;
  /// Flow control: whether the caller should read from the client and from the daemon.
  [[nodiscard]] bool wants_client_input() const noexcept;
  [[nodiscard]] bool wants_daemon_input() const noexcept;
  /// Returns whether every complete request has been answered.
  [[nodiscard]] bool is_idle() const noexcept;
  /// Returns whether the client has sent an oversized request, and must be closed (A7).
  [[nodiscard]] bool is_broken() const noexcept;
  /// Returns true once after the daemon could not replay the missed events.
  [[nodiscard]] bool take_replay_failure() noexcept { return std::exchange(replay_failed_, false); }

 private:
  struct Message {
    protocol::Header header;
    std::string payload;
    [[nodiscard]] protocol::MessageType type() const noexcept {
      return static_cast<protocol::MessageType>(header.type);
    }
  };
  /// A request to the daemon, and what to do with its reply.
  struct Exchange {
    enum class Purpose : std::uint8_t {
      kForward,       ///< identifies the client
      kRestoreWatch,  ///< registers a watch again
      kBarrier,       ///< its reply follows the initial events of the restored watches
      kReplay,        ///< fires the missed events
      kPosition,      ///< updates position_, and shows that the connection is alive
      kAbort,         ///< ends a transaction that the client can no longer commit
      kRequest,       ///< request_ itself
    } purpose;
    Message message;
  };
  struct Watch {
    std::string registration;  ///< the payload of its WATCH request
    bool has_fired = false;    ///< the client has received the initial event
  };
  struct Transaction {
    TxId daemon_id = 0;  ///< 0 if the transaction is lost
    bool has_writes = false;
  };

  void disconnect(Time now);
  void read_daemon_input(Time now);
  void on_event(std::string_view payload);
  void on_reply(const Exchange& exchange, const Message& reply, Time now);
  void on_replayed(bool is_complete);
  /// Updates the watches and transactions, and passes the reply on.
  void on_request_done(Message reply);

  bool take_request(Time now);
  [[nodiscard]] Time throttle_delay(const Message& request) const;
  /// Answers request_ if it needs no daemon or has timed out.
  bool answer_locally(Time now);
  void answer_in_lost_transaction();
  void send_next(Time now);
  [[nodiscard]] Exchange exchange_for_request();
  [[nodiscard]] bool may_change_store(const Message& request) const;
  void answer(std::uint32_t type, std::string_view payload);
  void fail(protocol::ErrorCode error);

  const std::string forward_request_;
  const Time timeout_;

  bool is_connected_ = false;
  std::optional<Time> unavailable_since_;
  std::deque<Exchange> queued_;  ///< precede request_
  std::optional<Exchange> in_flight_;
  Time in_flight_deadline_{};

  std::optional<Message> request_;  ///< the client's oldest unanswered request
  Time request_send_at_{}, request_deadline_{};
  Time overdraft_{};

  std::map<std::pair<std::string, std::string>, Watch> watches_;  ///< by absolute path and token
  Seq position_ = 0;  ///< the client has been sent all events up to this record
  Time next_position_at_{};
  bool drops_events_ = false;  ///< the replay covers the events that arrive while this is set
  bool replay_failed_ = false;

  std::map<TxId, Transaction> transactions_;  ///< by the ID that the client knows
  TxId next_transaction_ = 1;
};

}  // namespace vxs::replication
