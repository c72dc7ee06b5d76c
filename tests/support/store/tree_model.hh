// A naive reference implementation of Tree for comparison in tests. It is a map of paths, and a
// snapshot is a full copy.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "store/tree/tree.hh"

namespace vxs::store::test {

struct ModelNode {
  std::string value;
  PermRef perms;
  Seq generation = 0;
  std::vector<std::string> children;  ///< names, in creation order
};

class TreeModel {
 public:
  explicit TreeModel(const PermRef& perms);

  bool apply(const Change& change, Seq seq);
  /// Compares `tree` with the model through all of its accessors. Returns a description of the
  /// first difference, or "" if there is none.
  [[nodiscard]] std::string difference(const Tree& tree) const;
  /// Builds an independent Tree with the same contents by calling load() in pre-order.
  [[nodiscard]] Tree build_tree(TreeStats& stats) const;

  [[nodiscard]] const std::map<std::string, ModelNode>& nodes() const { return nodes_; }
  /// Returns all paths in pre-order, with children in creation order.
  [[nodiscard]] std::vector<std::string> paths() const;

 private:
  std::map<std::string, ModelNode> nodes_;
  std::map<std::string, ModelNode> special_;
};

/// Returns `parent` + "/" + `name`.
[[nodiscard]] std::string child_path(std::string_view parent, std::string_view name);

/// Checks append_child_names(offset, limit) against `all_names`, the expected complete list.
/// Returns a description of the mismatch, or "" if there is none.
[[nodiscard]] std::string slice_difference(const Node& node, const std::string& all_names,
                                           std::size_t offset, std::size_t limit);

}  // namespace vxs::store::test
