// The shadow tree is an editable, partly loaded copy of a Git tree in the repository: the newest
// tree of `main`, or an older one for a transaction's branch. Only the directories in use are held
// in memory. Changes are applied in place, and flush() writes each modified directory once,
// bottom-up.
//
// No function recurses over the depth of the tree. Not thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/object_store.hh"
#include "store/history/shadow/pending_values.hh"
#include "store/history/shadow/shadow_dir.hh"
#include "store/tree/change.hh"

namespace vxs::store {

/// A node's value as stored in the repository.
struct StoredValue {
  ObjectId id;  ///< null for a directory with an empty value
  EntryMode mode = EntryMode::kFile;
};

/// Details of an applied change that the commit message needs.
struct ChangeInfo {
  StoredValue old_value;                 ///< kWrite: the previous value
  StoredValue new_value;                 ///< kCreate, kWrite: the stored value (null ID if none)
  bool parent_became_directory = false;  ///< kCreate: the parent was a file before this record
};

class ShadowTree {
 public:
  /// `reference` is an optional tree at another commit. Directories that are identical in both are
  /// copied from it instead of being read from disk. It must outlive this object and must not have
  /// changed since its last flush().
  explicit ShadowTree(ObjectStore& objects, const ShadowTree* reference = nullptr);
  /// Sets the redaction rules; nullptr hides nothing. A tree inherits the rules of its reference
  /// tree, so `redaction` must outlive this tree and all trees that use it as their reference.
  void set_redaction(const Redaction* redaction) noexcept { redaction_ = redaction; }
  /// While enabled, `<omitted>` is stored in place of every non-empty value.
  void set_omit_values(bool omit) noexcept { omit_values_ = omit; }

  /// Resets the tree to "/" (permissions n0) and the special nodes, with the permissions required
  /// by conformance items C7 and C8.
  void start_empty();
  /// Resets the tree to the Git tree `root`. Subdirectories are loaded on demand. Error: kDamaged.
  [[nodiscard]] Result<void> open(const ObjectId& root);

  /// Applies a change from record `seq`. Fails with kRejected if the change is inconsistent with
  /// the tree, which must then be reopened. The views in `change` need not outlive the call.
  [[nodiscard]] Result<ChangeInfo> apply(const Change& change, Seq seq);
  /// Applies a change to a tree that it was not computed for, such as a transaction's base. Creates
  /// missing ancestors, overwrites existing nodes and ignores the removal of missing nodes.
  [[nodiscard]] Result<ChangeInfo> apply_leniently(const Change& change, Seq seq);

  /// Reads a file that does not represent a Xenstore node. Returns "" if it does not exist.
  [[nodiscard]] Result<std::string> read_file(std::string_view git_path);
  /// Writes such a file. Empty `text` removes the file and any directories that become empty.
  [[nodiscard]] Result<void> write_file(std::string_view git_path, std::string_view text);
  /// Returns the ID of such a file or directory as of the last flush(), or the null ID.
  [[nodiscard]] Result<ObjectId> find_object(std::string_view git_path);
  /// Adds an object that the current epoch already has. Does nothing for the null ID. REQUIRES:
  /// `git_path` does not exist.
  [[nodiscard]] Result<void> link_object(std::string_view git_path, EntryMode mode,
                                         const ObjectId& id);

  /// Sets the creation number of the next node that record `seq` creates. By default, a record's
  /// nodes are numbered consecutively from 0.
  void set_next_creation_number(Seq seq, std::uint64_t number) noexcept {
    numbering_seq_ = seq;
    next_number_ = number;
  }

  /// Writes the new values and modified directories to the open pack and returns the ID of the
  /// root.
  [[nodiscard]] Result<ObjectId> flush();
  /// Writes only the modified directories in `.special`, so that the caller can measure their size.
  [[nodiscard]] Result<void> flush_special();
  /// The number of directories that flush() would write.
  [[nodiscard]] std::size_t changed_directories() const noexcept { return dirty_.size(); }
  /// The size of the values that have been set since the last flush().
  [[nodiscard]] std::size_t pending_value_bytes() const noexcept { return values_.bytes(); }
  /// Reads the blob of a value, which need not have been flushed. Error: kDamaged.
  [[nodiscard]] Result<void> read_value(const ObjectId& blob, std::string& out);

  /// Returns the Xenstore paths of the directories that have grown beyond kMaxFlatChildren since
  /// the last call.
  [[nodiscard]] std::vector<std::string> take_pending_splits();
  /// Splits a directory into buckets. Returns false if that is no longer necessary. REQUIRES: no
  /// changes since flush().
  [[nodiscard]] Result<bool> split(std::string_view path);

  /// The memory for directories that have never been read from Git.
  static constexpr std::size_t kNewDirectoryBytes = 384U << 10U;
  /// Evicts the least recently used directories until memory() is at most `budget` bytes or only
  /// the root is left. Evicted directories are reloaded on demand. Most directories are written
  /// once and never change again, so new ones share only kNewDirectoryBytes; the rest of the budget
  /// is for those that had to be reloaded. Does nothing while there are changes to flush.
  /// Invalidates all ShadowDir pointers.
  void trim(std::size_t budget);
  [[nodiscard]] std::size_t memory() const noexcept { return memory_; }

  /// Returns the directory of a node that has or once had children, or nullptr for any other path.
  /// Used for building snapshots. The pointer is valid until the next change.
  [[nodiscard]] Result<ShadowDir*> find_directory(std::string_view path);
  [[nodiscard]] Result<void> load_meta(ShadowDir& dir);
  /// Adds a node's value, or its placeholder, to the open pack as a blob. Skips the write if the
  /// blob's ID equals `existing_blob`.
  [[nodiscard]] StoredValue put_value(std::string_view path, std::string_view value,
                                      const ObjectId& existing_blob = {});

  /// Returns true if the node exists and storing `value` as `<omitted>` would not change the tree.
  [[nodiscard]] Result<bool> is_already_omitted(std::string_view path, std::string_view value);
  /// Returns true if the node has this value. Returns false if the tree holds only a placeholder or
  /// a masked value, or would do so after a write.
  [[nodiscard]] Result<bool> has_value(std::string_view path, std::string_view value);
  /// Returns true if the node is a leaf whose value is neither empty nor a placeholder.
  [[nodiscard]] Result<bool> has_recorded_value(std::string_view path);

  /// The position of a node's tree entry, whether or not it exists. Valid until the next change.
  struct Lookup {
    ShadowDir* directory = nullptr;  ///< the parent node; nullptr if that is not a directory
    ShadowDir* container =
        nullptr;       ///< `directory` or its bucket; nullptr if the bucket is missing
    std::string name;  ///< the Git name within `container`
    std::optional<TreeEntry> entry;
  };
  /// REQUIRES: `path` is not "/".
  [[nodiscard]] Result<Lookup> locate(std::string_view path);

 private:
  /// Moves cursor_ up to the deepest directory that is also on `path`.
  void rewind_cursor(std::string_view path);
  Result<Lookup> locate_in(ShadowDir& directory, std::string_view name);
  Result<ShadowDir*> child(ShadowDir& dir, std::string_view git_name);
  Result<void> load(ShadowDir& dir, const ObjectId& id);
  void adopt(std::unique_ptr<ShadowDir> root);  // marks all its directories dirty
  bool copy_from_reference(ShadowDir& dir, const ObjectId& id);
  ShadowDir& make_child(ShadowDir& dir, std::string name);
  void drop_child(ShadowDir& dir, std::string_view git_name);
  void mark_dirty(ShadowDir& dir);
  /// Writes the directories from `first` to the end of dirty_, and removes them from it.
  Result<void> write_dirty(std::vector<ShadowDir*>::iterator first);
  void update_memory_usage(ShadowDir& dir) noexcept;
  void mark_used(ShadowDir& dir) noexcept;
  void mark_reloaded(ShadowDir& dir) noexcept;
  /// Evicts the oldest directories of `list` until the counter `bytes` is below `limit`.
  void evict(UseLink& list, const std::size_t& bytes, std::size_t limit);

  /// Computes the blob for a node's value, or for its placeholder, and sets `text` to its contents.
  StoredValue encode_value(std::string_view path, std::string_view value, std::string& text);
  /// Like put_value(), but defers the write until flush().
  StoredValue set_value(const Change& change, const ObjectId& existing_blob = {});

  Result<ChangeInfo> create(const Change& change, Seq seq);
  Result<ChangeInfo> write(const Change& change);
  Result<ChangeInfo> remove(const Change& change);
  Result<ChangeInfo> set_permissions(const Change& change);
  Result<void> set_special(const Change& change);
  /// Returns the directory that contains `git_path`, or nullptr if it is missing and
  /// `create_missing` is false.
  Result<ShadowDir*> containing_directory(std::string_view git_path, bool create_missing);
  Result<ShadowDir*> directory_for_child(std::string_view path, Seq seq, ChangeInfo& info);
  Result<ShadowDir*> convert_to_directory(Lookup& found, std::string_view path, Seq seq,
                                          ChangeInfo& info);
  Result<void> replace_permissions(ShadowDir& dir, std::string_view name, std::string_view text);
  Result<bool> exists(std::string_view path);
  /// Returns true if the node exists and its value is stored as `text` with this mode.
  Result<bool> is_stored_as(std::string_view path, EntryMode mode, std::string_view text);
  /// Returns the placeholder to store instead of the value, or "" to store the value itself.
  [[nodiscard]] std::string_view placeholder(std::string_view path, std::string_view value,
                                             bool omit) const noexcept;

  ObjectStore& objects_;
  const ShadowTree* reference_;
  const Redaction* redaction_ = nullptr;
  bool omit_values_ = false;
  std::unique_ptr<ShadowDir> root_;
  // The directory where the last lookup ended (nullptr if none) and its path ("" for the root). The
  // next lookup starts there, because the changes of a record tend to be close together and guests
  // control the depth.
  ShadowDir* cursor_ = nullptr;
  std::string cursor_path_;
  std::vector<ShadowDir*> dirty_;
  PendingValues values_;
  std::vector<std::string> splits_;
  std::size_t memory_ = 0;
  std::size_t new_memory_ = 0;        // the share of memory_ that new_dirs_ uses
  UseLink new_dirs_, reloaded_dirs_;  // neither contains the root
  Seq numbering_seq_ = 0;             // the record whose new nodes next_number_ counts
  std::uint64_t next_number_ = 0;
};

}  // namespace vxs::store
