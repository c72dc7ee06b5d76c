// Decides when to write a checkpoint and uses a Checkpointer to write it
// (docs/explanation/architecture.md, "Checkpoints and recovery").
#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "daemon/checkpoint/checkpointer.hh"
#include "daemon/config/config.hh"
#include "daemon/loop/event_loop.hh"
#include "daemon/loop/scheduler.hh"
#include "daemon/server/server.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Main thread only.
class CheckpointScheduler {
 public:
  /// The referenced objects must outlive the scheduler.
  struct Dependencies {
    const config::Config& config;
    Env& env;
    EventLoop& loop;
    Scheduler& scheduler;
    Server& server;
    store::Journal& journal;
    /// Called when a new checkpoint covers all records up to the given one.
    std::function<void(Seq)> on_written;
    /// Returns true if the history is making progress but does not contain the given record yet, so
    /// that the record's segment cannot be removed.
    std::function<bool(Seq)> history_needs;
    /// Called from a timer if the daemon is idle and a checkpoint is worthwhile. Should call
    /// start(), unless the daemon is stopping.
    std::function<void()> on_idle;
  };
  /// `base_meta` holds the boot ID, start number and HistoryMark of this run of the daemon.
  CheckpointScheduler(Dependencies deps, store::CheckpointMeta base_meta,
                      const store::RecoveryReport& report);

  /// True while a checkpoint is being written.
  [[nodiscard]] bool busy() const noexcept { return checkpointer_.busy(); }
  void start_if_due();
  /// Starts a checkpoint now. Returns false while backing off after a failure. REQUIRES: !busy().
  bool start();
  /// Reports that the records up to `seq` are durable and that their replies and watch events are
  /// in the outboxes. A checkpoint must not be published earlier: recovery does not replay the
  /// records that a checkpoint covers, so a crash would lose their replies and watch events.
  void set_published_seq(Seq seq) { checkpointer_.set_durable_seq(seq); }

  /// Writes a checkpoint synchronously. REQUIRES: all records are durable.
  [[nodiscard]] Result<void> write_now();
  /// Writes the final checkpoint of a clean shutdown. `rings` is the serialised in-flight data of
  /// the guests' rings. REQUIRES: all records are durable.
  [[nodiscard]] Result<void> write_final(std::string rings);
  /// Returns the metadata for a checkpoint taken now at `seq`.
  [[nodiscard]] store::CheckpointMeta meta(Seq seq, bool clean_shutdown) const;

 private:
  [[nodiscard]] bool is_due() const;
  /// Returns true if each checkpoint is uploaded to etcd.
  [[nodiscard]] bool is_expensive() const noexcept;
  [[nodiscard]] std::uint64_t trigger_bytes() const;
  /// Starts the timer if a checkpoint is worthwhile. An idle daemon therefore has no timer.
  void schedule_idle_check();
  void start_if_idle();
  [[nodiscard]] bool should_reclaim_space() const;
  void on_finished(Seq seq, const Result<void>& result);

  Dependencies deps_;
  store::CheckpointMeta base_meta_;
  Checkpointer checkpointer_;
  Seq checkpoint_seq_;  ///< sequence number of the newest checkpoint
  /// Segments from earlier runs that no checkpoint of this run covers yet.
  std::size_t old_segments_;
  Scheduler::Task idle_check_;
  Seq idle_check_seq_ = 0;  ///< the last record when idle_check_ was scheduled
  std::int64_t next_idle_checkpoint_us_ = 0;
};

}  // namespace vxs::daemon
