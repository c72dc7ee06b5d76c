// Two ways to find the nodes that a domain owns: through the NodeIndex, and by
// walking the whole tree. Tests compare the results.
#pragma once

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <string_view>

#include "daemon/server/domains/node_index.hh"

namespace vxs::test {

using OwnedNodes = std::map<std::string, store::PermRef>;

inline OwnedNodes nodes_from_index(const daemon::NodeIndex& index, DomId domid) {
  OwnedNodes nodes;
  index.visit_owned(domid, [&](std::string_view path, const store::Node& node) {
    EXPECT_TRUE(nodes.emplace(path, node.perms()).second) << "duplicate: " << path;
    return daemon::NodeIndex::Next::kChildren;
  });
  return nodes;
}

inline OwnedNodes nodes_from_tree(const store::Tree& tree, DomId domid) {
  OwnedNodes nodes;
  const auto visit = [&](std::string_view path, const store::Node& node) {
    if (node.perms()->owner() == domid) nodes.emplace(path, node.perms());
    return true;
  };
  tree.walk(visit);
  for (const std::string_view path : {"@introduceDomain", "@releaseDomain"}) {
    if (const store::Node* node = tree.find(path)) (void)visit(path, *node);
  }
  return nodes;
}

}  // namespace vxs::test
