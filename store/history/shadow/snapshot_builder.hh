// Converts a complete Xenstore tree into Git objects. Used after a gap in the history, and for the
// first commit of a repository that starts from an existing store.
#pragma once

#include <cstddef>
#include <functional>

#include "store/base/result.hh"
#include "store/history/shadow/shadow_tree.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// Writes `tree` into the open pack, one directory at a time, and returns the ID of its root.
///
/// `old` is the previous tree. To keep the diff small, a node that also exists in `old` keeps its
/// representation (directory, buckets) and, if the order of its siblings allows, its creation key.
/// Objects of `old` are not written again. `old` must be flushed and is trimmed to `cache_bytes`;
/// apart from that, only the ancestors of the current node are held in memory.
///
/// New nodes get creation keys with the sequence number `seq`. `should_omit` returns true if new
/// values of an owner's nodes must be stored as `<omitted>`. Errors: kDamaged, kIo.
[[nodiscard]] Result<ObjectId> build_snapshot(const Tree& tree, Seq seq, ShadowTree& old,
                                              ObjectStore& objects, std::size_t cache_bytes,
                                              const std::function<bool(DomId owner)>& should_omit);

}  // namespace vxs::store
