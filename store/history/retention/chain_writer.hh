// Appends commits to a self-contained commit chain, such as a rollup branch or the copy of an
// epoch. Trees and blobs are copied into the chain's own pack group, so the source packs can be
// deleted.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::store {

/// Not thread-safe. After write() fails, the writer must be discarded.
class ChainWriter {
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
  ChainWriter(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
              std::string default_committer, std::string pack_group, Tip tip);

  /// Continues after another commit, whose objects must be in packs that expire later than this
  /// chain.
  void start_at(const Tip& tip) noexcept { tip_ = tip; }
  /// Appends a commit with `message`. The tree, author, committer and times are taken from
  /// `prototype`, so every host produces the same commit ID. `second_parent` is optional. Errors:
  /// kDamaged, kIo.
  [[nodiscard]] Result<void> write(const ParsedCommit& prototype, const std::string& message,
                                   const ObjectId& second_parent = {});
  /// Copies a commit without advancing the tip, and returns the ID of the copy. Its parent is
  /// `parent`, whose tree is `parent_tree`. Errors: same as write().
  [[nodiscard]] Result<ObjectId> write_side_commit(const ParsedCommit& prototype,
                                                   const ObjectId& parent,
                                                   const ObjectId& parent_tree);
  /// Publishes the commits written so far as a pack and returns their IDs. Does not update any ref.
  /// Error: kIo, after which the writer must be discarded.
  [[nodiscard]] Result<std::vector<ObjectId>> flush();
  /// Calls flush() if the open pack has reached `max_bytes`.
  [[nodiscard]] Result<void> flush_at(std::uint64_t max_bytes);
  /// The last commit written.
  [[nodiscard]] const Tip& tip() const noexcept { return tip_; }
  /// The number of commits and bytes that have not been flushed yet.
  [[nodiscard]] std::size_t pending_commits() const noexcept { return commits_.size(); }
  [[nodiscard]] std::uint64_t bytes() const noexcept { return pack_.bytes(); }
  [[nodiscard]] const std::string& pack_group() const noexcept { return pack_group_; }
  /// Frees the buffers left over from published packs.
  void release_memory() noexcept { pack_.shrink(); }

 private:
  /// Adds a commit object to the open pack and returns its ID. Does not copy the commit's tree.
  ObjectId add(const ParsedCommit& prototype, std::string_view message,
               std::span<const ObjectId> parents);

  RepositoryFiles& files_;
  ObjectStore& objects_;
  PackCompactor& compactor_;
  std::string default_committer_;
  std::string pack_group_;
  Tip tip_;
  PackBuilder pack_;
  std::vector<ObjectId> commits_;       // commits in the open pack
  std::int64_t first_commit_time_ = 0;  // committer time of the first commit in commits_
};

}  // namespace vxs::store
