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
    : objects_(objects), writer_(std::move(writer)), range_(std::move(range)), copier_(objects) {
  copier_.start({.end = range_.end, .fraction = range_.fraction, .rollup_tip = range_.rollup_tip});
}

Result<CommitCopier::Selection> EpochCopy::select(const ObjectId& /*id*/,
                                                  const Result<ParsedCommit>& read) {
  if (!read) return tl::unexpected(read.error());
  const ParsedCommit& commit = *read;
  const bool is_self_contained = range_.rollup_tip.is_null();
  const Seq epoch = previous_epoch_trailer(commit.message);
  const std::size_t selected = copier_.queued_commits();
  if (is_self_contained && (commit.parents.empty() || selected >= range_.max_commits ||
                            (selected != 0 && commit.committer_time < range_.since))) {
    return CommitCopier::Selection{.is_selected = true};  // It becomes the initial snapshot.
  }
  if (epoch == 0)
    return CommitCopier::Selection{.is_selected = true, .next = first_parent_of(commit)};
  if (!is_self_contained) return CommitCopier::Selection{};
  const ObjectId previous = VXS_TRY(cross_epoch_boundary(commit, epoch));
  return CommitCopier::Selection{.next = previous};
}

/// Returns the commit at which the walk continues after an end-of-epoch commit, which changes no
/// nodes. That is the epoch's last individual commit or, if the epoch has expired, the rollup
/// parent.
Result<ObjectId> EpochCopy::cross_epoch_boundary(const ParsedCommit& commit, Seq epoch) {
  const ObjectId end = VXS_TRY(range_.find_epoch_end(epoch));
  return end.is_null() ? first_parent_of(commit) : end;
}

Result<void> EpochCopy::write_initial_snapshot(const ObjectId& id, const ParsedCommit& commit) {
  const std::string message =
      make_snapshot_message({.seq = newest_seq_trailer(commit.message),
                             .has_commit = true,
                             .time_us = commit.author_time * kSecondUs,
                             // The pack group name ("pinned NAME") makes this commit unique, so no
                             // two pins share a commit or depend on each other's packs.
                             .reason = writer_->pack_group() + ": earlier history expired",
                             .boot_id = boot_id_trailer(commit.message)});
  VXS_TRY(writer_->write(commit, message));
  copies_[id] = {writer_->tip().commit, commit.tree};
  return {};
}

Result<void> EpochCopy::start_from(const ObjectId& id, const ParsedCommit& base) {
  base_seq_ = newest_seq_trailer(base.message);
  writer_->start_at({id, base.tree, base_seq_, base.committer_time});
  return {};
}

Result<bool> EpochCopy::step(std::size_t max_commits) {
  const std::size_t unused = VXS_TRY(copier_.step(*this, max_commits));
  if (unused == 0) return false;
  VXS_TRY(writer_->flush());
  return true;
}

Result<void> EpochCopy::copy(const ObjectId& id) {
  const auto commit = VXS_TRY(read_commit(objects_, id, scratch_));
  if (writer_->tip().commit.is_null()) return write_initial_snapshot(id, commit);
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
      second_parent =
          VXS_TRY(writer_->write_side_commit(branch, base->second.commit, base->second.tree));
    }
  }
  VXS_TRY(writer_->write(commit, std::string(message), second_parent));
  copies_[id] = {writer_->tip().commit, commit.tree};
  ++copied_commits_;
  eviction_order_.push_back(id);
  if (eviction_order_.size() > kMaxBaseDistance) {
    copies_.erase(eviction_order_.front());
    eviction_order_.pop_front();
  }
  return writer_->flush_at(kMaxCopiedPackBytes);
}

}  // namespace vxs::store
