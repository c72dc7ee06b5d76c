// HistoryWriter: enforces the size limit. At the end of each epoch, `main` restarts from the tip of
// `rollup/1m`, so that the oldest epoch of individual commits can be deleted when space is needed.
#include <algorithm>
#include <bit>
#include <optional>

#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/format/epochs.hh"
#include "store/history/retention/epoch_copy.hh"
#include "store/history/retention/rollup_branch.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::store {
namespace {

/// The number of records per epoch is the size limit divided by this value. At a typical 2,400
/// bytes per change, an epoch uses less than a fortieth of the limit.
constexpr std::uint64_t kLimitBytesPerRecord = 100'000;
/// An epoch ends early once it reaches the size limit divided by this. That happens if its records
/// are very large, or after the limit was set or lowered. A clone of `main`, including its rollup
/// commits, stays below this threshold.
constexpr std::uint64_t kMaxEpochDivisor = 4;
/// The maximum number of commits that the rollup may process to catch up at the end of an epoch. It
/// is large enough for a new leader, after a failover, to end the epoch at the same record as the
/// previous leader.
constexpr std::size_t kMaxCatchUpCommits = 200'000;

/// An epoch ends before each record whose sequence number is a multiple of the result. Every host
/// therefore produces the same commit for a record, regardless of when it writes it.
Seq records_per_epoch(std::uint64_t size) {
  return std::bit_floor(std::max<std::uint64_t>(size / kLimitBytesPerRecord, 1));
}

}  // namespace

Result<void> HistoryWriter::open_rollups() {
  constexpr std::int64_t kMinuteUs = 60 * kSecondUs;
  RollupBranch::Options hours{std::string(kHourRollup), 60 * kMinuteUs, true, 8,
                              options_.max_size / kHourRollupDivisor};
  RollupBranch::Options minutes{std::string(kMinuteRollup), kMinuteUs, false, 30,
                                options_.max_size / kMinuteRollupDivisor};
  minute_rollup_ = std::make_unique<RollupBranch>(
      files_, *objects_, *compactor_, std::move(minutes),
      std::make_unique<RollupBranch>(files_, *objects_, *compactor_, std::move(hours)));
  compactor_->set_size_limit(options_.max_size);
  VXS_TRY(minute_rollup_->open(head_.commit));
  VXS_TRY(finish_truncation());
  VXS_TRY(drop_incomplete_pin_copies());
  const auto epochs = VXS_TRY(files_.numbered_refs(std::string(kEpochRefPrefix)));
  // Finish deleting any epoch that the previous writer was deleting when it crashed.
  for (const std::string& group : compactor_->pack_groups()) {
    const auto owns_group = [&](Seq seq) {
      return group == epoch_pack_group(seq) || group == copy_pack_group(seq);
    };
    if (!group.starts_with(kEpochGroupPrefix) || std::ranges::any_of(epochs, owns_group)) continue;
    VXS_TRY(compactor_->drop_group(group));
  }
  VXS_TRY(drop_unused_rollups());
  if (epochs.empty()) return {};
  const auto end = VXS_TRY(files_.read_ref(epoch_ref(epochs.back())));
  const bool was_interrupted = end == head_.commit && minute_rollup_->tip().tree == head_.tree &&
                               minute_rollup_->tip().seq == epochs.back();
  return was_interrupted ? start_epoch(epochs.back()) : Result<void>{};
}

Result<void> HistoryWriter::enforce_size_limit() {
  if (options_.max_size == 0 || minute_rollup_->is_behind() || has_unpublished_commits_) return {};
  compactor_->set_size_limit(options_.max_size - std::min(options_.max_size, indexer_->bytes()));
  const auto enforce = [this]() -> Result<void> {
    VXS_TRY(minute_rollup_->publish_if_due());
    if (compactor_->group_bytes({}) >= options_.max_size / kMaxEpochDivisor) {
      VXS_TRY(end_epoch());
    }
    return copy_ ? run_copy_step() : expire_epochs();
  };
  auto result = enforce();
  if (auto damage = minute_rollup_->take_corruption_error()) deferred_error_ = std::move(damage);
  if (!result)
    fatal_error_ = result.error();  // The operation may be incomplete; open() repairs that.
  return result;
}

Result<void> HistoryWriter::end_epoch_before(Seq seq) {
  const Seq records = records_per_epoch(options_.max_size);
  if (options_.max_size == 0 || seq / records == last_added_seq_ / records) return {};
  // A rewrite keeps each commit in the pack group where it found it, so commits must not change
  // groups while it runs. Ending the epoch would move them to a new group, so let this epoch
  // continue into the next one.
  if (is_redacting()) return {};
  VXS_TRY(publish());
  // publish() may have completed a rewrite. Further changes here would not match the new history.
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  if (minute_rollup_->is_behind()) {
    VXS_TRY(update_rollups(kMaxCatchUpCommits));
  }
  // If the rollup still has a large backlog, end the epoch later.
  if (options_.max_size == 0 || minute_rollup_->is_behind()) return {};
  auto result = end_epoch();
  if (!result) fatal_error_ = result.error();
  return result;
}

Result<void> HistoryWriter::end_epoch() {
  // Do nothing if there are no commits since the last epoch ended.
  if (head_.commit == minute_rollup_->tip().commit) return {};
  // Conflicts recorded after `main`'s last commit also belong to this epoch.
  const Seq last = last_added_seq_;
  const auto existing = VXS_TRY(files_.read_ref(epoch_ref(last)));
  if (!existing.is_null()) return {};  // No records since the last epoch ended.
  VXS_TRY(minute_rollup_->end_epoch(last, boot_id_));
  // Once this ref exists, a new writer completes the remaining steps after a crash.
  VXS_TRY(files_.write_ref(epoch_ref(last), head_.commit));
  VXS_TRY(minute_rollup_->switch_to_trimmed(last));
  return start_epoch(last);
}

Result<void> HistoryWriter::start_epoch(Seq epoch) {
  VXS_TRY(compactor_->seal_group(epoch_pack_group(epoch)));
  const ObjectId tip = minute_rollup_->tip().commit;
  VXS_TRY(files_.write_ref(RepositoryFiles::kMain, tip));
  // Transactions that started earlier now use a `rollup/1m` commit as their base, because the
  // epoch's commits will eventually be deleted.
  window_ = std::make_unique<CommitWindow>(*objects_);
  VXS_TRY(load_head(tip));
  defer_error(indexer_->start_at(tip));
  return save_last_seq();
}

Result<void> HistoryWriter::expire_epochs() {
  const std::uint64_t target_bytes = options_.max_size - options_.max_size / kReserveDivisor;
  const std::uint64_t max_epoch_bytes = options_.max_size / kMaxEpochDivisor;
  if (compactor_->bytes() > target_bytes) {
    VXS_TRY(compactor_->remove_expired());
  }
  for (std::uint64_t total = compactor_->bytes_in_use(); total > target_bytes;
       total = compactor_->bytes_in_use()) {
    const auto epochs = VXS_TRY(files_.numbered_refs(std::string(kEpochRefPrefix)));
    if (epochs.empty()) return {};
    const Seq oldest = epochs.front();
    if (auto result = start_pin_copy(oldest); !result || copy_) return result;
    const std::uint64_t bytes = compactor_->group_bytes(epoch_pack_group(oldest));
    const std::uint64_t other_bytes =
        total - bytes + max_epoch_bytes / 4;  // Includes headroom for new commits.
    if (bytes > max_epoch_bytes / 2 && other_bytes + max_epoch_bytes / 8 < target_bytes) {
      // The epoch and its copy exist side by side for a while, so copy at most half.
      const double fraction =
          static_cast<double>(target_bytes - other_bytes) / static_cast<double>(bytes);
      return start_truncation(oldest, std::min(fraction, 0.5));
    }
    VXS_TRY(drop_epoch(oldest));
  }
  return {};
}

Result<void> HistoryWriter::drop_epoch(Seq epoch) {
  VXS_TRY(remove_conflicts(epoch));
  VXS_TRY(files_.remove_ref(epoch_ref(epoch)));
  // The commit graph refers to the deleted commits. vxenstored-commit-graph.timer rebuilds it.
  VXS_TRY(files_.remove_commit_graph());
  for (const std::string& group : {epoch_pack_group(epoch), copy_pack_group(epoch)}) {
    VXS_TRY(compactor_->drop_group(group));
  }
  indexer_->schedule_scan();
  VXS_TRY(drop_unused_rollups());
  const auto removed = compactor_->remove_expired();
  return removed ? Result<void>{} : tl::unexpected(removed.error());
}

Result<void> HistoryWriter::drop_unused_rollups() {
  const auto epochs = VXS_TRY(files_.numbered_refs(std::string(kEpochRefPrefix)));
  return minute_rollup_->drop_unused(epochs.empty() ? std::nullopt : std::optional(epochs.front()));
}

void HistoryWriter::queue_for_rollup(const ObjectId& commit) {
  if (options_.max_size != 0) minute_rollup_->enqueue(commit);
}

Result<bool> HistoryWriter::run_retention_step() {
  if (options_.max_size == 0 || (!minute_rollup_->has_pending_work() && !copy_)) return false;
  VXS_TRY(update_rollups(kCommitsPerStep));
  VXS_TRY(enforce_size_limit());
  return true;
}

Result<void> HistoryWriter::update_rollups(std::size_t max_commits) {
  if (options_.max_size == 0) return {};
  const auto result = minute_rollup_->process_queue(max_commits);
  if (result) return {};
  if (result.error().kind != Error::Kind::kDamaged) {
    fatal_error_ = result.error();
    return result;
  }
  // Existing damage must not prevent new records from being written. Disable the size limit until
  // the next writer is opened.
  options_.max_size = 0;
  compactor_->set_size_limit(0);
  deferred_error_ =
      Error{Error::Kind::kDamaged, 0, "cannot enforce the size limit: " + result.error().message};
  return {};
}

}  // namespace vxs::store
