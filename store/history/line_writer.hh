// Appends commits to a self-contained commit chain, such as a rollup branch or the copy of an
// epoch. Trees and blobs are copied into the chain's own pack group, so the source packs can be
// deleted.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/commit_object.hh"
#include "store/history/object_store.hh"
#include "store/history/pack_keeper.hh"
#include "store/history/repository_files.hh"

namespace vxs::store {

/// Not thread-safe. After write() fails, the writer must be discarded.
class LineWriter {
 public:
  struct Tip {
    ObjectId commit;  ///< null if the chain is empty
    ObjectId tree;
    Seq seq = 0;
    std::int64_t time = 0;  ///< committer time, in seconds since the Unix epoch
  };

  /// Continues the chain after `tip`, whose objects must all be in `pack_group`.
  /// `default_committer` is used for commits that do not name a host. `files`, `objects` and
  /// `compactor` must outlive this object.
  LineWriter(RepositoryFiles& files, ObjectStore& objects, PackKeeper& keeper, std::string person,
             std::string stretch, Tip tip);

  /// Continues after another commit, whose objects must be in packs that expire later than this
  /// chain.
  void begin_at(const Tip& tip) noexcept { tip_ = tip; }
  /// Appends a commit with `message`. The tree, author, committer and times are taken from
  /// `prototype`, so every host produces the same commit ID. `second_parent` is optional. Errors:
  /// kDamaged, kIo.
  [[nodiscard]] HistoryResult<void> write(const ParsedCommit& like, const std::string& message,
                                          const ObjectId& second = {});
  /// Copies a commit without advancing the tip, and returns the ID of the copy. Its parent is
  /// `parent`, whose tree is `parent_tree`. Errors: same as write().
  [[nodiscard]] HistoryResult<ObjectId> write_beside(const ParsedCommit& like,
                                                     const ObjectId& parent,
                                                     const ObjectId& before);
  /// Publishes the commits written so far as a pack and returns their IDs. Does not update any ref.
  /// Error: kIo, after which the call can be retried.
  [[nodiscard]] HistoryResult<std::vector<ObjectId>> flush();
  /// The last commit written.
  [[nodiscard]] const Tip& tip() const noexcept { return tip_; }
  /// The number of commits and bytes that have not been flushed yet.
  [[nodiscard]] std::size_t commits() const noexcept { return commits_.size(); }
  [[nodiscard]] std::uint64_t bytes() const noexcept { return pack_.bytes(); }
  [[nodiscard]] const std::string& stretch() const noexcept { return stretch_; }
  /// Frees the buffers left over from published packs.
  void rest() noexcept { pack_.shrink(); }

 private:
  ObjectId add(const ParsedCommit& like, std::string_view message,
               std::span<const ObjectId> parents);

  RepositoryFiles& files_;
  ObjectStore& objects_;
  PackKeeper& keeper_;
  std::string person_;
  std::string stretch_;
  Tip tip_;
  PackBuilder pack_;
  std::vector<ObjectId> commits_;  // commits in the open pack
  std::int64_t since_ = 0;         // committer time of the first commit in commits_
};

/// Reads and parses a commit. The result contains views into `text`. Error: kDamaged.
[[nodiscard]] HistoryResult<ParsedCommit> read_commit(ObjectStore& objects, const ObjectId& id,
                                                      std::string& text);

}  // namespace vxs::store
