// The base of the state machines that hold a store's leader key: Leader, Agent and Bootstrap. They
// use no clock, network or child processes. The caller (replication/app/driver.hh) passes in the
// current time and etcd's replies, and executes the actions that the state machine returns.
//
// This class enforces two rules:
// - Every transaction that modifies the store is guarded by its leader key, so it commits only if
//   no other replicator has modified that key since the previous transaction.
// - A transaction with an unknown outcome is resent unchanged until the key reveals the outcome.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "replication/pool/actions.hh"
#include "replication/pool/store_state.hh"

namespace vxs::replication {

struct ReplicatorOptions {
  std::string store;  ///< name of the store in etcd
  std::string host;   ///< name of this host
  std::string id;     ///< unique ID of this process
  /// Another holder of the key is presumed dead after this long without a heartbeat.
  Time ttl{};
  Time interval{};  ///< heartbeat interval when there are no changes
  /// The store's journal directory. A Leader replaces its contents in a failover. An Agent has
  /// none.
  std::string journal_dir{};
  /// The last leader key that was committed from `journal_dir`, if any.
  std::optional<LeaderKey> last_written{};
};

/// Not thread-safe.
class Replicator {
 public:
  virtual ~Replicator() = default;
  Replicator(const Replicator&) = delete;
  Replicator& operator=(const Replicator&) = delete;

  /// Returns the next action. The caller must execute it and report its result before calling this
  /// function again. `timestamp` is the wall-clock time to record in the leader key; it is
  /// informational only.
  [[nodiscard]] Action next_action(Time now, const std::string& timestamp);
  /// Reports the result of a ReadRequest or Commit action. `sent_at` must not be later than the
  /// time at which the request was sent, because the lease is measured from it.
  void on_reply(Time sent_at, Time now, const Result<Page>& page);
  void on_reply(Time sent_at, Time now, const CommitResult& result);
  /// Finishes without releasing the leader key, for use when etcd is unreachable. The next action
  /// is Exit, and other hosts must wait for the TTL.
  void abandon() { interrupt(Exit{}); }

  [[nodiscard]] const ReplicatorOptions& options() const noexcept { return options_; }
  /// Returns the last leader key that this process committed. Save it for
  /// ReplicatorOptions::last_written while is_active().
  [[nodiscard]] const LeaderKey& key() const noexcept { return key_; }
  /// Returns the leader key that this host last read or committed.
  [[nodiscard]] const LeaderKey& latest_seen() const noexcept { return latest_seen_; }
  /// Returns the lease that the last committed transaction has earned.
  [[nodiscard]] Lease lease() const;

  /// Returns whether this host holds the key and is replicating its own journal directory.
  [[nodiscard]] virtual bool is_active() const noexcept = 0;
  [[nodiscard]] virtual bool is_ha_member() const noexcept { return false; }
  /// Returns the last time at which etcd had all records of the journal, or nullopt if the journal
  /// is not being replicated.
  [[nodiscard]] virtual std::optional<Time> caught_up_at() const { return std::nullopt; }
  /// Returns the reason why a standby cannot become the leader, with advice, or "" if it can.
  [[nodiscard]] virtual std::string obstacle() const { return {}; }

 protected:
  explicit Replicator(ReplicatorOptions options);

  /// Records the state that was read from etcd. It guards the next transaction.
  void observe(const StoreState& state);
  /// Returns the first key of a term that follows all terms that this process has seen.
  [[nodiscard]] LeaderKey next_term_key(LeaderKey::State state) const;
  /// Returns the successor of key() for a transaction that uploads the records up to `seq`.
  [[nodiscard]] LeaderKey next_key(LeaderKey::State state, Seq seq = 0) const;
  [[nodiscard]] Time next_heartbeat() const noexcept { return committed_at_ + options_.interval; }
  /// Starts a transaction that writes `key`, `changes` and `lineage`. It ends with on_committed()
  /// or on_guard_failed(), and step() is not called until then. The result may be ignored.
  Action send(LeaderKey key, Batch changes = {}, std::optional<Lineage> lineage = {});
  /// Makes `action`, which is StepDown, Fail or Exit, the next action.
  void interrupt(Action action) { interruption_ = std::move(action); }

  /// A transaction from send() that etcd has applied.
  struct Committed {
    Time sent_at{}, now{};
    std::int64_t revision = 0;
    std::optional<Lineage> lineage;  ///< as written
  };

 private:
  /// Returns the next action while no transaction is in progress.
  [[nodiscard]] virtual Action step(Time now) = 0;
  /// Receives the result of a ReadRequest from step().
  virtual void on_read(Time sent_at, Time now, const Result<Page>& page) = 0;
  /// Receives the result of a Commit from step() that did not come from send().
  virtual void on_unguarded_commit(Time /*now*/, bool /*is_committed*/) {}
  virtual void on_committed(const Committed& committed) = 0;
  virtual void on_guard_failed(const std::string& reason) = 0;

  void resolve_outcome(Time now, const Page& page);
  void confirm(Time sent_at, Time now, std::int64_t revision);
  void back_off(Time now);

  /// The leader key in etcd, as last read or committed.
  struct KeyVersion {
    std::string value;
    std::int64_t revision = 0;
    std::uint64_t cluster = 0;
  };
  /// A transaction whose outcome is not known yet.
  struct Pending {
    Transaction transaction;
    LeaderKey key;
    std::optional<Lineage> lineage;
    std::optional<Time> first_sent_at{};
    bool needs_read = false;  ///< the leader key must be read before it is sent again
  };

  const ReplicatorOptions options_;
  const std::string key_name_;
  std::string timestamp_;
  KeyVersion expected_;
  std::optional<Pending> pending_;
  std::optional<Action> interruption_;
  LeaderKey key_, latest_seen_;
  std::uint64_t highest_term_;
  Time committed_at_{};  ///< when the transaction that wrote `key_` was sent
  Time next_retry_ = Time::min();
  Time backoff_;  ///< delay before the retry after the next error
};

}  // namespace vxs::replication
