// Two ways to find the nodes whose permissions refer to a domain: through the NodeIndex, and by
// walking the whole tree. Tests compare the results.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <string_view>

#include "daemon/server/domains/node_index.hh"

namespace vxs::test {

using ReferringNodes = std::map<std::string, store::PermRef>;

inline ReferringNodes nodes_from_index(const daemon::NodeIndex& index, DomId domid) {
  ReferringNodes nodes;
  for (const auto& node : index.nodes_referring_to(domid)) {
    EXPECT_TRUE(nodes.emplace(node.path, node.perms).second) << "duplicate: " << node.path;
  }
  return nodes;
}

inline ReferringNodes nodes_from_tree(const store::Tree& tree, DomId domid) {
  ReferringNodes nodes;
  const auto visit = [&](std::string_view path, const store::Node& node) {
    const auto& entries = node.perms()->entries();
    if (std::any_of(entries.begin(), entries.end(),
                    [domid](const auto& entry) { return entry.domid == domid; })) {
      nodes.emplace(path, node.perms());
    }
    return true;
  };
  tree.walk(visit);
  for (const std::string_view path : {"@introduceDomain", "@releaseDomain"}) {
    if (const store::Node* node = tree.find(path)) (void)visit(path, *node);
  }
  return nodes;
}

}  // namespace vxs::test
