#include "store/history/retention/epoch_copy.hh"

#include <utility>

#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxCopiedPackBytes = 32U << 20U;

}  // namespace

EpochCopy::EpochCopy(ObjectStore& objects, std::unique_ptr<ChainWriter> writer, CopyRange range)
    : objects_(objects),
      writer_(std::move(writer)),
      range_(std::move(range)),
      cursor_(range_.end) {}

HistoryResult<void> EpochCopy::walk_back() {
  const auto commit = read_commit(objects_, cursor_, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  const bool is_self_contained = range_.rollup_tip.is_null();
  const Seq epoch = number_trailer(commit->message, "Previous-Epoch");
  if (is_self_contained && (commit->parents.empty() || pending_.size() >= range_.max_commits ||
                            (!pending_.empty() && commit->committer_time < range_.since))) {
    snapshot_ = std::exchange(cursor_, {});
    return {};
  }
  if (epoch != 0 && is_self_contained) {
    const auto previous = cross_epoch_boundary(*commit, epoch);
    if (!previous) return tl::unexpected(previous.error());
    cursor_ = *previous;
    return {};
  }
  if (epoch == 0) pending_.push_front(cursor_);
  cursor_ = epoch != 0 || commit->parents.empty() ? ObjectId{} : commit->parents.front();
  return cursor_.is_null() && !is_self_contained ? select_commits() : HistoryResult<void>{};
}

/// Returns the commit at which the walk continues after an end-of-epoch commit, which changes no
/// nodes. That is the epoch's last individual commit or, if the epoch has expired, the rollup
/// parent.
HistoryResult<ObjectId> EpochCopy::cross_epoch_boundary(const ParsedCommit& commit, Seq epoch) {
  const ObjectId parent = commit.parents.empty() ? ObjectId{} : commit.parents.front();
  const auto end = range_.find_epoch_end(epoch);
  return !end || !end->is_null() ? end : parent;
}

HistoryResult<void> EpochCopy::select_commits() {
  const auto skip_count = static_cast<double>(pending_.size()) * (1 - range_.fraction);
  pending_.erase(pending_.begin(), pending_.begin() + static_cast<std::ptrdiff_t>(skip_count));
  if (pending_.empty()) return {};
  const auto first = read_commit(objects_, pending_.front(), scratch_);
  if (!first) return tl::unexpected(first.error());
  base_seq_ = newest_seq_trailer(first->message);
  return {};
}

HistoryResult<void> EpochCopy::write_initial_snapshot() {
  const auto commit = read_commit(objects_, snapshot_, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  const std::string message =
      make_snapshot_message({.seq = newest_seq_trailer(commit->message),
                             .has_commit = true,
                             .time_us = commit->author_time * kSecondUs,
                             // The pack group name ("pinned NAME") makes this commit unique, so no
                             // two pins share a commit or depend on each other's packs.
                             .reason = writer_->pack_group() + ": earlier history expired",
                             .boot_id = text_trailer(commit->message, "Boot")});
  if (auto result = writer_->write(*commit, message); !result) return result;
  copies_[snapshot_] = {writer_->tip().commit, commit->tree};
  snapshot_ = {};
  return {};
}

HistoryResult<void> EpochCopy::find_base() {
  const auto commit = read_commit(objects_, range_.rollup_tip, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  if (!commit->parents.empty()) {
    const auto parent = read_commit(objects_, commit->parents.front(), branch_);
    if (!parent) return tl::unexpected(parent.error());
    // Base the copy on the rollup commit that includes the first selected commit, and start copying
    // after it.
    if (newest_seq_trailer(parent->message) >= base_seq_) {
      range_.rollup_tip = commit->parents.front();
      return {};
    }
  }
  base_seq_ = newest_seq_trailer(commit->message);
  writer_->start_at({range_.rollup_tip, commit->tree, base_seq_, commit->committer_time});
  range_.rollup_tip = {};
  return {};
}

HistoryResult<bool> EpochCopy::step(std::size_t max_commits) {
  for (; max_commits > 0; --max_commits) {
    HistoryResult<void> result;
    if (!cursor_.is_null()) {
      result = walk_back();
    } else if (!snapshot_.is_null()) {
      result = write_initial_snapshot();
    } else if (pending_.empty()) {
      if (const auto flushed = writer_->flush(); !flushed) return tl::unexpected(flushed.error());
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

HistoryResult<void> EpochCopy::copy(const ObjectId& id) {
  const auto commit = read_commit(objects_, id, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  // Skip commits that the base rollup commit already covers.
  if (copies_.empty() && newest_seq_trailer(commit->message) <= base_seq_) return {};
  std::string_view message = commit->message;
  ObjectId second_parent;
  if (commit->parents.size() > 1) {
    const auto branch = read_commit(objects_, commit->parents[1], branch_);
    if (!branch) return tl::unexpected(branch.error());
    const auto base = copies_.find(branch->parents.front());
    if (base == copies_.end()) {
      // The transaction's base is not in the copy, so drop the branch commit and use its message,
      // which lists the changes.
      message = branch->message;
    } else {
      const auto written =
          writer_->write_side_commit(*branch, base->second.commit, base->second.tree);
      if (!written) return tl::unexpected(written.error());
      second_parent = *written;
    }
  }
  if (auto result = writer_->write(*commit, std::string(message), second_parent); !result)
    return result;
  copies_[id] = {writer_->tip().commit, commit->tree};
  eviction_order_.push_back(id);
  if (eviction_order_.size() > kMaxBaseDistance) {
    copies_.erase(eviction_order_.front());
    eviction_order_.pop_front();
  }
  if (writer_->bytes() < kMaxCopiedPackBytes) return {};
  const auto flushed = writer_->flush();
  return flushed ? HistoryResult<void>{} : tl::unexpected(flushed.error());
}

}  // namespace vxs::store
