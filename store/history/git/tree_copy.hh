// Copies a Git tree into the open pack, so that it no longer depends on its original packs.
#pragma once

#include "store/base/result.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

/// Adds every object of `tree` to the open pack, and verifies its hash. REQUIRES: any tree that is
/// already in the open pack is complete there. Errors: kDamaged, kIo.
[[nodiscard]] Result<void> copy_tree(ObjectStore& objects, const ObjectId& tree);

}  // namespace vxs::store
