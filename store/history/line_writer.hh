// Appends commits to a line of history that needs no packs but its own.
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

/// After an error of write() it must be given up.
class LineWriter {
 public:
  struct Tip {
    ObjectId commit;  ///< null: there is none
    ObjectId tree;
    Seq seq = 0;
    std::int64_t time = 0;  ///< of its committer, s
  };

  /// Goes on after `tip`, all of which is in packs of `stretch`. `person` is the committer where a
  /// commit names no host. The others outlive it.
  LineWriter(RepositoryFiles& files, ObjectStore& objects, PackKeeper& keeper, std::string person,
             std::string stretch, Tip tip);

  /// Goes on after another commit, all of which is in packs that last longer.
  void begin_at(const Tip& tip) noexcept { tip_ = tip; }
  /// A commit with this message, and the tree, the people and the times of another, so that it is
  /// the same one on every host. `second`: its
  /// second parent, if it is to have one. Errors: kDamaged, kIo.
  [[nodiscard]] HistoryResult<void> write(const ParsedCommit& like, const std::string& message,
                                          const ObjectId& second = {});
  /// A copy of a commit that is no tip: its parent is `parent`, which has the tree `before`. Errors
  /// as write().
  [[nodiscard]] HistoryResult<ObjectId> write_beside(const ParsedCommit& like,
                                                     const ObjectId& parent,
                                                     const ObjectId& before);
  /// Makes a pack of what was written; no ref points there yet. Returns the ids of the commits.
  /// Error: kIo; it can be tried again.
  [[nodiscard]] HistoryResult<std::vector<ObjectId>> flush();
  /// The last commit that was written.
  [[nodiscard]] const Tip& tip() const noexcept { return tip_; }
  /// What waits for flush().
  [[nodiscard]] std::size_t commits() const noexcept { return commits_.size(); }
  [[nodiscard]] std::uint64_t bytes() const noexcept { return pack_.bytes(); }
  [[nodiscard]] const std::string& stretch() const noexcept { return stretch_; }
  /// Gives back the memory of packs that were published.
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
  std::vector<ObjectId> commits_;  // in the pack
  std::int64_t since_ = 0;         // when the first of them was made
};

/// Reads a commit of the repository. `text` holds what the result has views into.
[[nodiscard]] HistoryResult<ParsedCommit> read_commit(ObjectStore& objects, const ObjectId& id,
                                                      std::string& text);

}  // namespace vxs::store
