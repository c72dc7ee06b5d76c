// Two ways to find the nodes whose permissions refer to a domain: through the NodeIndex, and by
// walking the whole tree. Tests compare the results.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <string_view>

#include "daemon/server/node_index.hh"

namespace vxs::test {

using NamedNodes = std::map<std::string, store::PermRef>;

inline NamedNodes named_by(const daemon::NodeIndex& index, DomId domid) {
  NamedNodes nodes;
  for (const auto& node : index.named(domid)) nodes.emplace(node.path, node.perms);
  return nodes;
}

inline NamedNodes named_in(const store::Tree& tree, DomId domid) {
  NamedNodes nodes;
  const auto look_at = [&](std::string_view path, const store::Node& node) {
    const auto& entries = node.perms()->entries();
    if (std::any_of(entries.begin(), entries.end(),
                    [domid](const auto& entry) { return entry.domid == domid; })) {
      nodes.emplace(path, node.perms());
    }
    return true;
  };
  tree.walk(look_at);
  for (const std::string_view path : {"@introduceDomain", "@releaseDomain"}) {
    if (const store::Node* node = tree.find(path)) (void)look_at(path, *node);
  }
  return nodes;
}

}  // namespace vxs::test
