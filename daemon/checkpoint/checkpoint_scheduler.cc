#include "daemon/checkpoint/checkpoint_scheduler.hh"

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <utility>

#include "daemon/logging/spdlog.hh"

namespace vxs::daemon {
namespace {

/// The journal growth that triggers a checkpoint is a quarter of the tree's size, within these
/// limits. That bounds the replay during a restart and the memory of the retained segments, and
/// makes the cost of checkpoints per journal byte independent of the tree's size.
constexpr std::uint64_t kMinTriggerBytes = 512U << 10;
constexpr std::uint64_t kTriggerBytes = 16U << 20;
/// The daemon is idle if it appends at most kIdleRecords in kIdleInterval. A quarter of the usual
/// growth, but at least kMinIdleBytes, then triggers a checkpoint.
constexpr std::uint64_t kMinIdleBytes = 256U << 10;
constexpr std::chrono::milliseconds kIdleInterval{100};
constexpr std::uint64_t kIdleRecords = 2;
/// A guest can appear idle and still write a lot, with a few large transactions.
constexpr std::int64_t kMinIdleCheckpointIntervalUs = 60'000'000;
constexpr std::uint64_t kTriggerRecords = 8'192;
/// The record threshold grows by one for every 8 nodes, because a larger tree takes longer to
/// write.
constexpr std::uint64_t kNodesPerRecord = 8;
/// Every restart adds a segment, so frequent restarts also trigger a checkpoint.
constexpr std::size_t kTriggerSegments = 32;

std::uint64_t idle_bytes(std::uint64_t trigger_bytes) {
  return std::max(kMinIdleBytes, trigger_bytes / 4);
}

}  // namespace

CheckpointScheduler::CheckpointScheduler(Dependencies deps, store::CheckpointMeta base_meta,
                                         const store::RecoveryReport& report)
    : deps_(std::move(deps)),
      base_meta_(std::move(base_meta)),
      checkpointer_(deps_.env, deps_.config.journal_dir,
                    {.post = [this](auto task) { deps_.loop.post(std::move(task)); },
                     .done = [this](Seq seq, const auto& result) { on_finished(seq, result); },
                     .now_us = [this] { return deps_.server.clock().monotonic_us(); }}),
      checkpoint_seq_(report.checkpoint_seq),
      old_segments_(report.segments_replayed),
      idle_check_(deps_.scheduler, [this] { start_if_idle(); }) {
  if (!report.interrupted_checkpoint) return;
  checkpointer_.back_off();
  spdlog::warn(
      "the previous daemon crashed while writing a checkpoint; checkpoints are suspended for {} s",
      Checkpointer::kBackoffUs / 1'000'000);
}

void CheckpointScheduler::start_if_due() {
  const store::Journal& journal = deps_.journal;
  if (busy() || journal.damaged()) return;
  if (is_due() || should_reclaim_space()) {
    start();
  } else {
    schedule_idle_check();
  }
}

std::uint64_t CheckpointScheduler::trigger_bytes() const {
  if (is_expensive()) return kTriggerBytes;
  return std::clamp<std::uint64_t>(deps_.server.head().tree().bytes() / 4, kMinTriggerBytes,
                                   kTriggerBytes);
}

bool CheckpointScheduler::is_expensive() const noexcept { return deps_.config.ha_store; }

void CheckpointScheduler::schedule_idle_check() {
  const store::Journal& journal = deps_.journal;
  if (idle_check_.is_pending() || is_expensive() ||
      journal.bytes_since_checkpoint() < idle_bytes(trigger_bytes()))
    return;
  if (deps_.server.clock().monotonic_us() < next_idle_checkpoint_us_) return;
  idle_check_seq_ = journal.last_seq();
  idle_check_.run_within(kIdleInterval);
}

void CheckpointScheduler::start_if_idle() {
  const store::Journal& journal = deps_.journal;
  const Seq appended = journal.last_seq() - idle_check_seq_;
  if (busy() || journal.failing()) return;
  if (appended > kIdleRecords) return schedule_idle_check();
  if (journal.bytes_since_checkpoint() < idle_bytes(trigger_bytes())) return;
  next_idle_checkpoint_us_ = deps_.server.clock().monotonic_us() + kMinIdleCheckpointIntervalUs;
  deps_.on_idle();
}

bool CheckpointScheduler::should_reclaim_space() const {
  const store::Journal& journal = deps_.journal;
  const std::uint64_t max_bytes = deps_.config.journal_max_bytes;
  const bool is_blocked = journal.failing() || deps_.server.has_space_waiters();
  if (!is_blocked && journal.bytes() <= max_bytes / 2) return false;
  // A blocked journal cannot grow to the byte threshold, so in that case a single record after the
  // last checkpoint is enough.
  const bool frees_enough = journal.bytes_since_checkpoint() > kTriggerBytes / 8 ||
                            (is_blocked && journal.last_seq() > checkpoint_seq_);
  return frees_enough &&
         (journal.bytes() > max_bytes / 8 * 7 || !deps_.history_needs(checkpoint_seq_ + 1));
}

bool CheckpointScheduler::is_due() const {
  const std::uint64_t nodes = deps_.server.head().tree().node_count();
  return deps_.journal.bytes_since_checkpoint() >= trigger_bytes() ||
         deps_.journal.last_seq() - checkpoint_seq_ >= kTriggerRecords + nodes / kNodesPerRecord ||
         old_segments_ >= kTriggerSegments;
}

bool CheckpointScheduler::start() {
  assert(!busy());
  if (checkpointer_.backing_off()) return false;
  checkpointer_.start(meta(deps_.journal.last_seq(), false), deps_.server.head().tree(),
                      deps_.server.domains().state());
  return true;
}

void CheckpointScheduler::on_finished(Seq seq, const Result<void>& result) {
  if (!result) {
    spdlog::error(
        "cannot write the checkpoint at #{}: {}. No data is lost, but the journal grows until a "
        "checkpoint succeeds",
        seq, result.error().text());
    return;
  }
  // The open segment cannot be removed even if it is almost full, so start a new one.
  if (deps_.server.has_space_waiters() && deps_.journal.append_is_durable() &&
      deps_.journal.last_seq() == seq) {
    (void)deps_.journal.rotate();
  }
  deps_.journal.checkpoint_done(seq);
  checkpoint_seq_ = seq;
  old_segments_ = 0;
  deps_.on_written(seq);
  schedule_idle_check();
}

store::CheckpointMeta CheckpointScheduler::meta(Seq seq, bool clean_shutdown) const {
  store::CheckpointMeta meta = base_meta_;
  meta.seq = seq;
  meta.time_us = deps_.server.clock().wall_us();
  meta.last_connection = deps_.server.next_connection_id() - 1;
  meta.clean_shutdown = clean_shutdown;
  return meta;
}

Result<void> CheckpointScheduler::write_now() {
  assert(deps_.journal.durable_seq() == deps_.journal.last_seq());
  const Seq seq = deps_.journal.last_seq();
  auto written = checkpointer_.write_now(meta(seq, false), deps_.server.head().tree(),
                                         deps_.server.domains().state());
  if (written) on_finished(seq, written);
  return written;
}

Result<void> CheckpointScheduler::write_final(std::string rings) {
  assert(deps_.journal.durable_seq() == deps_.journal.last_seq());
  auto final_meta = meta(deps_.journal.last_seq(), true);
  final_meta.rings = std::move(rings);
  return checkpointer_.write_now(final_meta, deps_.server.head().tree(),
                                 deps_.server.domains().state());
}

}  // namespace vxs::daemon
