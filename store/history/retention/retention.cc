#include "store/history/retention/retention.hh"

#include <algorithm>
#include <bit>
#include <string>
#include <utility>
#include <vector>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/damaged_directory.hh"
#include "store/history/format/epochs.hh"
#include "store/history/retention/chain_writer.hh"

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
/// A file in vxenstored/ that exists while the copy is replacing the epoch. It contains "SEQ
/// COMMIT".
constexpr std::string_view kTruncateStateFile = "truncate-state";
constexpr std::size_t kCommitsCopiedPerStep = 1000;
/// Packs that were set aside may displace intact history up to the size limit divided by this.
constexpr std::uint64_t kDamagedDivisor = 4;

/// An epoch can end before each record whose sequence number is a multiple of the result. Every
/// host therefore produces the same commit for a record, regardless of when it writes it.
Seq records_per_epoch(std::uint64_t size) {
  return std::bit_floor(std::max<std::uint64_t>(size / kLimitBytesPerRecord, 1));
}

/// Returns `rollup/1m`, which owns `rollup/1h`.
RollupBranch make_rollups(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
                          std::uint64_t max_size) {
  constexpr std::int64_t kMinuteUs = 60 * kSecondUs;
  RollupBranch::Options hours{std::string(kHourRollup), 60 * kMinuteUs, true, 8,
                              max_size / kHourRollupDivisor};
  RollupBranch::Options minutes{std::string(kMinuteRollup), kMinuteUs, false, 30,
                                max_size / kMinuteRollupDivisor};
  return {files, objects, compactor, std::move(minutes),
          std::make_unique<RollupBranch>(files, objects, compactor, std::move(hours))};
}

}  // namespace

Retention::Retention(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
                     Indexer& indexer, MainBranch& main, ConflictRing& conflicts, Pins& pins,
                     DeferredError& deferred_error, std::uint64_t max_size)
    : files_(files),
      objects_(objects),
      compactor_(compactor),
      indexer_(indexer),
      main_(main),
      conflicts_(conflicts),
      pins_(pins),
      deferred_error_(deferred_error),
      max_size_(max_size),
      minute_rollup_(make_rollups(files, objects, compactor, max_size)) {}

Result<void> Retention::open() {
  compactor_.set_size_limit(max_size_);
  uncounted_ = main_.head().commit;
  VXS_TRY(minute_rollup_.open(main_.head().commit));
  VXS_TRY(finish_truncation());
  VXS_TRY(pins_.drop_incomplete_copies());
  const auto epochs = VXS_TRY(files_.numbered_refs(std::string(kEpochRefPrefix)));
  // Finish deleting any epoch that the previous writer was deleting when it crashed.
  for (const std::string& group : compactor_.pack_groups()) {
    const auto owns_group = [&](Seq seq) {
      return group == epoch_pack_group(seq) || group == copy_pack_group(seq);
    };
    if (!group.starts_with(kEpochGroupPrefix) || std::ranges::any_of(epochs, owns_group)) continue;
    VXS_TRY(compactor_.drop_group(group));
  }
  VXS_TRY(drop_unused_rollups());
  if (epochs.empty()) return {};
  const auto end = VXS_TRY(files_.read_ref(epoch_ref(epochs.back())));
  const bool was_interrupted = end == main_.head().commit &&
                               minute_rollup_.tip().tree == main_.head().tree &&
                               minute_rollup_.tip().seq == epochs.back();
  return was_interrupted ? start_epoch(epochs.back()) : Result<void>{};
}

void Retention::enqueue(const ObjectId& commit) {
  ++epoch_commits_;
  if (max_size_ != 0) minute_rollup_.enqueue(commit);
}

Result<void> Retention::update_rollups(std::size_t max_commits) {
  if (max_size_ == 0) return {};
  return minute_rollup_.process_queue(max_commits);
}

Result<bool> Retention::step() {
  if (max_size_ == 0 || (!minute_rollup_.has_pending_work() && !is_copying())) return false;
  VXS_TRY(update_rollups());
  VXS_TRY(enforce_size_limit());
  return true;
}

Result<void> Retention::enforce_size_limit() {
  if (max_size_ == 0 || minute_rollup_.is_behind() || main_.has_unpublished_commits()) return {};
  VXS_TRY(limit_damaged_packs());
  compactor_.set_size_limit(max_size_ - std::min(max_size_, indexer_.bytes() + damaged_bytes_));
  auto result = free_space();
  if (auto damage = minute_rollup_.take_corruption_error()) {
    deferred_error_.report_damage(std::move(damage->message));
  }
  return result;
}

Result<void> Retention::limit_damaged_packs() {
  const std::uint64_t target_bytes = max_size_ - max_size_ / kReserveDivisor;
  const std::uint64_t unused = target_bytes - std::min(target_bytes, compactor_.bytes_in_use());
  // The packs are measured only once, and again when their size matters.
  if (damaged_bytes_ <= unused) return {};
  damaged_bytes_ =
      VXS_TRY(DamagedDirectory(files_).shrink_to(std::max(unused, max_size_ / kDamagedDivisor)));
  return {};
}

Result<void> Retention::free_space() {
  VXS_TRY(minute_rollup_.publish_if_due());
  if (compactor_.group_bytes({}) >= max_size_ / kMaxEpochDivisor) VXS_TRY(end_epoch());
  if (pins_.is_copying()) return pins_.continue_copy(kCommitsCopiedPerStep);
  return truncation_ ? continue_truncation() : expire_epochs();
}

bool Retention::starts_epoch(Seq seq) {
  const Seq records = records_per_epoch(max_size_);
  // A guest can use up any number of sequence numbers for records that need no commit, such as
  // watches. Each epoch has files of its own, so only commits, which the guest's quota limits, may
  // fill one.
  return max_size_ != 0 && seq / records != main_.last_seq() / records && has_commits(records / 2);
}

bool Retention::has_commits(std::uint64_t count) {
  std::string text;
  while (epoch_commits_ < count && !uncounted_.is_null()) {
    const auto commit = read_commit(objects_, std::exchange(uncounted_, {}), text);
    if (!commit || previous_epoch_trailer(commit->message) != 0) break;
    uncounted_ = first_parent_of(*commit);
    ++epoch_commits_;
  }
  return epoch_commits_ >= count;
}

Result<void> Retention::catch_up_and_end_epoch() {
  if (minute_rollup_.is_behind()) VXS_TRY(update_rollups(kMaxCatchUpCommits));
  // If the rollup still has a large backlog, end the epoch later.
  if (max_size_ == 0 || minute_rollup_.is_behind()) return {};
  return end_epoch();
}

Result<void> Retention::end_epoch() {
  // Do nothing if there are no commits since the last epoch ended.
  if (main_.head().commit == minute_rollup_.tip().commit) return {};
  // Conflicts recorded after `main`'s last commit also belong to this epoch.
  const Seq last = main_.last_seq();
  const auto existing = VXS_TRY(files_.read_ref(epoch_ref(last)));
  if (!existing.is_null()) return {};  // No records since the last epoch ended.
  VXS_TRY(minute_rollup_.end_epoch(last, main_.boot_id()));
  if (minute_rollup_.tip().tree != main_.head().tree) {
    return damaged("cannot end the epoch: rollup/1m has skipped the newest commit of main");
  }
  // Once this ref exists, a new writer completes the remaining steps after a crash.
  VXS_TRY(files_.write_ref(epoch_ref(last), main_.head().commit));
  VXS_TRY(minute_rollup_.switch_to_trimmed(last));
  return start_epoch(last);
}

Result<void> Retention::start_epoch(Seq epoch) {
  VXS_TRY(compactor_.seal_group(epoch_pack_group(epoch)));
  const ObjectId tip = minute_rollup_.tip().commit;
  VXS_TRY(main_.restart_at(tip));
  epoch_commits_ = 0;
  uncounted_ = {};
  deferred_error_.check(indexer_.start_at(tip));
  return main_.save_last_seq();
}

Result<void> Retention::expire_epochs() {
  const std::uint64_t target_bytes = max_size_ - max_size_ / kReserveDivisor - damaged_bytes_;
  const std::uint64_t max_epoch_bytes = max_size_ / kMaxEpochDivisor;
  if (compactor_.bytes() > target_bytes) {
    VXS_TRY(compactor_.remove_expired());
  }
  for (std::uint64_t total = compactor_.bytes_in_use(); total > target_bytes;
       total = compactor_.bytes_in_use()) {
    const auto epochs = VXS_TRY(files_.numbered_refs(std::string(kEpochRefPrefix)));
    if (epochs.empty()) return {};
    const Seq oldest = epochs.front();
    VXS_TRY(pins_.start_copy(oldest, minute_rollup_.daemon_identity()));
    if (pins_.is_copying()) return {};
    const std::uint64_t bytes = compactor_.group_bytes(epoch_pack_group(oldest));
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

Result<void> Retention::drop_epoch(Seq epoch) {
  VXS_TRY(conflicts_.remove_up_to(epoch));
  VXS_TRY(files_.remove_ref(epoch_ref(epoch)));
  // The commit graph refers to the deleted commits. vxenstored-commit-graph.timer rebuilds it.
  VXS_TRY(files_.remove_commit_graph());
  for (const std::string& group : {epoch_pack_group(epoch), copy_pack_group(epoch)}) {
    VXS_TRY(compactor_.drop_group(group));
  }
  indexer_.schedule_scan();
  VXS_TRY(drop_unused_rollups());
  VXS_TRY(compactor_.remove_expired());
  return {};
}

Result<void> Retention::drop_unused_rollups() {
  const auto epochs = VXS_TRY(files_.numbered_refs(std::string(kEpochRefPrefix)));
  return minute_rollup_.drop_unused(epochs.empty() ? std::nullopt : std::optional(epochs.front()));
}

Result<void> Retention::start_truncation(Seq epoch, double fraction) {
  const auto end = VXS_TRY(files_.read_ref(epoch_ref(epoch)));
  auto writer =
      std::make_unique<ChainWriter>(files_, objects_, compactor_, minute_rollup_.daemon_identity(),
                                    copy_pack_group(epoch), ChainWriter::Tip{});
  truncation_ = std::make_unique<EpochCopy>(
      objects_, std::move(writer),
      CopyRange{.end = end, .rollup_tip = minute_rollup_.tip().commit, .fraction = fraction});
  truncating_epoch_ = epoch;
  return {};
}

Result<void> Retention::continue_truncation() {
  const auto is_done = truncation_->step(kCommitsCopiedPerStep);
  if (!is_done) return abandon_truncation(is_done.error());
  if (!*is_done) return {};
  const ObjectId end = truncation_->end();
  const bool is_empty = truncation_->is_empty();
  truncation_.reset();
  if (is_empty) return drop_epoch(truncating_epoch_);
  VXS_TRY(conflicts_.remove_up_to(truncating_epoch_));
  const std::string state = std::to_string(truncating_epoch_) + ' ' + end.hex() + '\n';
  VXS_TRY(files_.write_state(kTruncateStateFile, state));
  VXS_TRY(files_.write_ref(epoch_ref(truncating_epoch_), end));
  VXS_TRY(files_.remove_commit_graph());
  indexer_.schedule_scan();
  // The remaining steps are the same as recovery after a crash at this point.
  return finish_truncation();
}

Result<void> Retention::abandon_truncation(const Error& error) {
  if (error.kind != Error::Kind::kDamaged) return tl::unexpected(error);
  deferred_error_.report_damage(
      "cannot truncate the epoch that ends at #" + std::to_string(truncating_epoch_) +
      ", so all of its individual commits were deleted: " + error.message);
  truncation_.reset();
  return drop_epoch(truncating_epoch_);
}

Result<void> Retention::finish_truncation() {
  const auto text = VXS_TRY(files_.read_state(kTruncateStateFile));
  const auto fields = split_words(text);  // the epoch and its new end
  if (const auto number = fields.size() >= 2 ? parse_integer<Seq>(fields[0]) : std::nullopt) {
    const Seq epoch = *number;
    const auto ref = VXS_TRY(files_.read_ref(epoch_ref(epoch)));
    const bool ref_updated = ref.hex() == fields[1];
    VXS_TRY(compactor_.drop_group(ref_updated ? epoch_pack_group(epoch) : copy_pack_group(epoch)));
    return files_.remove("vxenstored/" + std::string(kTruncateStateFile));
  }
  const std::vector<std::string> groups = compactor_.pack_groups();
  for (const std::string& group : groups) {  // Delete any incomplete copy.
    if (std::ranges::find(groups, group + std::string(kCopyGroupSuffix)) == groups.end()) continue;
    VXS_TRY(compactor_.drop_group(group + std::string(kCopyGroupSuffix)));
  }
  return {};
}

}  // namespace vxs::store
