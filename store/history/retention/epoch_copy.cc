#include "store/history/retention/epoch_copy.hh"

#include <utility>

#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxCopiedPackBytes = 32U << 20U;

}  // namespace

EpochCopy::EpochCopy(ObjectStore& objects, std::unique_ptr<ChainWriter> writer, CopyRange range)
    : objects_(objects),
      writer_(std::move(writer)),
      range_(std::move(range)),
      cursor_(range_.end) {}

Result<void> EpochCopy::walk_back() {
  const auto commit = VXS_TRY(read_commit(objects_, cursor_, scratch_));
  const bool is_self_contained = range_.rollup_tip.is_null();
  const Seq epoch = previous_epoch_trailer(commit.message);
  if (is_self_contained && (commit.parents.empty() || pending_.size() >= range_.max_commits ||
                            (!pending_.empty() && commit.committer_time < range_.since))) {
    snapshot_ = std::exchange(cursor_, {});
    return {};
  }
  if (epoch != 0 && is_self_contained) {
    const auto previous = VXS_TRY(cross_epoch_boundary(commit, epoch));
    cursor_ = previous;
    return {};
  }
  if (epoch == 0) pending_.push_front(cursor_);
  cursor_ = epoch != 0 || commit.parents.empty() ? ObjectId{} : commit.parents.front();
  return cursor_.is_null() && !is_self_contained ? select_commits() : Result<void>{};
}

/// Returns the commit at which the walk continues after an end-of-epoch commit, which changes no
/// nodes. That is the epoch's last individual commit or, if the epoch has expired, the rollup
/// parent.
Result<ObjectId> EpochCopy::cross_epoch_boundary(const ParsedCommit& commit, Seq epoch) {
  const ObjectId parent = commit.parents.empty() ? ObjectId{} : commit.parents.front();
  const auto end = range_.find_epoch_end(epoch);
  return !end || !end->is_null() ? end : parent;
}

Result<void> EpochCopy::select_commits() {
  const auto skip_count = static_cast<double>(pending_.size()) * (1 - range_.fraction);
  pending_.erase(pending_.begin(), pending_.begin() + static_cast<std::ptrdiff_t>(skip_count));
  if (pending_.empty()) return {};
  const auto first = VXS_TRY(read_commit(objects_, pending_.front(), scratch_));
  base_seq_ = newest_seq_trailer(first.message);
  return {};
}

Result<void> EpochCopy::write_initial_snapshot() {
  const auto commit = VXS_TRY(read_commit(objects_, snapshot_, scratch_));
  const std::string message =
      make_snapshot_message({.seq = newest_seq_trailer(commit.message),
                             .has_commit = true,
                             .time_us = commit.author_time * kSecondUs,
                             // The pack group name ("pinned NAME") makes this commit unique, so no
                             // two pins share a commit or depend on each other's packs.
                             .reason = writer_->pack_group() + ": earlier history expired",
                             .boot_id = boot_id_trailer(commit.message)});
  VXS_TRY(writer_->write(commit, message));
  copies_[snapshot_] = {writer_->tip().commit, commit.tree};
  snapshot_ = {};
  return {};
}

Result<void> EpochCopy::find_base() {
  const auto commit = VXS_TRY(read_commit(objects_, range_.rollup_tip, scratch_));
  if (!commit.parents.empty()) {
    const auto parent = VXS_TRY(read_commit(objects_, commit.parents.front(), branch_));
    // Base the copy on the rollup commit that includes the first selected commit, and start copying
    // after it.
    if (newest_seq_trailer(parent.message) >= base_seq_) {
      range_.rollup_tip = commit.parents.front();
      return {};
    }
  }
  base_seq_ = newest_seq_trailer(commit.message);
  writer_->start_at({range_.rollup_tip, commit.tree, base_seq_, commit.committer_time});
  range_.rollup_tip = {};
  return {};
}

Result<bool> EpochCopy::step(std::size_t max_commits) {
  for (; max_commits > 0; --max_commits) {
    Result<void> result;
    if (!cursor_.is_null()) {
      result = walk_back();
    } else if (!snapshot_.is_null()) {
      result = write_initial_snapshot();
    } else if (pending_.empty()) {
      VXS_TRY(writer_->flush());
      return true;
    } else if (!range_.rollup_tip.is_null()) {
      result = find_base();
    } else {
      result = copy(pending_.front());
      pending_.pop_front();
    }
    if (!result) return tl::unexpected(result.error());
  }
  return false;
}

Result<void> EpochCopy::copy(const ObjectId& id) {
  const auto commit = VXS_TRY(read_commit(objects_, id, scratch_));
  // Skip commits that the base rollup commit already covers.
  if (copies_.empty() && newest_seq_trailer(commit.message) <= base_seq_) return {};
  std::string_view message = commit.message;
  ObjectId second_parent;
  if (commit.parents.size() > 1) {
    const auto branch = VXS_TRY(read_commit(objects_, commit.parents[1], branch_));
    const auto base = copies_.find(branch.parents.front());
    if (base == copies_.end()) {
      // The transaction's base is not in the copy, so drop the branch commit and use its message,
      // which lists the changes.
      message = branch.message;
    } else {
      const auto written =
          VXS_TRY(writer_->write_side_commit(branch, base->second.commit, base->second.tree));
      second_parent = written;
    }
  }
  VXS_TRY(writer_->write(commit, std::string(message), second_parent));
  copies_[id] = {writer_->tip().commit, commit.tree};
  eviction_order_.push_back(id);
  if (eviction_order_.size() > kMaxBaseDistance) {
    copies_.erase(eviction_order_.front());
    eviction_order_.pop_front();
  }
  if (writer_->bytes() < kMaxCopiedPackBytes) return {};
  const auto flushed = writer_->flush();
  return flushed ? Result<void>{} : tl::unexpected(flushed.error());
}

}  // namespace vxs::store
