// Compares two commits at the Xenstore level: values, permissions, and created and removed nodes.
// Storage details are not reported: buckets, `.meta` files, and leaves that became directories.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/permissions.hh"
#include "store/base/result.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {

/// A node that differs. If the node was removed and recreated, both `created` and `removed` are
/// set.
struct NodeChange {
  std::string path;
  bool created = false;
  bool removed = false;
  bool parent_removed = false;                      ///< Removed together with its parent.
  std::optional<std::string> old_value, new_value;  ///< Nullopt where the node does not exist.
  std::vector<protocol::PermEntry> old_perms, new_perms;  ///< Empty where the node does not exist.

  [[nodiscard]] bool value_changed() const { return old_value != new_value; }
  [[nodiscard]] bool perms_changed() const { return old_perms != new_perms; }
};

/// Calls `visit` for each difference at and below `path` until it returns false. The path "/"
/// includes the special nodes. Parents precede their children, and siblings are sorted by name. The
/// cost depends on the size of the difference, not of the trees. Errors: kIo; differences
/// reported before the error are valid.
///
/// If `includes` is set and rejects a path below `path`, that node and its descendants are not
/// read.
[[nodiscard]] Result<void> diff_trees(const TreeView& from, const TreeView& to,
                                      std::string_view path,
                                      const std::function<bool(const NodeChange&)>& visit,
                                      const std::function<bool(std::string_view)>& includes = {});

}  // namespace vxs::store::reader
