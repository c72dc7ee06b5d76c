// Copies a Git tree into another pack, so that it no longer depends on its original packs.
#pragma once

#include "store/base/result.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

/// Computes the common prefix and suffix of the object `current` and its earlier version
/// `previous`, which is stored at `location`.
[[nodiscard]] DeltaBase delta_base(const PackLocation& location, std::string_view current,
                                   std::string_view previous);

/// Adds to `pack` every object of `tree` that the tree `previous` does not have at the same path.
/// If `previous` is null, adds all objects. Copying a series of trees, each against its
/// predecessor, makes the output self-contained. Errors: kDamaged, or kIo from `pack`.
[[nodiscard]] Result<void> copy_tree(ObjectStore& objects, PackBuilder& pack, const ObjectId& tree,
                                     const ObjectId& previous);

}  // namespace vxs::store
