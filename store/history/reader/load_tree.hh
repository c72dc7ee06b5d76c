// Rebuilds the Xenstore tree from the head of the history repository. See "Checkpoints and
// recovery" in docs/explanation/architecture.md.
#pragma once

#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// An earlier state of the same store: the tree as of record `seq`.
struct OlderState {
  const Tree& tree;
  Seq seq = 0;
};

/// Replaces the contents of `tree` with the tree at the head of `repository`. This is the fallback
/// when the journal and checkpoints are lost. Every node gets the head's sequence number plus 2^32
/// as its generation, and that number is returned.
///
/// Paths whose values are not in the history (including redacted values) are appended to `missing`.
/// Such a node takes its value from the same node in `older` if possible, and is otherwise empty. A
/// partly masked value is taken from `older` only if the masked forms are equal.
[[nodiscard]] Result<Seq> load_tree_from_history(const std::string& repository, PermTable& perms,
                                                 Tree& tree, std::vector<std::string>& missing,
                                                 const OlderState* older = nullptr);

}  // namespace vxs::store
