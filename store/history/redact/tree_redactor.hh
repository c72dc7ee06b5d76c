// Rewrites existing Git trees without the redacted values.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::store {

/// Processes the trees of successive commits and visits only the entries that differ from the
/// previous tree. Not thread-safe.
class TreeRedactor {
 public:
  /// `objects` and `redaction` must outlive this object.
  TreeRedactor(ObjectStore& objects, const Redaction& redaction);

  /// Returns the ID of a copy of `tree` in which each hidden value is replaced by `<redacted>`.
  /// Adds to `pack` every object that the previous tree did not have at the same path. Pass nullptr
  /// if all objects are already in the repository. Errors: kDamaged, or kIo from `pack`.
  [[nodiscard]] Result<ObjectId> redact(const ObjectId& tree, PackBuilder* pack);
  /// Discards the cached state, so that the next tree is compared with the empty tree.
  void reset() { root_ = {}; }
  /// The original ID of the last tree processed.
  [[nodiscard]] const ObjectId& last() const noexcept { return root_.original; }

 private:
  /// Cached state of a directory that may contain values to redact.
  struct Directory {
    ObjectId original, redacted;               // tree IDs before and after redaction
    std::string original_text, redacted_text;  // both trees have the same entry names
    std::map<std::string, Directory, std::less<>> children;
  };

  Result<void> redact_directory(Directory& directory, const ObjectId& tree, const std::string& path,
                                PackBuilder* pack);
  Result<ObjectId> redact_subdirectory(Directory& parent, const TreeEntry& entry,
                                       const ObjectId& previous, const std::string& path,
                                       PackBuilder* pack);
  /// Updates `entry` if its value must be hidden or masked, and adds its blob to `pack`.
  Result<void> redact_file(TreeEntry& entry, std::string_view directory, const std::string& path,
                           PackBuilder* pack);
  /// Masks credentials in the value of the node `path`. Returns true if it changed `entry`.
  Result<bool> mask_file(TreeEntry& entry, std::string_view path, PackBuilder* pack);
  /// Returns the Xenstore path of an entry in the directory `path`. Reads hashed names from
  /// `.meta`.
  Result<std::string> node_path(const TreeEntry& entry, std::string_view directory,
                                const std::string& path);
  Result<void> copy_blob(const ObjectId& id, PackBuilder* pack);

  ObjectStore& objects_;
  const Redaction& redaction_;
  const std::string redacted_text_;
  const ObjectId redacted_blob_, empty_blob_;  // IDs of the blobs for a redacted and an empty value
  Directory root_;
};

}  // namespace vxs::store
