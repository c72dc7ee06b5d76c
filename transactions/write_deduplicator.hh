#pragma once

#include <cstddef>
#include <map>
#include <string_view>
#include <vector>

#include "store/tree/change.hh"

namespace vxs::transactions {

/// Collapses a transaction's repeated writes to the same node into one change. For example, if a
/// guest writes a path of 900 components 600 times, the commit contains only the last value.
class WriteDeduplicator {
 public:
  /// Call after each request; its changes start at index `first_new`. If the request rewrites a
  /// node, updates the value of the earlier write and removes the new change.
  void add(std::vector<store::Change>& changes, std::size_t first_new);

 private:
  std::map<std::string_view, std::size_t> write_index_;  ///< path -> index of its write change
};

}  // namespace vxs::transactions
