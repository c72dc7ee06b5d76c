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

#include "replication/etcd/etcd.hh"
#include "replication/leader/leader_key.hh"
#include "replication/mirror/journal_mirror.hh"
#include "replication/mirror/journal_restorer.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// A CLOCK_BOOTTIME reading or a duration. That clock is monotonic and keeps running during
/// suspend.
using Time = std::chrono::microseconds;

struct LeaderOptions {
  enum class Role : std::uint8_t {
    kMirror,     ///< mirror a host's own store to etcd; there is no failover
    kServe,      ///< serve an HA store as its leader, or stand by for failover
    kBootstrap,  ///< create an HA store from a journal, and resign once it is uploaded
  };
  std::string store;  ///< name of the store in etcd
  std::string host;   ///< name of this host
  std::string id;     ///< unique ID of this replicator process
  Role role = Role::kMirror;
  /// Another leader is presumed dead after this long without a heartbeat.
  Time ttl{};
  Time interval{};  ///< heartbeat interval when there are no changes
  /// The store's journal directory. For kServe, a failover replaces its contents. For kMirror it
  /// may be empty, in which case etcd holds no journal.
  std::string journal_dir;
  /// The last leader key that was committed from `journal_dir`, if any.
  std::optional<LeaderKey> last_written{};
  /// The newest leader key, from any host, that this host saw before this process started.
  std::optional<LeaderKey> last_seen{};
  Seq local_seq = 0;  ///< last sequence number in `journal_dir`; 0 if it is empty
  /// For kBootstrap: an existing store may be overwritten if it has this term.
  std::optional<std::uint64_t> replace_term{};
  /// Acquire the leader key without waiting for the TTL or fencing. The administrator has verified
  /// that the previous leader is down.
  bool force_failover = false;
};

/// Permits the daemon to send replies that depend on records up to `seq`, until `expiry`.
struct Lease {
  Seq seq = 0;
  Time expiry{};
  friend bool operator==(const Lease&, const Lease&) = default;
};

// The actions that Leader::next_action() returns. A ReadRequest is an action too.
/// Wait for external events.
struct Wait {
  Time deadline{};            ///< call next_action() at this time, or after wake()
  std::string journal_error;  ///< if not empty, the reason why the journal cannot be read
};
/// Send a transaction to etcd, then call on_reply().
struct Commit {
  const Transaction* transaction;  ///< valid until on_reply() is called
};
/// The previous leader has timed out. Run the fence command, then call on_fence_result().
struct Fence {
  LeaderKey previous_leader;
};
/// The journal has been restored to `<journal_dir>.new`. Move it into place, then call
/// on_installed().
struct Install {
  RestoreResult restored;
};
/// This host has lost leadership. Stop the daemon immediately, then call on_stepped_down().
struct StepDown {
  std::string reason;
};
/// A fatal error that needs an administrator. `reason` describes the problem and the remedy.
struct Fail {
  std::string reason;
};
/// The state machine has finished after resign() or abandon().
struct Exit {};
using Action = std::variant<Wait, ReadRequest, Commit, Fence, Install, StepDown, Fail, Exit>;

/// Competes for a store's leader key and, while holding it, replicates the journal. Not
/// thread-safe.
class Leader {
 public:
  /// `env` must outlive this object.
  Leader(Env& env, LeaderOptions options);

  /// Returns the next action. The caller must execute it and report its result before calling this
  /// function again. `timestamp` is the wall-clock time to record in the leader key; it is
  /// informational only.
  [[nodiscard]] Action next_action(Time now, const std::string& timestamp);

  /// Reports the result of a ReadRequest or Commit action. `sent_at` must not be later than the
  /// time at which the request was sent, because the lease is measured from it.
  void on_reply(Time sent_at, Time now, const Result<Page>& page);
  void on_reply(Time sent_at, Time now, const CommitResult& result);
  void on_fence_result(Time now, bool ok);
  void on_installed();
  void on_stepped_down();

  /// Signals that the daemon is waiting for new records to be replicated.
  void wake() noexcept { wake_requested_ = true; }
  /// Queues changes to other keys of this host, such as its VM list, for the next transaction.
  /// REQUIRES: is_active() && !has_queued_changes()
  void queue_changes(Batch changes) {
    assert(is_active() && !has_queued_changes());
    queued_ = std::move(changes);
  }
  /// Returns whether the changes passed to queue_changes() are still uncommitted.
  [[nodiscard]] bool has_queued_changes() const noexcept { return !queued_.empty(); }
  /// Uploads the remaining records and then releases the leader key. Call this after the daemon has
  /// exited.
  void resign() noexcept { resigning_ = true; }
  /// Finishes without releasing the leader key, for use when etcd is unreachable. The next action
  /// is Exit, and other hosts must wait for the TTL.
  void abandon() noexcept;

  /// Returns whether this host is the leader and has the complete journal, so that the daemon may
  /// run.
  [[nodiscard]] bool is_active() const noexcept { return phase_ == Phase::kActive; }
  [[nodiscard]] Lease lease() const;
  [[nodiscard]] const LeaderOptions& options() const noexcept { return options_; }
  /// Returns the last time at which etcd had all records of the journal, or nullopt if the journal
  /// is not being replicated.
  [[nodiscard]] std::optional<Time> caught_up_at() const noexcept { return caught_up_at_; }
  /// Returns the newest leader key that this host has seen. Save it for LeaderOptions::last_seen.
  [[nodiscard]] const LeaderKey& latest_seen() const noexcept { return latest_seen_; }
  /// Returns the last leader key that this process committed; valid once is_active(). Save it for
  /// LeaderOptions::last_written.
  [[nodiscard]] const LeaderKey& key() const noexcept { return confirmed_key_; }

 private:
  enum class Phase : std::uint8_t {
    kStandby,     ///< polling the leader key
    kFencing,     ///< fencing the previous leader
    kAcquiring,   ///< writing the leader key for a new term
    kRestoring,   ///< downloading the journal
    kInstalling,  ///< moving the restored journal into place
    kListing,     ///< listing the journal chunks in etcd
    kActive,
    kLeadershipLost,  ///< another replicator has changed the leader key
    kFailed,
    kFinished,
  };

  [[nodiscard]] Action replicate(Time now, const std::string& timestamp);
  [[nodiscard]] Action prepare_commit(const std::string& timestamp, std::optional<Batch> batch);
  void resolve_outcome(Time sent_at, Time now, const Page& page);
  void on_committed(Time sent_at, std::int64_t revision);
  void back_off(Time now);
  void start_term();
  void check_restored();
  void evaluate_leader_key(Time sent_at, Time now, const Page& page);
  [[nodiscard]] Result<void> check_can_acquire(const std::optional<LeaderKey>& key) const;
  void acquire();
  void fail(std::string reason);
  [[nodiscard]] LeaderKey::State desired_state() const noexcept;
  [[nodiscard]] Time next_heartbeat() const noexcept { return confirmed_at_ + options_.interval; }

  Env& env_;
  const LeaderOptions options_;
  const std::string key_name_, journal_prefix_;  ///< etcd key and key prefix
  Phase phase_ = Phase::kStandby;
  bool resigning_ = false;
  std::string reason_;  ///< for kLeadershipLost and kFailed

  // The observed state of the leader key.
  /// Revision of the leader key when it was last read or written. 0 if the key does not exist, and
  /// -1 if it has not been read yet.
  std::int64_t revision_ = -1;
  std::optional<LeaderKey> observed_key_;  ///< the key as last read
  std::optional<LeaderKey>
      last_written_;           ///< LeaderOptions::last_written, for as long as it is valid
  bool owns_journal_ = false;  ///< the journal in etcd was uploaded from `journal_dir`
  bool force_failover_;        ///< applies to the first acquisition only
  LeaderKey latest_seen_;      ///< the newest key that this host has seen
  Time unchanged_since_{}, next_poll_ = Time::min();
  bool read_failed_ = false;  ///< a read has failed since the key was last evaluated

  // The most recent transaction.
  Transaction transaction_;
  LeaderKey pending_key_;  ///< the leader key that it writes
  bool has_batch_ = false;
  std::optional<Time> first_sent_at_;
  enum class PendingStep : std::uint8_t {
    kNone,  ///< its outcome is known
    kSend,  ///< it must be sent or resent
    kRead,  ///< the leader key must be read to learn its outcome
  } pending_step_ = PendingStep::kNone;
  Time next_retry_ = Time::min();
  Time backoff_;  ///< delay before the retry after the next error

  LeaderKey confirmed_key_;  ///< leader key of the last committed transaction
  Time confirmed_at_{};      ///< when that transaction was sent
  Time next_scan_ = Time::min();
  bool has_all_records_ = false;  ///< the most recent transaction brings etcd up to date
  std::optional<Time> caught_up_at_;
  bool wake_requested_ = false;
  std::optional<JournalMirror> mirror_;  ///< unset if the journal is not replicated
  Batch queued_;                         ///< from queue_changes()
  bool sending_queued_ = false;          ///< the most recent transaction contains `queued_`
  std::optional<JournalRestorer> restorer_;
};

}  // namespace vxs::replication
