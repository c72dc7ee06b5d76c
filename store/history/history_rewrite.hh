// Writes the whole history anew without some values, beside the one that is there, and then puts it
// in its place (docs/git-layout.md, "Removed values").
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "store/history/commit_object.hh"
#include "store/history/redacted_tree.hh"
#include "store/history/redaction.hh"
#include "store/history/stretch_finder.hh"

namespace vxs::store {

/// Writes each commit that a ref leads to once, after its parents. The commit goes into a pack of
/// its own stretch, or of the stretch that is removed last. The old history does not change until
/// finish_rewrite(). After an error this object must be given up.
class HistoryRewrite {
 public:
  /// The first three outlive it.
  HistoryRewrite(RepositoryFiles& files, ObjectStore& objects, const PackKeeper& keeper,
                 Redaction redaction);

  /// Makes the place for the new packs, which are beside the others. Errors: kIo.
  [[nodiscard]] HistoryResult<void> open();
  /// Reads or writes up to `most` commits. True: the new history has all that was published, and
  /// takes the place of the old one when finish_rewrite() is called. Errors: kDamaged, kIo.
  [[nodiscard]] HistoryResult<bool> step(std::size_t most);
  /// How many commits were made since the last call. `all`: that ever were.
  [[nodiscard]] std::uint64_t made_since(std::uint64_t all) noexcept {
    return all - std::exchange(made_, all);
  }
  /// What was written so far.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return bytes_ + pack_.bytes(); }

 private:
  struct Written {
    ObjectId commit, tree;  // the new commit, and the old tree
  };
  struct Ref {
    std::string name;
    ObjectId commit;
  };

  /// What is left to do: refs that lead to commits which are not written.
  HistoryResult<bool> look_at_refs();
  HistoryResult<void> walk_back();
  HistoryResult<void> write(const ObjectId& id);
  HistoryResult<void> write_commit(const ObjectId& id, const std::string& text,
                                   const ParsedCommit& commit, std::string_view branch);
  HistoryResult<void> choose_pack(const ObjectId& id);
  void remember(const ObjectId& id, const Written& written);
  HistoryResult<void> flush();
  HistoryResult<void> finish();

  RepositoryFiles& files_;
  RepositoryFiles new_files_;
  ObjectStore& objects_;
  StretchFinder finder_;
  Redaction redaction_;
  RedactedTree trees_;
  PackBuilder pack_;
  std::string stretch_;  // of pack_
  std::vector<std::string> packs_;
  std::uint64_t bytes_ = 0;  // of them
  std::uint64_t made_ = 0;
  std::vector<Ref> refs_;
  std::vector<ObjectId> tips_;  // to which commits are yet to be found, the last one first
  ObjectId walk_;               // from this one back; null: none
  std::deque<ObjectId> waiting_;
  // Commits that were written. Single ones are forgotten when they are older than any transaction,
  // unless a ref needs them.
  std::unordered_map<ObjectId, Written, ObjectIdHash> written_;
  std::unordered_set<ObjectId, ObjectIdHash> needed_;
  std::deque<ObjectId> order_;
  std::string scratch_, branch_;
};

/// If a new history is complete, puts it in the place of the old one, of which no object remains.
/// To be called before anything else looks at the repository. After an error or a death it goes on
/// where it was. True: it did so. False: there is none, and what an unfinished one left is gone.
/// Errors: kIo, kDamaged.
[[nodiscard]] HistoryResult<bool> finish_rewrite(RepositoryFiles& files);

}  // namespace vxs::store
