// One member of an HA store. It competes for the leader key and, while holding it, replicates the
// journal. Each phase is a type that holds the state of that phase:
//
//   Standby -> Acquiring -+-> Restoring -> Verifying -> Installing -+-> Serving -> Resigning
//      |                  +-> Listing (after a restart) ------------+
//      +-> Suspending     +-> Uploading (after data loss in etcd) --+
//
// Any phase returns to Standby when another host has modified the key.
//
// A host never acquires a key whose lineage lacks a change that the host has witnessed. It suspends
// the store for all hosts instead (recovery.hh).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "replication/ha/journal/journal_restorer.hh"
#include "replication/ha/journal_upload.hh"
#include "replication/ha/reachability.hh"
#include "replication/pool/byte_budget.hh"
#include "replication/pool/key_poller.hh"
#include "replication/pool/members.hh"
#include "replication/pool/replicator.hh"

namespace vxs::replication {

/// The budget of a serving leader's uploads. etcd keeps old values for up to ten minutes, in which
/// this amounts to 166 MiB of its default quota of 2 GiB. No upload waits for the budget: the
/// leader publishes its overdraft in the leader key, and each ProxySession delays new writes.
inline constexpr std::uint64_t kHaBytesPerSecond = 256 << 10, kHaBurstBytes = 16 << 20;

/// A change of leader that the current leader is to carry out.
struct Handover {
  std::string successor;
  bool is_unreachable = false;  ///< the cause is not a request, but that standbys cannot connect
};

class Leader final : public Replicator {
 public:
  /// `witnessed` is the result of witnessed() that an earlier process saved. `local_seq` is the
  /// last sequence number in the journal directory, or 0. `env` must outlive this object.
  Leader(Env& env, ReplicatorOptions replicator, Lineage witnessed, Seq local_seq);

  /// Completes an Install action.
  void on_installed();
  /// Signals that the daemon is waiting for new records to be replicated.
  void wake() noexcept;
  /// Sets whether this standby fails to connect to the host in latest_seen().
  void set_leader_unreachable(bool is_unreachable) noexcept;
  /// Sets whether this standby gives the others one more TTL to acquire the key.
  void set_yielding(bool is_yielding) noexcept { is_yielding_ = is_yielding; }

  /// Uploads the remaining records, releases the leader key and exits. Call this, and the next two
  /// functions, only after the daemon has exited.
  void resign() noexcept { is_exiting_ = true; }
  /// Like resign(), but names the successor from due_handover(), and then stands by.
  void hand_over(Time now);
  /// Like resign(), for a host that cannot serve. It then stands by, and competes for the key again
  /// after a back-off of between one TTL and five seconds.
  void give_up(Time now, const std::string& reason);

  /// If this is set, shut the daemon down and then call hand_over().
  [[nodiscard]] std::optional<Handover> due_handover() const;
  /// Returns the newest state of the store that this host has seen. Save it on disk.
  [[nodiscard]] const Lineage& witnessed() const noexcept { return witnessed_; }
  /// Returns the pool's members, which are read once per TTL.
  [[nodiscard]] const std::vector<Member>& members() const noexcept { return membership_.members; }

  /// The daemon may run only while this is true.
  [[nodiscard]] bool is_active() const noexcept override;
  [[nodiscard]] bool is_ha_member() const noexcept override { return true; }
  [[nodiscard]] std::optional<Time> caught_up_at() const override;
  [[nodiscard]] std::string obstacle() const override { return obstacle_; }

 private:
  /// Polling the leader key and writing this host's report.
  struct Standby {
    KeyPoller poller;
    bool has_failed_to_suspend = false;
    bool cannot_reach_leader = false;
    /// The reports are read only while the store is recovering.
    enum class Step : std::uint8_t { kPoll, kReport, kReadReports } step = Step::kPoll;
    Transaction report{};  ///< not guarded by the leader key, and never resent
    Time next_report = Time::min();
  };
  /// Setting the key to kRecovering.
  struct Suspending {};
  /// Writing the key for a new term.
  struct Acquiring {
    bool owns_journal;  ///< the journal in etcd was uploaded from this host's directory
  };
  /// Downloading the journal.
  struct Restoring {
    std::unique_ptr<JournalRestorer> restorer;
    Time progress_at;
  };
  /// Confirming that the key was held throughout the download.
  struct Verifying {
    RestoreResult restored;
  };
  /// Moving the restored journal into place.
  struct Installing {
    RestoreResult restored;
  };
  /// Listing the journal's chunks in etcd, in order to resume.
  struct Listing {
    Time since;
  };
  /// Replacing the journal in etcd with this host's.
  struct Uploading {
    JournalUpload upload;
  };
  /// Replicating the daemon's records, and polling for a reason to hand over.
  struct Serving {
    JournalUpload upload;
    Reachability reachability{};
    Time next_poll = Time::min();
    std::optional<Handover> handover{};
  };
  /// Uploading the last records and releasing the key.
  struct Resigning {
    std::optional<JournalUpload> upload;  ///< unset if this term has not reached Serving
    std::string successor;
  };
  using Phase = std::variant<Standby, Suspending, Acquiring, Restoring, Verifying, Installing,
                             Listing, Uploading, Serving, Resigning>;

  struct Membership {
    std::vector<Member> members;
    Time next_read = Time::min();
    bool is_being_read = false;
  };
  /// The files in the journal directory.
  struct LocalJournal {
    std::optional<LeaderKey> last_written;  ///< the last key that was committed from them
    Seq initial_seq = 0;                    ///< their last record when this process started
    bool may_resume = true;                 ///< they may be used without restoring them
  };
  /// Gives the other members priority after this host has left the leadership.
  struct Backoff {
    std::string failure;                   ///< the reason of the last give_up()
    Time delay{};                          ///< doubles while this host keeps failing
    Time until = Time::min();              ///< do not acquire the key before this time
    Time unreachable_until = Time::min();  ///< see MemberReport::was_unreachable
  };

  [[nodiscard]] Action step(Time now) override;
  void on_read(Time sent_at, Time now, const Result<Page>& page) override;
  void on_unguarded_commit(Time now, bool is_committed) override;
  void on_committed(const Committed& committed) override;
  void on_guard_failed(const std::string& reason) override;

  // A function that changes `phase_` invalidates its reference to the phase.
  [[nodiscard]] Action act(Standby& standby, Time now);
  [[nodiscard]] Action act(Restoring& restoring, Time now);
  [[nodiscard]] Action act(Verifying& verifying, Time now);
  [[nodiscard]] static Action act(Installing& installing, Time now);
  [[nodiscard]] Action act(Listing& listing, Time now);
  [[nodiscard]] Action act(Uploading& uploading, Time now);
  [[nodiscard]] Action act(Serving& serving, Time now);
  [[nodiscard]] Action act(Resigning& resigning, Time now);
  // These two phases last for one transaction, so they have no further action.
  [[nodiscard]] static Action act(Suspending& /*phase*/, Time now) { return Wait{now}; }
  [[nodiscard]] static Action act(Acquiring& /*phase*/, Time now) { return Wait{now}; }

  // Membership.
  [[nodiscard]] Action request_members(Time now);
  [[nodiscard]] Result<std::string> own_address() const;
  void witness_members();

  // Standing by (leader_standby.cc).
  void evaluate_key(Standby& standby, Time sent_at, Time now, const Page& page);
  [[nodiscard]] bool handle_data_loss(Standby& standby);
  void evaluate_reports(Standby& standby, Time now, const Page& page);
  [[nodiscard]] std::string find_obstacle(const StoreState& state, Time now) const;
  [[nodiscard]] bool has_turn(const KeyPoller& poller, Time now) const;
  [[nodiscard]] MemberReport make_report(const Standby& standby, Time now) const;
  void queue_report(Standby& standby, Time now) const;
  [[nodiscard]] std::optional<Lineage> local_lineage() const;
  [[nodiscard]] LeaderKey first_key(LeaderKey::State state,
                                    const std::optional<LeaderKey>& previous) const;
  void suspend_store(const std::string& evidence, const std::optional<LeaderKey>& previous,
                     Lineage stored, Seq seq);
  void acquire(const StoreState& state, bool owns_journal);
  void acquire_to_upload(const StoreState& state, Lineage lineage);
  void end_recovery(const StoreState& state, Lineage& lineage) const;

  // Holding the key.
  void start_term(bool owns_journal, Time now);
  [[nodiscard]] Action read_journal(ReadRequest request, Time progress_at, Time now);
  void add_journal_page(Restoring& restoring, Time now, const Page& page);
  void resume(Time now, const Page& page);
  void look_for_handover(Serving& serving, Time now, const Page& page) const;
  [[nodiscard]] Action send_as_serving(Batch batch, Time now);
  [[nodiscard]] bool can_resign() const noexcept;
  void start_resigning(std::string successor);
  void record_failure(Time now, const std::string& reason);
  [[nodiscard]] StepDown step_down_at_once(Time now, const std::string& reason);
  [[nodiscard]] StepDown end_term(std::string reason);

  Env& env_;
  Phase phase_;
  Membership membership_;
  LocalJournal local_;
  Lineage witnessed_;
  Backoff backoff_;
  ByteBudget budget_{kHaBytesPerSecond, kHaBurstBytes};  ///< outlives a term
  std::string obstacle_;
  bool is_exiting_ = false;
  bool is_yielding_ = false;
  /// The last call to etcd was a successful commit. One read may follow even if a heartbeat is due,
  /// which it always is if etcd's latency exceeds the heartbeat interval.
  bool has_just_committed_ = false;
};

}  // namespace vxs::replication
