// The position of the last Tree::load(). Internal to store/tree*.cc.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "store/tree/tree.hh"

namespace vxs::store {

/// The most recently loaded node and its ancestors, all of which are unshared. Loading a child of
/// one of these nodes needs no path lookup and does not move them in memory.
struct LoadCursor {
  struct Step {
    Node* node;
    std::size_t length;  ///< length of the node's path; 0 for "/"
  };
  std::string path;
  std::vector<Step> steps;  ///< empty if there is no cached position
};

}  // namespace vxs::store
