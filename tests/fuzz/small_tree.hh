// The initial tree for fuzz targets that modify the store.
#pragma once

#include <vector>

#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"
#include "tests/fuzz/check.hh"

namespace vxs::fuzz {

/// A tree containing "/", "/a", "/a/b", "/c" and the special nodes. The permission table and the
/// statistics are declared first because they must outlive the tree.
struct SmallTree {
  store::PermTable perms;
  store::TreeStats stats;
  store::PermRef n0 = perms.intern(std::vector<protocol::PermEntry>{{}});
  store::Tree tree{stats, n0, n0, n0};

  SmallTree() {
    for (const char* const path : {"/a", "/a/b", "/c"}) {
      const bool applied = tree.apply({.kind = store::ChangeKind::kCreate,
                                       .implicit = false,
                                       .path = path,
                                       .value = "v",
                                       .perms = n0},
                                      1);
      check(applied, "building the initial tree must succeed");
    }
  }
};

/// Checks the invariants that every tree must satisfy.
inline void check_tree(const store::Tree& tree) {
  std::size_t nodes = 0;
  tree.walk([&](std::string_view path, const store::Node& node) {
    ++nodes;
    check(static_cast<bool>(node.perms()), "every node must have permissions");
    check(tree.find(path) == &node, "every node must be reachable by its path");
    return true;
  });
  check(nodes == tree.node_count(), "node_count() must match the number of nodes");
}

}  // namespace vxs::fuzz
