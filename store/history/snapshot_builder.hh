// A whole tree as directories of the repository: for gaps and for the
// first commit of a repository that begins late.
#pragma once

#include <cstddef>
#include <functional>

#include "store/history/shadow_tree.hh"
#include "store/tree.hh"

namespace vxs::store {

/// Writes `tree` into the open pack, directory by directory, and returns its root. `old` is the
/// tree before. A node that `old` has too keeps its form (directory, buckets) and, where the order
/// of children allows it, its creation key, so that the commit shows little but the changes.
/// Objects of `old` are not written again. `old` must be flushed; it is trimmed to `cache_bytes`.
/// Besides that, only the directories on the way to one node are in memory. `seq` numbers new
/// nodes. `is_left_out`: whether the values of this owner's nodes are left out. Errors: kDamaged,
/// kIo.
[[nodiscard]] HistoryResult<ObjectId> build_snapshot(
    const Tree& tree, Seq seq, ShadowTree& old, ObjectStore& objects, std::size_t cache_bytes,
    const std::function<bool(DomId owner)>& is_left_out);

}  // namespace vxs::store
