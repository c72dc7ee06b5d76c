#include "store/history/refs/commit_window.hh"

#include <algorithm>
#include <cassert>
#include <ranges>
#include <utility>

#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/git/commit_object.hh"

namespace vxs::store {

void CommitWindow::push(const MainCommit& head) {
  if (!empty() && at(count_ - 1).seq == head.seq) {
    MainCommit& last = at(count_ - 1);
    const Seq first_seq = last.first_seq;
    last = head;
    last.first_seq = first_seq;
    return;
  }
  if (count_ == kCapacity) {
    first_ = (first_ + 1) % slots_.size();
    --count_;
  }
  grow_if_full();
  at(count_++) = head;
}

/// Ensures that one more entry can be added at either end.
void CommitWindow::grow_if_full() {
  constexpr std::size_t kMinSlots = 64;
  if (count_ < slots_.size()) return;
  std::vector<MainCommit> larger(std::clamp(count_ + count_ / 4, kMinSlots, kCapacity));
  for (std::size_t i = 0; i < count_; ++i) larger[i] = at(i);
  slots_ = std::move(larger);
  first_ = 0;
}

// Extends the window by one older commit. Returns false if that is not possible.
Result<bool> CommitWindow::extend() {
  if (reached_end_ || count_ >= kCapacity) return false;
  // Follow first parents from the oldest entry, skipping commits with the same sequence number (the
  // predecessors of a split commit).
  const MainCommit oldest = at(0);
  ObjectId id = oldest.commit;
  std::string text;
  for (;;) {
    const auto read = objects_.read(id, ObjectType::kCommit, text);
    if (!read && read.error().kind != Error::Kind::kDamaged) {
      return tl::unexpected(read.error());
    }
    const auto commit = read ? parse_commit(text) : std::nullopt;
    if (!commit) {  // The commit is damaged, so its ancestors are unreachable.
      reached_end_ = true;
      return false;
    }
    if (id != oldest.commit) {
      const Seq seq = newest_seq_trailer(commit->message);
      if (seq < oldest.seq) {
        grow_if_full();
        first_ = (first_ + slots_.size() - 1) % slots_.size();
        ++count_;
        at(0) = {seq, id, commit->tree, first_seq_trailer(commit->message, seq)};
        return true;
      }
    }
    if (commit->parents.empty() || id == floor_) {
      reached_end_ = true;
      return false;
    }
    id = commit->parents.front();
  }
}

Result<CommitWindow::Match> CommitWindow::find(Seq seq) {
  assert(!empty());
  while (at(0).seq > seq) {
    const auto extended = VXS_TRY(extend());
    if (!extended) return Match{at(0), false};
  }
  const auto seq_at = [this](std::size_t index) { return at(index).seq; };
  const auto indices = std::views::iota(std::size_t{0}, count_);
  const auto after = static_cast<std::size_t>(std::ranges::upper_bound(indices, seq, {}, seq_at) -
                                              indices.begin());
  return Match{at(after - 1), after != count_ && at(after).first_seq <= seq};
}

}  // namespace vxs::store
