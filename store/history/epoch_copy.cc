#include "store/history/epoch_copy.hh"

#include <utility>

#include "store/history/commit_message.hh"
#include "store/history/time_text.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kCopiedPack = 32U << 20U;

}  // namespace

EpochCopy::EpochCopy(ObjectStore& objects, std::unique_ptr<LineWriter> line, CopiedPart part)
    : objects_(objects), line_(std::move(line)), part_(std::move(part)), walk_(part_.end) {}

HistoryResult<void> EpochCopy::walk_back() {
  const auto commit = read_commit(objects_, walk_, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  const bool is_alone = part_.minutes.is_null();
  const Seq epoch = number_trailer(commit->message, "Previous-Epoch");
  if (is_alone && (commit->parents.empty() || waiting_.size() >= part_.most ||
                   (!waiting_.empty() && commit->committer_time < part_.since))) {
    snapshot_ = std::exchange(walk_, {});
    return {};
  }
  if (epoch != 0 && is_alone) {
    const auto before = before_epoch(*commit, epoch);
    if (!before) return tl::unexpected(before.error());
    walk_ = *before;
    return {};
  }
  if (epoch == 0) waiting_.push_front(walk_);
  walk_ = epoch != 0 || commit->parents.empty() ? ObjectId{} : commit->parents.front();
  return walk_.is_null() && !is_alone ? choose() : HistoryResult<void>{};
}

/// Returns the commit at which the walk continues after an end-of-epoch commit, which changes no
/// nodes. That is the epoch's last individual commit or, if the epoch has expired, the rollup
/// parent.
HistoryResult<ObjectId> EpochCopy::before_epoch(const ParsedCommit& commit, Seq epoch) {
  const ObjectId parent = commit.parents.empty() ? ObjectId{} : commit.parents.front();
  const auto end = part_.end_of(epoch);
  return !end || !end->is_null() ? end : parent;
}

HistoryResult<void> EpochCopy::choose() {
  const auto rest = static_cast<double>(waiting_.size()) * (1 - part_.share);
  waiting_.erase(waiting_.begin(), waiting_.begin() + static_cast<std::ptrdiff_t>(rest));
  if (waiting_.empty()) return {};
  const auto first = read_commit(objects_, waiting_.front(), scratch_);
  if (!first) return tl::unexpected(first.error());
  base_seq_ = newest_seq_trailer(first->message);
  return {};
}

HistoryResult<void> EpochCopy::begin_with_snapshot() {
  const auto commit = read_commit(objects_, snapshot_, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  const std::string message =
      make_snapshot_message({.seq = newest_seq_trailer(commit->message),
                             .has_commit = true,
                             .time_us = commit->author_time * kSecondUs,
                             // The pack group name ("pinned NAME") makes this commit unique, so no
                             // two pins share a commit or depend on each other's packs.
                             .reason = line_->stretch() + ": earlier history expired",
                             .boot_id = text_trailer(commit->message, "Boot")});
  if (auto done = line_->write(*commit, message); !done) return done;
  copied_[snapshot_] = {line_->tip().commit, commit->tree};
  snapshot_ = {};
  return {};
}

HistoryResult<void> EpochCopy::find_base() {
  const auto commit = read_commit(objects_, part_.minutes, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  if (!commit->parents.empty()) {
    const auto parent = read_commit(objects_, commit->parents.front(), branch_);
    if (!parent) return tl::unexpected(parent.error());
    // Base the copy on the rollup commit that includes the first selected commit, and start copying
    // after it.
    if (newest_seq_trailer(parent->message) >= base_seq_) {
      part_.minutes = commit->parents.front();
      return {};
    }
  }
  base_seq_ = newest_seq_trailer(commit->message);
  line_->begin_at({part_.minutes, commit->tree, base_seq_, commit->committer_time});
  part_.minutes = {};
  return {};
}

HistoryResult<bool> EpochCopy::step(std::size_t most) {
  for (; most > 0; --most) {
    HistoryResult<void> done;
    if (!walk_.is_null()) {
      done = walk_back();
    } else if (!snapshot_.is_null()) {
      done = begin_with_snapshot();
    } else if (waiting_.empty()) {
      if (const auto last = line_->flush(); !last) return tl::unexpected(last.error());
      return true;
    } else if (!part_.minutes.is_null()) {
      done = find_base();
    } else {
      done = copy(waiting_.front());
      waiting_.pop_front();
    }
    if (!done) return tl::unexpected(done.error());
  }
  return false;
}

HistoryResult<void> EpochCopy::copy(const ObjectId& id) {
  const auto commit = read_commit(objects_, id, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  // Skip commits that the base rollup commit already covers.
  if (copied_.empty() && newest_seq_trailer(commit->message) <= base_seq_) return {};
  std::string_view message = commit->message;
  ObjectId second;
  if (commit->parents.size() > 1) {
    const auto branch = read_commit(objects_, commit->parents[1], branch_);
    if (!branch) return tl::unexpected(branch.error());
    const auto base = copied_.find(branch->parents.front());
    if (base == copied_.end()) {
      // The transaction's base is not in the copy, so drop the branch commit and use its message,
      // which lists the changes.
      message = branch->message;
    } else {
      const auto written = line_->write_beside(*branch, base->second.commit, base->second.tree);
      if (!written) return tl::unexpected(written.error());
      second = *written;
    }
  }
  if (auto done = line_->write(*commit, std::string(message), second); !done) return done;
  copied_[id] = {line_->tip().commit, commit->tree};
  order_.push_back(id);
  if (order_.size() > kReach) {
    copied_.erase(order_.front());
    order_.pop_front();
  }
  if (line_->bytes() < kCopiedPack) return {};
  const auto flushed = line_->flush();
  return flushed ? HistoryResult<void>{} : tl::unexpected(flushed.error());
}

}  // namespace vxs::store
