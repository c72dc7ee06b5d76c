#pragma once

#include <cstddef>

#include "store/tree/block_pool.hh"

namespace vxs::store {

/// Memory usage of all versions of a tree. `total_bytes` counts every live node in any version,
/// whereas Tree::bytes() counts the nodes reachable from one handle. The difference is the memory
/// retained by snapshots.
struct TreeStats {
  std::size_t total_nodes = 0;
  std::size_t total_bytes = 0;
  /// Freed blocks cached for reuse. Not included in total_bytes.
  BlockPool pool = {};
};

}  // namespace vxs::store
