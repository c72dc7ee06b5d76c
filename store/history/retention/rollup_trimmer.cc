#include "store/history/retention/rollup_trimmer.hh"

#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kTrimFlushBytes = 4U << 20U;

}  // namespace

Result<void> RollupTrimmer::step(std::size_t budget) {
  for (; budget > 0; --budget) {
    Result<void> result;
    if (!cursor_.is_null()) {
      result = walk_back();
    } else if (!coarser_.is_null()) {
      result = find_base();
    } else if (!queue_.empty()) {
      result = copy(queue_.front());
      queue_.pop_front();
    } else {
      break;
    }
    if (!result) return result;
  }
  return {};
}

Result<void> RollupTrimmer::walk_back() {
  const auto commit = read_commit(objects_, cursor_, scratch_);
  // Stop at a corrupt commit. Its descendants are readable, and they are the part to keep.
  const bool is_damaged = !commit && commit.error().kind == Error::Kind::kDamaged;
  if (!commit && (!is_damaged || queue_.empty())) return tl::unexpected(commit.error());
  const bool is_start = is_damaged || is_rollup_start_commit(commit->message);
  if (!is_start) queue_.push_front(cursor_);
  cursor_ = is_start || commit->parents.empty() ? ObjectId{} : commit->parents.front();
  if (!cursor_.is_null()) return {};
  older_count_ = queue_.size() / 2;
  if (coarser_.is_null()) {
    drop_older_half();
    return {};
  }
  const auto middle = VXS_TRY(read_commit(objects_, queue_[older_count_], scratch_));
  middle_seq_ = newest_seq_trailer(middle.message);
  return {};
}

void RollupTrimmer::drop_older_half() {
  queue_.erase(queue_.begin(), queue_.begin() + static_cast<std::ptrdiff_t>(older_count_));
}

Result<void> RollupTrimmer::find_base() {
  const auto commit = VXS_TRY(read_commit(objects_, coarser_, scratch_));
  if (!commit.parents.empty()) {
    const auto parent = VXS_TRY(read_commit(objects_, commit.parents.front(), parent_scratch_));
    if (newest_seq_trailer(parent.message) >= middle_seq_) {
      coarser_ = commit.parents.front();
      return {};
    }
  }
  return start_from(commit);
}

Result<void> RollupTrimmer::start_from(const ParsedCommit& base) {
  const Seq seq = newest_seq_trailer(base.message);
  // If the coarser rollup has not reached the middle yet, also copy the commits that it lacks.
  if (seq >= middle_seq_) drop_older_half();
  writer_->start_at({coarser_, base.tree, seq, base.committer_time});
  coarser_ = {};
  const std::string author = format_daemon_identity(base.host);
  ParsedCommit prototype = base;
  prototype.author = author;
  prototype.author_time = base.committer_time;
  return writer_->write(prototype, make_rollup_start_message(seq, base.committer_time * kSecondUs,
                                                             boot_id_trailer(base.message)));
}

Result<void> RollupTrimmer::copy(const ObjectId& id) {
  const auto commit = VXS_TRY(read_commit(objects_, id, scratch_));
  const Seq seq = newest_seq_trailer(commit.message);
  const Seq base = writer_->tip().seq;
  // Skip commits that the base already covers, except for an epoch boundary at the base, because
  // `main` may continue from it.
  if (!copy_started_ && (seq < base || (seq == base && !is_boundary_commit(commit.message))))
    return {};
  copy_started_ = true;
  std::string message(commit.message);
  if (writer_->tip().commit.is_null()) {
    message = make_snapshot_message({.seq = seq,
                                     .has_commit = true,
                                     .time_us = commit.author_time * kSecondUs,
                                     .reason = "earlier history expired (size limit)",
                                     .boot_id = boot_id_trailer(commit.message)});
  }
  VXS_TRY(writer_->write(commit, message));
  if (writer_->bytes() < kTrimFlushBytes) return {};
  const auto flushed = writer_->flush();
  return flushed ? Result<void>{} : tl::unexpected(flushed.error());
}

}  // namespace vxs::store
