#include "daemon/app/checkpoints.hh"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <utility>

#include "daemon/app/host.hh"

namespace vxs::daemon {
namespace {

/// To replay so much takes some 10 ms of a restart, for which clients wait.
constexpr std::uint64_t kBytes = 16U << 20;
constexpr std::uint64_t kRecords = 8'192;
/// One more record for so many nodes, because a larger tree takes longer to write.
constexpr std::uint64_t kNodesPerRecord = 8;
/// Each start leaves a segment.
constexpr std::size_t kSegments = 32;

}  // namespace

store::CheckpointPlace checkpoint_place(const config::Config& config) {
  store::CheckpointPlace place(config.journal_dir);
  if (!on_one_file_system(config.journal_dir, config.state_dir)) {
    place.disk = config.state_dir + "/checkpoints";
  }
  return place;
}

namespace {

store::CheckpointPlace place_beside(const store::Journal& journal, const config::Config& config) {
  store::CheckpointPlace place = checkpoint_place(config);
  place.for_segments = [&journal, budget = config.journal_budget_bytes] {
    return budget - std::min(budget, journal.bytes());
  };
  return place;
}

}  // namespace

Checkpoints::Checkpoints(World world, store::CheckpointMeta run,
                         const store::RecoveryReport& report)
    : world_(std::move(world)),
      run_(std::move(run)),
      checkpointer_(world_.env, place_beside(world_.journal, world_.config),
                    {.post = [this](auto task) { world_.loop.post(std::move(task)); },
                     .done = [this](Seq seq, const auto& result) { ended(seq, result); },
                     .now_us = [this] { return world_.server.clock().monotonic_us(); }}),
      newest_(report.checkpoint_seq),
      old_segments_(report.segments) {
  if (!report.half_checkpoint) return;
  checkpointer_.rest();
  spdlog::warn(
      "the previous daemon crashed while writing a checkpoint; checkpoints are suspended for {} s",
      Checkpointer::kRestUs / 1'000'000);
}

void Checkpoints::start_if_due() {
  const store::Journal& journal = world_.journal;
  if (busy() || journal.damaged()) return;
  if (is_due() || frees_room()) start();
}

bool Checkpoints::frees_room() const {
  const store::Journal& journal = world_.journal;
  const std::uint64_t budget = world_.config.journal_budget_bytes;
  const bool is_waited_for = journal.failing() || world_.server.admission().waits_for_room();
  if (!is_waited_for && journal.bytes() <= budget / 2) return false;
  // While the journal takes no records there will never be more.
  const bool frees_enough = journal.bytes_since_checkpoint() > kBytes / 8 ||
                            (is_waited_for && journal.last_seq() > newest_);
  return frees_enough && (journal.bytes() > budget / 8 * 7 || !world_.history_needs(newest_ + 1));
}

bool Checkpoints::is_due() const {
  const std::uint64_t nodes = world_.server.head().tree().node_count();
  return world_.journal.bytes_since_checkpoint() >= kBytes ||
         world_.journal.last_seq() - newest_ >= kRecords + nodes / kNodesPerRecord ||
         old_segments_ >= kSegments;
}

bool Checkpoints::start() {
  assert(!busy());
  if (checkpointer_.resting()) return false;
  checkpointer_.start(meta(world_.journal.last_seq(), false), world_.server.head().tree(),
                      world_.server.domains().state());
  return true;
}

void Checkpoints::ended(Seq seq, const store::IoResult<void>& result) {
  if (!result) {
    spdlog::error(
        "cannot write the checkpoint at #{}: {}. No data is lost, but the journal grows until a "
        "checkpoint succeeds",
        seq, result.error().what);
    return;
  }
  // The open segment cannot be removed, however little room it has left.
  if (world_.server.admission().waits_for_room() && world_.journal.append_is_durable() &&
      world_.journal.last_seq() == seq) {
    (void)world_.journal.begin_anew();
  }
  world_.journal.checkpoint_done(seq);
  newest_ = seq;
  old_segments_ = 0;
  world_.written(seq);
}

store::CheckpointMeta Checkpoints::meta(Seq seq, bool clean_shutdown) const {
  store::CheckpointMeta meta = run_;
  meta.seq = seq;
  meta.time_us = world_.server.clock().wall_us();
  meta.last_connection = world_.server.next_connection_id() - 1;
  meta.clean_shutdown = clean_shutdown;
  return meta;
}

store::IoResult<void> Checkpoints::write_now() {
  assert(world_.journal.safe_seq() == world_.journal.last_seq());
  const Seq seq = world_.journal.last_seq();
  auto written = checkpointer_.write_now(meta(seq, false), world_.server.head().tree(),
                                         world_.server.domains().state());
  if (written) ended(seq, written);
  return written;
}

store::IoResult<void> Checkpoints::write_last(std::string rings) {
  assert(world_.journal.safe_seq() == world_.journal.last_seq());
  auto last = meta(world_.journal.last_seq(), true);
  last.rings = std::move(rings);
  return checkpointer_.write_now(last, world_.server.head().tree(),
                                 world_.server.domains().state());
}

}  // namespace vxs::daemon
