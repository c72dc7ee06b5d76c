// Rewrites existing Git trees without the redacted values.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "store/history/object_store.hh"
#include "store/history/redaction.hh"
#include "store/history/tree_text.hh"

namespace vxs::store {

/// Processes the trees of successive commits and visits only the entries that differ from the
/// previous tree. Not thread-safe.
class RedactedTree {
 public:
  /// `objects` and `redaction` must outlive this object.
  RedactedTree(ObjectStore& objects, const Redaction& redaction);

  /// Returns the ID of a copy of `tree` in which each hidden value is replaced by `<redacted>`.
  /// Adds to `pack` every object that the previous tree did not have at the same path. Pass nullptr
  /// if all objects are already in the repository. Errors: kDamaged, or kIo from `pack`.
  [[nodiscard]] HistoryResult<ObjectId> take(const ObjectId& tree, PackBuilder* to);
  /// Discards the cached state, so that the next tree is compared with the empty tree.
  void forget() { root_ = {}; }
  /// The original ID of the last tree processed.
  [[nodiscard]] const ObjectId& last() const noexcept { return root_.before; }

 private:
  /// Cached state of a directory that may contain values to redact.
  struct Directory {
    ObjectId before, now;           // tree IDs before and after redaction
    std::string before_text, text;  // both trees have the same entry names
    std::map<std::string, Directory, std::less<>> below;
  };

  HistoryResult<void> go_into(Directory& directory, const ObjectId& tree, const std::string& path,
                              PackBuilder* to);
  HistoryResult<ObjectId> take_directory(Directory& above, const TreeEntry& entry,
                                         const ObjectId& before, const std::string& path,
                                         PackBuilder* to);
  /// Updates `entry` if its value must be hidden or masked, and adds its blob to `pack`.
  HistoryResult<void> take_file(TreeEntry& entry, std::string_view directory,
                                const std::string& path, PackBuilder* to);
  /// Masks credentials in the value of the node `path`. Returns true if it changed `entry`.
  HistoryResult<bool> mask_file(TreeEntry& entry, std::string_view path, PackBuilder* to);
  /// Returns the Xenstore path of an entry in the directory `path`. Reads hashed names from
  /// `.meta`.
  HistoryResult<std::string> path_of(const TreeEntry& entry, std::string_view directory,
                                     const std::string& path);
  HistoryResult<void> copy_blob(const ObjectId& id, PackBuilder* to);

  ObjectStore& objects_;
  const Redaction& redaction_;
  const std::string redacted_text_;
  const ObjectId redacted_, empty_;  // IDs of the blobs for a redacted and an empty value
  Directory root_;
};

}  // namespace vxs::store
