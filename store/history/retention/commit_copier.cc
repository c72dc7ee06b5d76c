#include "store/history/retention/commit_copier.hh"

#include <cassert>
#include <limits>
#include <utility>

#include "store/history/format/commit_message.hh"

namespace vxs::store {

void CommitCopier::start(const Range& range) {
  assert(is_idle());
  range_ = range;
  cursor_ = range.end;
}

Result<std::size_t> CommitCopier::step(Handler& handler, std::size_t budget) {
  for (; budget > 0 && !is_idle(); --budget) {
    if (!cursor_.is_null()) {
      VXS_TRY(walk_back(handler));
    } else if (!base_.is_null()) {
      VXS_TRY(find_base(handler));
    } else {
      VXS_TRY(handler.copy(queue_.front()));
      queue_.pop_front();
    }
  }
  return budget;
}

Result<void> CommitCopier::walk_back(Handler& handler) {
  const auto commit = read_commit(objects_, cursor_, scratch_);
  const Selection selection = VXS_TRY(handler.select(cursor_, commit));
  if (selection.is_selected) queue_.push_front(cursor_);
  cursor_ = selection.next;
  return cursor_.is_null() ? end_walk() : Result<void>{};
}

Result<void> CommitCopier::end_walk() {
  older_count_ =
      static_cast<std::size_t>(static_cast<double>(queue_.size()) * (1 - range_.fraction));
  base_ = range_.rollup_tip;
  if (base_.is_null() || older_count_ == queue_.size()) {
    drop_older_commits();
    first_seq_ = std::numeric_limits<Seq>::max();  // With nothing to copy, the base is the tip.
    return {};
  }
  const auto first = VXS_TRY(read_commit(objects_, queue_[older_count_], scratch_));
  first_seq_ = newest_seq_trailer(first.message);
  return {};
}

Result<void> CommitCopier::find_base(Handler& handler) {
  const auto commit = VXS_TRY(read_commit(objects_, base_, scratch_));
  if (!commit.parents.empty()) {
    const auto parent = VXS_TRY(read_commit(objects_, commit.parents.front(), parent_scratch_));
    if (newest_seq_trailer(parent.message) >= first_seq_) {
      base_ = commit.parents.front();
      return {};
    }
  }
  if (newest_seq_trailer(commit.message) >= first_seq_) drop_older_commits();
  return handler.start_from(std::exchange(base_, {}), commit);
}

void CommitCopier::drop_older_commits() {
  queue_.erase(queue_.begin(), queue_.begin() + static_cast<std::ptrdiff_t>(older_count_));
}

void CommitCopier::release_memory() noexcept {
  std::string().swap(scratch_);
  std::string().swap(parent_scratch_);
}

Result<ParsedCommit> read_commit(ObjectStore& objects, const ObjectId& id, std::string& text) {
  VXS_TRY(objects.read(id, ObjectType::kCommit, text));
  auto commit = parse_commit(text);
  if (!commit) return damaged("cannot parse commit " + id.hex());
  return *std::move(commit);
}

}  // namespace vxs::store
