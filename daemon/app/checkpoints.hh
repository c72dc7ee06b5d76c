// Decides when a checkpoint is written (docs/architecture.md, "Checkpoints and recovery"). The
// Checkpointer does it.
#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "daemon/app/checkpointer.hh"
#include "daemon/host/config/config.hh"
#include "daemon/host/event_loop.hh"
#include "daemon/server/server.hh"
#include "store/env.hh"
#include "store/journal/checkpoint.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Beside the segments, or in the state directory if there is no room and that is on another file
/// system.
[[nodiscard]] store::CheckpointPlace checkpoint_place(const config::Config& config);

/// Main thread.
class Checkpoints {
 public:
  /// All of them outlive this object.
  struct World {
    const config::Config& config;
    store::Env& env;
    EventLoop& loop;
    Server& server;
    store::Journal& journal;
    std::function<void(Seq)> written;  ///< a checkpoint covers all records up to this one
    /// History moves and does not have this record yet: its segment stays.
    std::function<bool(Seq)> history_needs;
  };
  /// `run` holds the boot id, the number and the history mark of this run.
  Checkpoints(World world, store::CheckpointMeta run, const store::RecoveryReport& report);

  /// True while one is written.
  [[nodiscard]] bool busy() const noexcept { return checkpointer_.busy(); }
  void start_if_due();
  /// Begins one now. False: one could not be written a moment ago. REQUIRES !busy().
  bool start();
  /// Records up to `seq` are safe, and the replies and events of them are in the outboxes. A start
  /// does not replay what a checkpoint covers, so the checkpoint counts only from then on.
  void published(Seq seq) { checkpointer_.progressed(seq); }

  /// Writes one on this thread. REQUIRES: all records are safe.
  [[nodiscard]] store::IoResult<void> write_now();
  /// The last one of an orderly stop, with what guests' rings had on their way. REQUIRES: all
  /// records are safe.
  [[nodiscard]] store::IoResult<void> write_last(std::string rings);
  [[nodiscard]] store::CheckpointMeta meta(Seq seq, bool clean_shutdown) const;

 private:
  [[nodiscard]] bool is_due() const;
  [[nodiscard]] bool frees_room() const;
  void ended(Seq seq, const store::IoResult<void>& result);

  World world_;
  store::CheckpointMeta run_;
  Checkpointer checkpointer_;
  Seq newest_;                ///< covered by the newest checkpoint
  std::size_t old_segments_;  ///< of earlier starts, until a checkpoint of this one covers them
};

}  // namespace vxs::daemon
