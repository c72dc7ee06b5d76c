// Maps sequence numbers to recent commits on `main`. Used to find the base commit of a transaction.
#pragma once

#include <cstddef>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

struct MainCommit {
  Seq seq = 0;
  ObjectId commit;
  ObjectId tree;
  Seq first_seq = 0;  ///< First record of a squashed commit; otherwise equal to `seq`.
};

/// Covers the newest kCapacity commits on `main`'s first-parent chain. After a restart, older
/// commits are loaded from the repository on demand, so lookup results do not depend on restarts.
/// Not thread-safe.
class CommitWindow {
 public:
  static constexpr std::size_t kCapacity = 65536;

  /// The window never extends beyond `floor`, the first commit of the epoch, which may be null.
  CommitWindow(ObjectStore& objects, const ObjectId& floor) : objects_(objects), floor_(floor) {}

  /// Appends the new head of `main`. If it has the same sequence number as the previous head (as a
  /// split commit does), it replaces that entry.
  void push(const MainCommit& head);
  struct Match : MainCommit {
    /// True if record `seq` or an earlier one was squashed into the next commit, so this commit
    /// predates the requested state.
    bool predates_seq = false;
  };
  /// Returns the newest commit whose sequence number is at most `seq`, or the oldest commit in the
  /// window if all are newer. The window ends at a damaged commit. REQUIRES: !empty(). Error: kIo.
  [[nodiscard]] Result<Match> find(Seq seq);
  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }

 private:
  Result<bool> extend();
  /// Returns the commit at `index`, in ascending order of sequence number.
  [[nodiscard]] MainCommit& at(std::size_t index) noexcept {
    return slots_[(first_ + index) % slots_.size()];
  }
  void grow_if_full();

  ObjectStore& objects_;
  ObjectId floor_;
  // A ring buffer that grows by a quarter. It is a single allocation because many small
  // blocks, interleaved with each commit's temporary allocations, fragmented the heap and retained
  // eight times their own size.
  std::vector<MainCommit> slots_;
  std::size_t first_ = 0;
  std::size_t count_ = 0;
  bool reached_end_ = false;
};

}  // namespace vxs::store
