// A read-only view of the Xenstore tree in one commit: nodes, values, permissions and children. It
// hides the storage layout described in docs/reference/git-format.md.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/reader/path_trace.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// A child of a directory.
struct HistoryChild {
  std::string name;  ///< The Xenstore name, which may differ from the Git name.
  HistoryNode node;
};

struct NodeMeta {
  CreationKey created;  ///< Sort key for the creation order of siblings; zero for special nodes.
  std::vector<protocol::PermEntry> perms;
};

class TreeView {
 public:
  /// `repository` must outlive the view. `root` is a commit's tree.
  TreeView(const Repository& repository, ObjectId root) : repository_(&repository), root_(root) {}

  [[nodiscard]] const Repository& repository() const noexcept { return *repository_; }
  [[nodiscard]] const ObjectId& root() const noexcept { return root_; }

  /// Returns the node at a canonical absolute path or special path ("@name"), or nullopt if it does
  /// not exist.
  [[nodiscard]] Result<std::optional<HistoryNode>> find(std::string_view path) const;

  /// Returns the node's value, which may contain arbitrary bytes and is empty for special nodes.
  /// Sets `*is_omitted` if the history lacks the real value and holds at most a placeholder
  /// (docs/reference/git-format.md, "The tree"), or the beginning of a value that its source cut.
  [[nodiscard]] Result<std::string> value(const HistoryNode& node,
                                          bool* is_omitted = nullptr) const;
  /// Returns the node's metadata. Errors: kIo if `.meta` is missing or malformed.
  [[nodiscard]] Result<NodeMeta> meta(const HistoryNode& node) const;
  /// Returns the children in Git's order.
  [[nodiscard]] Result<std::vector<HistoryChild>> children(const HistoryNode& node) const;
  /// Returns the children in creation order, as DIRECTORY lists them. Reads two more objects for
  /// each child that is a directory.
  [[nodiscard]] Result<std::vector<HistoryChild>> children_in_order(const HistoryNode& node) const;
  /// Reads a file that does not represent a node. Returns "" if it does not exist.
  [[nodiscard]] Result<std::string> read_file(std::string_view git_path) const;
  /// Returns the domains that have been introduced and not released, even if they have no nodes.
  [[nodiscard]] Result<std::vector<DomId>> introduced_domains() const;

 private:
  const Repository* repository_;
  ObjectId root_;
};

/// Reads the value stored in a blob, removing the final newline and unescaping it if `is_escaped`.
[[nodiscard]] Result<std::string> read_value(const Repository& repository, const ObjectId& blob,
                                             bool is_escaped);

/// The children that differ between two versions of a directory, each in Git's order. A child that
/// has only moved into a bucket is in both lists, with equal nodes.
struct ChangedChildren {
  std::vector<HistoryChild> from, to;
};
/// Compares the trees of two directories. The null ID stands for one without children. Reads no
/// bucket that both share.
[[nodiscard]] Result<ChangedChildren> changed_children(const Repository& repository,
                                                       const ObjectId& from, const ObjectId& to);

}  // namespace vxs::store::reader
