// Leader election and journal replication for one store, as a state machine that uses no clock,
// network or child processes. The caller (replication/app/driver.hh) passes in the current time and
// etcd's replies, and executes the actions that the state machine returns.
//
// Safety rests on two rules:
// - Every transaction is guarded by the store's `leader` key, so it commits only if no other
//   replicator has modified that key since the previous transaction.
// - A transaction with an unknown outcome is resent unchanged until the key reveals the outcome.
#pragma once

#include <cassert>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "replication/copy/copier.hh"
#include "replication/copy/restore.hh"
#include "replication/etcd/etcd.hh"
#include "replication/writer/writer_key.hh"

namespace vxs::replication {

/// A CLOCK_BOOTTIME reading or a duration. That clock is monotonic and keeps running during
/// suspend.
using Time = std::chrono::microseconds;

struct WriterOptions {
  enum class Role : std::uint8_t {
    kCopy,   ///< mirror a host's own store to etcd; there is no failover
    kServe,  ///< serve an HA store as its leader, or stand by for failover
    kPut,    ///< create an HA store from a journal, and resign once it is uploaded
  };
  std::string store;  ///< name of the store in etcd
  std::string host;   ///< name of this host
  std::string id;     ///< unique ID of this replicator process
  Role role = Role::kCopy;
  /// Another leader is presumed dead after this long without a heartbeat.
  Time ttl{};
  Time interval{};  ///< heartbeat interval when there are no changes
  /// The store's journal directory. For kServe, a failover replaces its contents. For kMirror it
  /// may be empty, in which case etcd holds no journal.
  std::string journal_dir;
  /// The last leader key that was committed from `journal_dir`, if any.
  std::optional<WriterKey> last{};
  /// The newest leader key, from any host, that this host saw before this process started.
  std::optional<WriterKey> seen{};
  Seq local_seq = 0;  ///< last sequence number in `journal_dir`; 0 if it is empty
  /// For kBootstrap: an existing store may be overwritten if it has this term.
  std::optional<std::uint64_t> replaced_epoch{};
  /// Acquire the leader key without waiting for the TTL or fencing. The administrator has verified
  /// that the previous leader is down.
  bool take_over = false;
};

/// Permits the daemon to send replies that depend on records up to `seq`, until `expiry`.
struct Grant {
  Seq seq = 0;
  Time until{};
  friend bool operator==(const Grant&, const Grant&) = default;
};

// The actions that Leader::next_action() returns. A ReadRequest is an action too.
/// Wait for external events.
struct Wait {
  Time until{};         ///< call next_action() at this time, or after wake()
  std::string trouble;  ///< if not empty, the reason why the journal cannot be read
};
/// Send a transaction to etcd, then call on_reply().
struct Commit {
  const Transaction* transaction;  ///< valid until on_reply() is called
};
/// The previous leader has timed out. Run the fence command, then call on_fence_result().
struct Fence {
  WriterKey silent;
};
/// The journal has been restored to `<journal_dir>.new`. Move it into place, then call
/// on_installed().
struct Install {
  Restored restored;
};
/// This host has lost leadership. Stop the daemon immediately, then call on_stepped_down().
struct Stop {
  std::string why;
};
/// A fatal error that needs an administrator. `reason` describes the problem and the remedy.
struct Refuse {
  std::string why;
};
/// The state machine has finished after resign() or abandon().
struct End {};
using Action = std::variant<Wait, Read, Commit, Fence, Install, Stop, Refuse, End>;

/// Competes for a store's leader key and, while holding it, replicates the journal. Not
/// thread-safe.
class Writer {
 public:
  /// `env` must outlive this object.
  Writer(store::Env& env, WriterOptions options);

  /// Returns the next action. The caller must execute it and report its result before calling this
  /// function again. `timestamp` is the wall-clock time to record in the leader key; it is
  /// informational only.
  [[nodiscard]] Action next(Time now, const std::string& clock);

  /// Reports the result of a ReadRequest or Commit action. `sent_at` must not be later than the
  /// time at which the request was sent, because the lease is measured from it.
  void answer(Time sent, Time now, const tl::expected<Page, std::string>& page);
  void answer(Time sent, Time now, const Committed& committed);
  void fenced(Time now, bool ok);
  void installed();
  void stopped();

  /// Signals that the daemon is waiting for new records to be replicated.
  void wake() noexcept { woken_ = true; }
  /// Queues changes to other keys of this host, such as its VM list, for the next transaction.
  /// REQUIRES: is_active() && !has_queued_changes()
  void add(Batch more) {
    assert(is_serving() && !has_more());
    more_ = std::move(more);
  }
  /// Returns whether the changes passed to queue_changes() are still uncommitted.
  [[nodiscard]] bool has_more() const noexcept { return !more_.empty(); }
  /// Uploads the remaining records and then releases the leader key. Call this after the daemon has
  /// exited.
  void resign() noexcept { resigning_ = true; }
  /// Finishes without releasing the leader key, for use when etcd is unreachable. The next action
  /// is Exit, and other hosts must wait for the TTL.
  void abandon() noexcept;

  /// Returns whether this host is the leader and has the complete journal, so that the daemon may
  /// run.
  [[nodiscard]] bool is_serving() const noexcept { return phase_ == Phase::kWriting; }
  [[nodiscard]] Grant grant() const;
  /// Returns the last time at which etcd had all records of the journal, or nullopt if the journal
  /// is not being replicated.
  [[nodiscard]] std::optional<Time> complete_at() const noexcept { return complete_at_; }
  /// Returns the newest leader key that this host has seen. Save it for LeaderOptions::last_seen.
  [[nodiscard]] const WriterKey& newest() const noexcept { return highest_; }
  /// Returns the last leader key that this process committed; valid once is_active(). Save it for
  /// LeaderOptions::last_written.
  [[nodiscard]] const WriterKey& key() const noexcept { return confirmed_; }

 private:
  enum class Phase : std::uint8_t {
    kLooking,     ///< polling the leader key
    kFencing,     ///< fencing the previous leader
    kTaking,      ///< writing the leader key for a new term
    kRestoring,   ///< downloading the journal
    kInstalling,  ///< moving the restored journal into place
    kListing,     ///< listing the journal chunks in etcd
    kWriting,
    kLost,  ///< another replicator has changed the leader key
    kRefusing,
    kEnded,
  };

  [[nodiscard]] Action copy(Time now, const std::string& clock);
  [[nodiscard]] Action write(const std::string& clock, std::optional<Batch> batch);
  void resolve(Time sent, Time now, const Page& page);
  void done(Time sent, std::int64_t revision);
  void pause(Time now);
  void enter();
  void check_restored();
  void consider(Time sent, Time now, const Page& page);
  [[nodiscard]] tl::expected<void, std::string> may_take(const std::optional<WriterKey>& key) const;
  void take();
  void refuse(std::string why);
  [[nodiscard]] WriterKey::State state() const noexcept;
  [[nodiscard]] Time next_beat() const noexcept { return confirmed_at_ + options_.interval; }

  store::Env& env_;
  const WriterOptions options_;
  const std::string key_name_, journal_;  ///< etcd key and key prefix
  Phase phase_ = Phase::kLooking;
  bool resigning_ = false;
  std::string why_;  ///< for kLeadershipLost and kFailed

  // The observed state of the leader key.
  /// Revision of the leader key when it was last read or written. 0 if the key does not exist, and
  /// -1 if it has not been read yet.
  std::int64_t revision_ = -1;
  std::optional<WriterKey> other_;  ///< the key as last read
  std::optional<WriterKey> last_;   ///< LeaderOptions::last_written, for as long as it is valid
  bool is_own_ = false;             ///< the journal in etcd was uploaded from `journal_dir`
  bool take_over_;                  ///< applies to the first acquisition only
  WriterKey highest_;               ///< the newest key that this host has seen
  Time unchanged_since_{}, next_look_ = Time::min();
  bool was_blind_ = false;  ///< a read has failed since the key was last evaluated

  // The most recent transaction.
  Transaction transaction_;
  WriterKey written_;  ///< the leader key that it writes
  bool has_batch_ = false;
  std::optional<Time> first_sent_;
  enum class Doubt : std::uint8_t {
    kNone,  ///< its outcome is known
    kSend,  ///< it must be sent or resent
    kRead,  ///< the leader key must be read to learn its outcome
  } doubt_ = Doubt::kNone;
  Time next_try_ = Time::min();
  Time pause_;  ///< delay before the retry after the next error

  WriterKey confirmed_;  ///< leader key of the last committed transaction
  Time confirmed_at_{};  ///< when that transaction was sent
  Time next_pass_ = Time::min();
  bool has_all_records_ = false;  ///< the most recent transaction brings etcd up to date
  std::optional<Time> complete_at_;
  bool woken_ = false;
  std::optional<Copier> copier_;  ///< unset if the journal is not replicated
  Batch more_;                    ///< from queue_changes()
  bool sends_more_ = false;       ///< the most recent transaction contains `queued_`
  std::optional<Restore> restore_;
};

}  // namespace vxs::replication
