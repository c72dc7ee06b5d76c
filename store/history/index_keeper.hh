// Keeps the index (index_part.hh) of all single commits and minutes that main and the epochs lead
// to. Writes new and missing parts, and removes those that are no longer needed.
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "store/history/index_part.hh"
#include "store/history/object_store.hh"
#include "store/history/repository_files.hh"

namespace vxs::store {

/// The index can be had again from the commits, and readers do without it. So after an error it is
/// left alone, and the next writer goes on with it.
class IndexKeeper {
 public:
  /// So many commits are in one part at most.
  static constexpr std::size_t kCommits = 16'384;
  /// So many new ones are yet to be indexed at most: readers look at each of them.
  static constexpr std::size_t kNewCommits = 1024;

  /// The others outlive it.
  IndexKeeper(RepositoryFiles& files, ObjectStore& objects);

  /// Main goes on from `head`, which may be null. What there is will be looked at.
  [[nodiscard]] HistoryResult<void> begin_at(const ObjectId& head);
  /// An epoch went, or has other commits: the same.
  void look_again() noexcept;
  /// A commit of main that comes after all before: it waits.
  void follow(const ObjectId& commit) {
    if (!is_off_) waiting_.push_back(commit);
  }
  /// Reads those that wait, which is cheap while they are in the open pack.
  [[nodiscard]] HistoryResult<void> take_in();
  /// Writes what is due. Call it only when main's commits up to here are visible.
  [[nodiscard]] HistoryResult<void> publish();
  /// Indexes up to `most` commits that were there; false when there is nothing to do.
  [[nodiscard]] HistoryResult<bool> step(std::size_t most);
  /// No commit comes for a while.
  void rest() {
    new_.shrink();
    decltype(waiting_)().swap(waiting_);
    std::string().swap(scratch_);
  }
  /// What the files take.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return bytes_; }

 private:
  struct Part {
    ObjectId before;
    std::uint64_t bytes = 0;
    std::uint64_t look = 0;  // the last one that came by
  };

  tl::unexpected<HistoryError> give_up(HistoryError error);
  HistoryResult<void> write(const IndexBuilder& builder);
  HistoryResult<void> remove(const ObjectId& newest);
  HistoryResult<void> write_new();
  // A look at what is there: each line of commits is followed back from its newest one.
  HistoryResult<void> begin_look();
  HistoryResult<void> look_on(std::size_t& most);
  HistoryResult<void> index_missing(const ObjectId& id);
  HistoryResult<void> write_missing();
  HistoryResult<void> end_look();
  /// The part that ends with this commit; nullptr if there is no good one.
  HistoryResult<Part*> find(const ObjectId& newest, std::size_t& most);

  RepositoryFiles& files_;
  ObjectStore& objects_;
  std::unordered_map<ObjectId, Part, ObjectIdHash> parts_;  // that were found good, or written
  std::uint64_t bytes_ = 0;
  std::string scratch_;
  bool is_off_ = false;

  std::vector<ObjectId> waiting_;
  IndexBuilder new_;
  ObjectId new_before_;  // the parent of its oldest commit
  ObjectId written_;     // the newest commit of new_ that has a file; null: none
  std::size_t written_size_ = 0;

  enum class Look : std::uint8_t { kNone, kDue, kOn } state_ = Look::kNone;
  std::uint64_t look_ = 0;       // its number
  std::vector<ObjectId> lines_;  // that are yet to be followed
  ObjectId at_;                  // the next commit of the present one; null: it is done
  IndexBuilder missing_;
};

}  // namespace vxs::store
