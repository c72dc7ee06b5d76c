// Looks up one Xenstore path in the trees of many commits efficiently. A lookup stops as soon as it
// reaches a Git tree that the previous lookup passed through, because the result must be the same.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// The Git representation of a node. A leaf is a blob plus a line in the adjacent `.meta` file; a
/// directory is a tree.
struct HistoryNode {
  enum class Kind : std::uint8_t { kLeaf, kDirectory, kSpecial } kind = Kind::kLeaf;
  ObjectId id;            ///< ID of the blob or tree.
  bool escaped = false;   ///< Leaves only: the blob holds an escaped value (mode 100755).
  std::string meta_line;  ///< Leaves only: the node's `.meta` line, including the newline.
  friend bool operator==(const HistoryNode&, const HistoryNode&) = default;
};

/// A Xenstore path split into components, each with its Git name and bucket.
class TracedPath {
 public:
  /// `path` must be a canonical absolute path or a special path ("@name").
  explicit TracedPath(std::string_view path);

  struct Component {
    std::string git_name;
    std::string bucket;  ///< The bucket that holds this entry if its parent is split into buckets.
  };
  [[nodiscard]] const std::vector<Component>& components() const noexcept { return components_; }
  [[nodiscard]] bool special() const noexcept { return special_; }

 private:
  std::vector<Component> components_;
  bool special_ = false;
};

/// The result of looking up a path in one commit, with the trees that were traversed.
struct PathTrace {
  struct Step {
    ObjectId tree;
    std::size_t component = 0;  ///< Index of the path component to look up in `tree`.
    bool in_bucket = false;
    friend bool operator==(const Step&, const Step&) = default;
  };
  std::vector<Step> steps;
  ObjectId meta;  ///< Leaves only: the `.meta` blob that contains the node's line.
  std::optional<HistoryNode> node;
  /// The node's Git path or, if the node does not exist, the path that it would have.
  std::string git_path;
};

/// Looks up `path` in the tree `root`. `previous` may point to the trace of the same path in
/// another tree, which speeds up the lookup. Errors: kIo.
[[nodiscard]] Result<PathTrace> trace_path(const Repository& repository, const TracedPath& path,
                                           const ObjectId& root,
                                           const PathTrace* previous = nullptr);

}  // namespace vxs::store::reader
