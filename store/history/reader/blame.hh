// Finds the commit that last changed each node of a subtree.
#pragma once

#include <string>
#include <vector>

#include "protocol/permissions.hh"
#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

struct BlamedNode {
  std::string path;
  std::string value;
  std::vector<protocol::PermEntry> perms;
  HistoryCommit value_change;  ///< The commit that created the node or last changed its value.
  HistoryCommit
      perms_change;  ///< The commit that created the node or last changed its permissions.
};

/// Blames the nodes at and below `path` as of `head`, which must be a commit on `main`. Parents
/// precede their children, and siblings are in creation order. The result is empty if `path` does
/// not exist. Walks back through the history until every node is attributed. A change that is
/// missing is represented by the boundary or gap commit after it. Errors: kIo.
[[nodiscard]] Result<std::vector<BlamedNode>> blame(const Repository& repository,
                                                    const ObjectId& head, const std::string& path,
                                                    bool with_descendants = true);

}  // namespace vxs::store::reader
