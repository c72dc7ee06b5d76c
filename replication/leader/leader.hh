// Leader election and journal replication for one store, as a state machine that uses no clock,
// network or child processes. The caller (replication/app/driver.hh) passes in the current time and
// etcd's replies, and executes the actions that the state machine returns.
//
// Safety rests on these rules:
// - Every transaction that modifies the store is guarded by its `leader` key, so it commits only if
//   no other replicator has modified that key since the previous transaction.
// - A transaction with an unknown outcome is resent unchanged until the key reveals the outcome.
// - A host fences only while it holds the key. The key records the host to fence, so that no leader
//   serves until that host has been fenced or has reported that it stepped down.
// - A host never acquires a key whose lineage lacks a change that the host has witnessed. It
//   suspends the store for all hosts instead (recovery.hh).
#pragma once

#include <cassert>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "replication/leader/ha_keys.hh"
#include "replication/leader/leader_key.hh"
#include "replication/leader/lineage.hh"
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
  /// For kServe: the value of Leader::witnessed() that an earlier process saved.
  Lineage witnessed{};
  Seq local_seq = 0;  ///< last sequence number in `journal_dir`; 0 if it is empty
  /// For kBootstrap: an existing store may be overwritten if it has this term.
  std::optional<std::uint64_t> replace_term{};
  /// Acquire the leader key without waiting for the TTL or fencing. The administrator has verified
  /// that the previous leader is down.
  bool force_failover = false;
  std::vector<std::string> members{};  ///< for kServe: the names of all hosts of the store
  /// For kServe: a new leader fences its predecessor unless that host reports within this time that
  /// it has stepped down. Unset to disable fencing.
  std::optional<Time> fence_delay{};
  /// For kMirror: limits the journal in etcd. The caller owns it and advances its time.
  MirrorBudget* budget = nullptr;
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
/// Start the fence command without waiting for it. Call on_fenced() when it has succeeded, or
/// give_up() if it fails. Terminate it on StepDown.
struct Fence {
  std::string host;  ///< one of LeaderOptions::members
};
/// The journal has been restored to `<journal_dir>.new`. Move it into place, then call
/// on_installed(), or give_up() if that fails.
struct Install {
  RestoreResult restored;
};
/// This host has lost or released the leadership. Stop the daemon immediately, then call
/// on_stepped_down().
struct StepDown {
  std::string reason;
};
/// A fatal error that needs an administrator. `reason` describes the problem and the remedy. A
/// member of an HA store never fails; see Leader::obstacle().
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
  void on_fenced() noexcept;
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
  void resign() noexcept { resigning_ = exiting_ = true; }
  /// Like resign(), but names requested_successor() as the next leader, and then stands by.
  void hand_over(Time now);
  /// Like resign(), for a host that cannot serve. It then stands by, and competes for the key again
  /// after a back-off of between one TTL and five seconds.
  void give_up(Time now, const std::string& reason);
  /// Finishes without releasing the leader key, for use when etcd is unreachable. The next action
  /// is Exit, and other hosts must wait for the TTL.
  void abandon() noexcept;

  /// Returns whether this host is the leader and has the complete journal, so that the daemon may
  /// run.
  [[nodiscard]] bool is_active() const noexcept {
    return phase_ == Phase::kActive &&
           (!is_member() || confirmed_key_.state == LeaderKey::State::kServing);
  }
  [[nodiscard]] Lease lease() const;
  [[nodiscard]] const LeaderOptions& options() const noexcept { return options_; }
  /// Returns the last time at which etcd had all records of the journal, or nullopt if the journal
  /// is not being replicated.
  [[nodiscard]] std::optional<Time> caught_up_at() const noexcept { return caught_up_at_; }
  /// Returns the host to which this leader has been requested to hand over, or "". Shut the daemon
  /// down, and then call hand_over().
  [[nodiscard]] const std::string& requested_successor() const noexcept { return successor_; }
  /// Returns the reason why this standby cannot become the leader, with advice, or "" if it can.
  [[nodiscard]] const std::string& obstacle() const noexcept { return obstacle_; }
  /// Returns the newest state of the store that this host has seen. Save it on disk for
  /// LeaderOptions::witnessed.
  [[nodiscard]] const Lineage& witnessed() const noexcept { return witnessed_; }
  /// Returns the leader key that this host last read or committed.
  [[nodiscard]] const LeaderKey& latest_seen() const noexcept { return latest_seen_; }
  /// Returns the last leader key that this process committed; valid once is_active(). Save it for
  /// LeaderOptions::last_written.
  [[nodiscard]] const LeaderKey& key() const noexcept { return confirmed_key_; }

 private:
  enum class Phase : std::uint8_t {
    kStandby,     ///< polling the leader key
    kAcquiring,   ///< writing the leader key for a new term
    kFencing,     ///< waiting for the previous leader to step down or to be fenced
    kRestoring,   ///< downloading the journal
    kVerifying,   ///< confirming that the key was held throughout the download
    kInstalling,  ///< moving the restored journal into place
    kListing,     ///< listing the journal chunks in etcd
    kActive,
    kLeadershipLost,  ///< this host no longer holds the leader key
    kFailed,
    kFinished,
  };

  // Standing by.
  [[nodiscard]] Action stand_by(Time now);
  void evaluate_leader_key(Time sent_at, Time now, const Page& page);
  void evaluate_as_member(Time now);
  [[nodiscard]] Result<void> check_can_acquire() const;
  [[nodiscard]] std::string find_obstacle(Time now) const;
  [[nodiscard]] bool may_take_over() const;
  [[nodiscard]] MemberReport make_report() const;
  void queue_report(Time now);
  void on_reported(Time now, bool ok);

  // Recovering from data loss in etcd.
  [[nodiscard]] std::optional<Lineage> local_journal() const;
  void suspend_store(const std::string& evidence, Lineage stored, Seq seq);
  void evaluate_reports(Time now, const Page& page);

  // Starting a term.
  [[nodiscard]] LeaderKey next_term_key(LeaderKey::State state) const;
  void acquire();
  void acquire_to_upload(Lineage lineage);
  void skip_lost_records(Lineage& lineage) const;
  void start_term(Time now);
  void load_journal(Time now);
  [[nodiscard]] Action prepare_to_serve(Time now, const std::string& timestamp);
  [[nodiscard]] Action fence(Time now);
  void evaluate_fence_report(Time sent_at, Time now, const Page& page);
  void add_journal_page(Time now, const Page& page);

  // Transactions.
  [[nodiscard]] Action replicate(Time now, const std::string& timestamp);
  [[nodiscard]] Action step_down_at_once(Time now, const std::string& error);
  [[nodiscard]] Action prepare_commit(const std::string& timestamp, std::optional<Batch> batch);
  void send(Batch changes, std::optional<Lineage> lineage);
  void resolve_outcome(Time now, const Page& page);
  void on_committed(Time sent_at, Time now, std::int64_t revision);
  void on_guard_failed(const std::string& reason);
  void back_off(Time now);
  void record_reply(Time now, bool ok);

  void return_to_standby();
  void fail(Time now, std::string reason);
  [[nodiscard]] bool is_member() const noexcept {
    return options_.role == LeaderOptions::Role::kServe;
  }
  [[nodiscard]] bool holds_key() const noexcept {
    return phase_ >= Phase::kFencing && phase_ <= Phase::kActive;
  }
  [[nodiscard]] LeaderKey::State desired_state() const noexcept;
  [[nodiscard]] Time next_heartbeat() const noexcept { return confirmed_at_ + options_.interval; }

  Env& env_;
  const LeaderOptions options_;
  const std::string key_name_, journal_prefix_;  ///< etcd key and key prefix
  Phase phase_ = Phase::kStandby;
  bool resigning_ = false;  ///< release the key
  bool exiting_ = false;    ///< finish instead of standing by
  std::string reason_;      ///< for kLeadershipLost and kFailed

  // The observed state of the leader key.
  StoreState observed_;  ///< as last read; `value` and `revision` also follow this host's commits
  bool has_observed_ = false;
  /// The last key that was committed from the files that are now in `journal_dir`.
  std::optional<LeaderKey> last_written_;
  bool may_resume_ = true;     ///< `journal_dir` may be used without restoring it
  bool owns_journal_ = false;  ///< the journal in etcd was uploaded from `journal_dir`
  bool force_failover_;        ///< applies to the first acquisition only
  LeaderKey latest_seen_;
  Lineage witnessed_;
  Time unchanged_since_{}, next_poll_ = Time::min();
  bool has_expired_ = false;  ///< the key had not changed for a TTL when it was last read
  bool read_failed_ = false;  ///< a read has failed since the key was last evaluated

  // A standby of an HA store.
  enum class StandbyStep : std::uint8_t {
    kPoll,
    kReport,       ///< send `report_`
    kReadReports,  ///< only while the store is recovering
  } standby_step_ = StandbyStep::kPoll;
  Transaction report_;  ///< not guarded by the leader key, and never resent
  Time next_report_ = Time::min();
  std::string obstacle_;
  bool has_tried_to_suspend_ = false;
  std::string failure_;            ///< the reason of the last give_up()
  Time failure_backoff_{};         ///< doubles while this host keeps failing
  Time not_before_ = Time::min();  ///< do not acquire the key before this time

  // A leader of an HA store.
  enum class FenceStep : std::uint8_t {
    kWaiting,
    kDue,
    kRunning,
    kDone
  } fence_step_ = FenceStep::kDone;
  Time fence_at_{};
  Time last_reply_at_{};
  Time progress_at_{};  ///< when the journal was last read successfully, from etcd or locally
  /// The last call to etcd was a successful commit. One read may follow even if a heartbeat is due,
  /// which it always is if etcd's latency exceeds the heartbeat interval.
  bool has_just_committed_ = false;
  std::string successor_;

  // The most recent transaction.
  Transaction transaction_;
  LeaderKey pending_key_;                   ///< the leader key that it writes
  std::optional<Lineage> pending_lineage_;  ///< the lineage that it writes, if any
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
