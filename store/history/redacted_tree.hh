// Trees of the repository without the values that are to go.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "store/history/object_store.hh"
#include "store/history/redaction.hh"
#include "store/history/tree_text.hh"

namespace vxs::store {

/// Takes one tree after the other, and looks only at what differs from the one before.
class RedactedTree {
 public:
  /// Both outlive it.
  RedactedTree(ObjectStore& objects, const Redaction& redaction);

  /// The id of `tree` where `<redacted>` stands for each value that is hidden. Adds to `to` all
  /// that the tree before has not at the same place; nullptr: all of it is in the repository
  /// already. Errors: kDamaged; kIo of `to`.
  [[nodiscard]] HistoryResult<ObjectId> take(const ObjectId& tree, PackBuilder* to);
  /// The next tree is compared with the empty one.
  void forget() { root_ = {}; }
  /// The last tree, as it was.
  [[nodiscard]] const ObjectId& last() const noexcept { return root_.before; }

 private:
  /// A directory in which there may be such values.
  struct Directory {
    ObjectId before, now;           // as it was, and as it is without them
    std::string before_text, text;  // with the same names
    std::map<std::string, Directory, std::less<>> below;
  };

  HistoryResult<void> go_into(Directory& directory, const ObjectId& tree, const std::string& path,
                              PackBuilder* to);
  HistoryResult<ObjectId> take_directory(Directory& above, const TreeEntry& entry,
                                         const ObjectId& before, const std::string& path,
                                         PackBuilder* to);
  /// Changes the entry if it is a value that is hidden.
  HistoryResult<void> take_file(TreeEntry& entry, std::string_view directory,
                                const std::string& path, PackBuilder* to);
  /// Replaces the entry of the node `path` if its value has credentials. Returns true if so.
  HistoryResult<bool> mask_file(TreeEntry& entry, std::string_view path, PackBuilder* to);
  /// Of a node in the directory `path`: a long name is in a `.meta`.
  HistoryResult<std::string> path_of(const TreeEntry& entry, std::string_view directory,
                                     const std::string& path);
  HistoryResult<void> copy_blob(const ObjectId& id, PackBuilder* to);

  ObjectStore& objects_;
  const Redaction& redaction_;
  const std::string redacted_text_;
  const ObjectId redacted_, empty_;  // blobs
  Directory root_;
};

}  // namespace vxs::store
