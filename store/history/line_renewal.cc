#include "store/history/line_renewal.hh"

#include "store/history/commit_message.hh"
#include "store/history/time_text.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kRenewedPack = 4U << 20U;

}  // namespace

HistoryResult<void> LineRenewal::step(std::size_t most) {
  for (; most > 0; --most) {
    HistoryResult<void> done;
    if (!walk_.is_null()) {
      done = walk_back();
    } else if (!below_.is_null()) {
      done = find_base();
    } else if (!waiting_.empty()) {
      done = copy(waiting_.front());
      waiting_.pop_front();
    } else {
      break;
    }
    if (!done) return done;
  }
  return {};
}

HistoryResult<void> LineRenewal::walk_back() {
  const auto commit = read_commit(objects_, walk_, scratch_);
  // Stop at a corrupt commit. Its descendants are readable, and they are the part to keep.
  const bool is_damaged = !commit && commit.error().kind == HistoryError::Kind::kDamaged;
  if (!commit && (!is_damaged || waiting_.empty())) return tl::unexpected(commit.error());
  const bool is_first = is_damaged || number_trailer(commit->message, kMinutesSince) != 0;
  if (!is_first) waiting_.push_front(walk_);
  walk_ = is_first || commit->parents.empty() ? ObjectId{} : commit->parents.front();
  if (!walk_.is_null()) return {};
  older_ = waiting_.size() / 2;
  if (below_.is_null()) {
    drop_older_half();
    return {};
  }
  const auto middle = read_commit(objects_, waiting_[older_], scratch_);
  if (!middle) return tl::unexpected(middle.error());
  middle_ = newest_seq_trailer(middle->message);
  return {};
}

void LineRenewal::drop_older_half() {
  waiting_.erase(waiting_.begin(), waiting_.begin() + static_cast<std::ptrdiff_t>(older_));
}

HistoryResult<void> LineRenewal::find_base() {
  const auto commit = read_commit(objects_, below_, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  if (!commit->parents.empty()) {
    const auto parent = read_commit(objects_, commit->parents.front(), parent_);
    if (!parent) return tl::unexpected(parent.error());
    if (newest_seq_trailer(parent->message) >= middle_) {
      below_ = commit->parents.front();
      return {};
    }
  }
  return begin_on(*commit);
}

HistoryResult<void> LineRenewal::begin_on(const ParsedCommit& base) {
  const Seq seq = newest_seq_trailer(base.message);
  // If the coarser rollup has not reached the middle yet, also copy the commits that it lacks.
  if (seq >= middle_) drop_older_half();
  line_->begin_at({below_, base.tree, seq, base.committer_time});
  below_ = {};
  const std::string author = daemon_of(base.host);
  ParsedCommit like = base;
  like.author = author;
  like.author_time = base.committer_time;
  return line_->write(like, make_minutes_message(seq, base.committer_time * kSecondUs,
                                                 text_trailer(base.message, "Boot")));
}

HistoryResult<void> LineRenewal::copy(const ObjectId& id) {
  const auto commit = read_commit(objects_, id, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  const Seq seq = newest_seq_trailer(commit->message);
  const Seq base = line_->tip().seq;
  // Skip commits that the base already covers, except for an epoch boundary at the base, because
  // main may continue from it.
  if (!has_begun_ && (seq < base || (seq == base && !is_seam(commit->message)))) return {};
  has_begun_ = true;
  std::string message(commit->message);
  if (line_->tip().commit.is_null()) {
    message = make_snapshot_message({.seq = seq,
                                     .has_commit = true,
                                     .time_us = commit->author_time * kSecondUs,
                                     .reason = "earlier history expired (size limit)",
                                     .boot_id = text_trailer(commit->message, "Boot")});
  }
  if (auto done = line_->write(*commit, message); !done) return done;
  if (line_->bytes() < kRenewedPack) return {};
  const auto flushed = line_->flush();
  return flushed ? HistoryResult<void>{} : tl::unexpected(flushed.error());
}

}  // namespace vxs::store
