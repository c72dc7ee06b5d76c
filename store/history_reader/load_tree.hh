// The way back: a Tree from the head of the repository (docs/architecture.md, "Checkpoints and
// recovery").
#pragma once

#include <string>
#include <vector>

#include "store/history_reader/error.hh"
#include "store/tree.hh"

namespace vxs::store {

/// The state after record `seq`, from which the history's head followed.
struct OlderState {
  const Tree& tree;
  Seq seq = 0;
};

/// Rebuilds a tree from the repository's head: the fallback when journal and checkpoints are lost.
/// Every node gets generation `new_seq` = head Seq + 2^32, which is returned. `missing` names the
/// paths whose values history does not have, redacted ones included: they are those of the same
/// nodes in `older`, or empty. A partly masked value is taken from `older` only if the masked
/// forms are equal.
[[nodiscard]] reader::ReadResult<Seq> load_tree_from_history(const std::string& repository,
                                                             PermTable& perms, Tree& tree,
                                                             std::vector<std::string>& missing,
                                                             const OlderState* older = nullptr);

}  // namespace vxs::store
